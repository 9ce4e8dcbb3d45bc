"""The daemon's state directory: the node's identity, its cluster's state, and stop markers.

`identity.key` is the node's private key, created before it joins a cluster. During a key rotation
the next key is in `identity.next`; afterwards the old one is in `identity.former`.

A cluster's directory is named after its UUID. It holds the log, `member.json` (this node's id and
the cluster's keys) and `hardware.json` (the machine that last used the state). If it has the marker
`stopped`, the node does not rejoin the cluster at startup. A stop that lasts only until the next
reboot has its marker in the run directory instead.

These functions block, so they run in threads or before the event loop starts.
"""

import contextlib
import json
import os
import shutil
from pathlib import Path
from typing import Final

from pcsx.cib.document import Cib
from pcsx.daemon.effects import StoreNewCluster, WriteDecision, WriteIdentity
from pcsx.daemon.events import BootRecord
from pcsx.daemon.io import disk, hardware
from pcsx.daemon.io.old_decisions import convert_decision
from pcsx.daemon.state.stored_cib import stored_cib
from pcsx.errors import Failed
from pcsx.ring.config import Address, RingConfig
from pcsx.ring.log.entries import Entries
from pcsx.ring.port import Recovered
from pcsx.ring.transport.frames import Boot
from pcsx.system import agent_key
from pcsx.system.files import sync, write_atomically
from pcsx.text.saved_text import text_of

_MEMBER: Final = "member.json"
REMOTE: Final = "remote.json"
"""The file that makes this machine a remote node."""
_STOPPED: Final = "stopped"
_HARDWARE: Final = "hardware.json"
_CLEARED_AT_REBOOT: Final = "agents"
"""The directory in the run directory that is emptied when the machine boots."""
_UUID_LENGTH: Final = 32
_DECISIONS: Final = "decisions"
_FENCE_EVIDENCE: Final = "fence-evidence.json"
_FORGOTTEN: Final = "forgotten"
"""The state from before a rejoin, or a state that is being erased."""
_NEXT: Final = "identity.next"
_FORMER: Final = "identity.former"
_FOUNDING: Final = "founding"
"""Marks a cluster whose initial state is stored here but that has not started yet."""


class StateDirectory:
    """The state directory, which the caller has locked (`state_lock.py`)."""

    def __init__(self, path: str, run_dir: str = "") -> None:
        """Use the directory *path*, and create it if necessary.

        Markers that last until the next reboot are kept in *run_dir*. If that is empty, they are
        permanent.
        """
        self.path = Path(path)
        self.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._run_dir = run_dir
        self._run = Path(run_dir, _CLEARED_AT_REBOOT) if run_dir else None

    def identity(self) -> bytes:
        """Return this node's private key; create one if the node is not in a cluster."""
        file = self.path / "identity.key"
        key = file.read_bytes() if file.exists() else None
        if key is not None and len(key) == 32:
            return key

        fault = "is missing" if key is None else f"is damaged ({len(key)} bytes instead of 32)"
        if cluster := self.cluster():
            raise disk.unusable_state_error(
                f"this node's identity key {file} {fault}", self.path / cluster, file
            )
        if (self.path / REMOTE).exists():
            raise unusable_remote_error(f"this node's identity key {file} {fault}", self.path)
        if key is not None:
            raise Failed(f"{file} {fault}", "Restore or remove it.")
        key = os.urandom(32)
        write_atomically(file, key)
        return key

    def write_identity(self, order: WriteIdentity) -> None:
        """Durably store this node's current, next and former private keys."""
        # The next and former keys are written first, so that a crash never loses a key that the
        # cluster's configuration still lists.
        for name, key in ((_NEXT, order.coming), (_FORMER, order.former)):
            if key:
                write_atomically(self.path / name, key)
        if order.identity != self.identity():
            write_atomically(self.path / "identity.key", order.identity)
        if not order.coming:
            (self.path / _NEXT).unlink(missing_ok=True)
            sync(self.path)

    def other_identity(self, which: str) -> bytes:
        """Return this node's *next* or *former* private key, or b""."""
        file = self.path / f"identity.{which}"
        key = file.read_bytes() if file.exists() else b""
        return key if len(key) == 32 and key != self.identity() else b""

    def cluster(self) -> str:
        """Return the UUID of the cluster whose state is stored here, or ""."""
        uuids = sorted(file.parent.name for file in self.path.glob(f"*/{_MEMBER}"))
        return uuids[0] if uuids else ""

    def is_in_cluster(self) -> bool:
        """Return whether this machine is a member or a remote node."""
        return bool(self.cluster()) or (self.path / REMOTE).exists()

    def missing_member_files(self) -> list[Path]:
        """Return the missing `member.json` of each cluster whose log is stored here."""
        directories = (hard.parent for hard in sorted(self.path.glob("*/hard")))
        files = (
            directory / _MEMBER for directory in directories if len(directory.name) == _UUID_LENGTH
        )
        return [file for file in files if not file.exists()]

    def is_stopped(self, cluster: str) -> bool:
        """Return whether this node must stay out of its cluster."""
        return any(marker.exists() for marker in self._markers(cluster))

    def set_stopped(self, cluster: str, *, on: bool, lasting: bool = True) -> None:
        """Store whether this node stays out of *cluster*.

        If *lasting* is false, the stop applies only until the next reboot.
        """
        markers = self._markers(cluster)
        permanent = markers[0]
        was_permanent = permanent.exists()
        if on:
            until_reboot = markers[-1]  # without a run directory, this is the permanent one
            marker = permanent if lasting else until_reboot
            marker.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
            marker.touch()
        else:
            for marker in markers:
                marker.unlink(missing_ok=True)
        # Without a sync, a power loss could undo the change: a rejected node would rejoin, or a
        # started one would stay out after its reboot.
        if permanent.exists() != was_permanent:
            with contextlib.suppress(OSError):  # a failing disk must not stop the daemon here
                sync(permanent.parent)

    def _markers(self, cluster: str) -> list[Path]:
        """Return the files that mark the node as stopped: the permanent one first."""
        lasting = self.path / cluster / _STOPPED
        return [lasting] if self._run is None else [lasting, self._run / f"{_STOPPED}-{cluster}"]

    def last_config(self, cluster: str) -> RingConfig:
        """Return the newest stored ring configuration of *cluster*, committed or not."""
        return newest_config(disk.recover(self.path / cluster))

    def last_hardware(self, cluster: str) -> hardware.Hardware:
        """Return the hardware on which this node last ran in *cluster*."""
        return hardware.load(self.path / cluster / _HARDWARE)

    def last_addresses(self, cluster: str) -> tuple[Address, ...]:
        """Return this node's addresses in the newest stored configuration of *cluster*."""
        me, _ = self._read_member(self.path / cluster)
        config = self.last_config(cluster)
        return config.node(me).addresses if config.has(me) else ()

    def last_cib(self, cluster: str) -> Cib | None:
        """Return the newest stored CIB of *cluster*; None if it cannot be read."""
        return stored_cib(disk.recover(self.path / cluster))

    def create_cluster(self, order: StoreNewCluster) -> None:
        """Store a new cluster's state. It counts only once `member.json`, written last, exists."""
        if self.cluster():
            raise Failed("this node already has cluster state on disk")
        directory = self.path / order.cluster
        shutil.rmtree(directory, ignore_errors=True)
        disk.create(directory, order.snapshot, boot=order.boot)
        (directory / _FOUNDING).touch()
        member = {"me": order.me, "secrets": {name: value.hex() for name, value in order.secrets}}
        write_atomically(directory / _MEMBER, json.dumps(member).encode())

    def discard_incomplete_setup(self) -> None:
        """Delete a cluster that was stored but never started, because its setup was interrupted.

        This node has not acted as a member yet, so it can safely wait to join again.
        """
        cluster = self.cluster()
        if cluster and (self.path / cluster / _FOUNDING).exists():
            self.discard_cluster(cluster)

    def write_keys(self, cluster: str, keys: tuple[bytes, ...]) -> None:
        """Replace the keys of *cluster* durably. The first one is for outgoing connections."""
        file = self.path / cluster / _MEMBER
        member = json.loads(file.read_bytes())
        member["secrets"] = {f"psk{number}": key.hex() for number, key in enumerate(keys)}
        write_atomically(file, json.dumps(member).encode())
        self._write_agent_key(keys[0])

    def _write_agent_key(self, cluster_key: bytes) -> None:
        if self._run_dir:
            agent_key.write(self._run_dir, cluster_key)

    def distrust_log(self, cluster: str, boot: int) -> None:
        """Mark the log of *cluster* as lost, and raise the next boot's counter above *boot*."""
        disk.distrust_log(self.path / cluster, boot)

    def write_decision(self, order: WriteDecision) -> None:
        """Store a scheduler decision, each file atomically, and delete old ones."""
        # A decision has the cluster's passwords, so a node that has left must not store it.
        if not (cluster := self.cluster()):
            return

        directory = self.path / cluster / _DECISIONS
        directory.mkdir(mode=0o700, exist_ok=True)
        if order.body is not None:
            write_atomically(directory / f"{order.number}.body", order.body)
        if (directory / f"{order.number}.body").exists():
            write_atomically(directory / f"{order.number}.json", order.head)
        for number in order.gone:
            for kind in ("json", "body"):
                (directory / f"{number}.{kind}").unlink(missing_ok=True)

    def _read_decisions(self, cluster: str) -> tuple[tuple[bytes, bytes], ...]:
        """Return (head, body) of each readable decision from `write_decision`, the oldest first."""
        decisions: list[tuple[bytes, bytes]] = []
        directory = self.path / cluster / _DECISIONS
        for head_file in sorted(directory.glob("*.json"), key=lambda file: file.stat().st_mtime_ns):
            body_file = head_file.with_suffix(".body")
            with contextlib.suppress(OSError):  # on a full disk, the next start converts it again
                stored = head_file.read_bytes(), body_file.read_bytes()
                converted = convert_decision(*stored)
                decisions.append(converted or stored)
                if converted:
                    head, body = converted
                    write_atomically(body_file, body)
                    write_atomically(head_file, head)
        return tuple(decisions)

    def write_fence_evidence(self, text: str) -> None:
        """Store this node's fencing test results, unless it has left its cluster meanwhile."""
        if cluster := self.cluster():
            write_atomically(self.path / cluster / _FENCE_EVIDENCE, text.encode())

    def _read_fence_evidence(self, cluster: str) -> str:
        try:
            return (self.path / cluster / _FENCE_EVIDENCE).read_text(errors="replace")
        except OSError:
            return ""

    def discard_cluster(self, cluster: str, *, keeps_copy: bool = False) -> None:
        """Erase the state of *cluster*. With *keeps_copy*, move it aside without its keys."""
        directory = self.path / cluster
        self.set_stopped(cluster, on=False)
        (directory / _MEMBER).unlink(missing_ok=True)
        if self._run_dir:
            agent_key.remove(self._run_dir)
        disk.release_ballast(directory)

        # After this rename, the next start finishes an erasure that a crash has interrupted.
        forgotten = self.path / _FORGOTTEN
        shutil.rmtree(forgotten, ignore_errors=True)
        with contextlib.suppress(FileNotFoundError):
            directory.rename(forgotten)
        if not keeps_copy:
            self.erase_former_cluster()

    def erase_former_cluster(self) -> None:
        """Durably delete what is left of a cluster that this node has left, passwords included."""
        # Release 0.7.0 could write a last decision beside the cluster's directory.
        for name in (_FORGOTTEN, _DECISIONS):
            if (self.path / name).exists():
                shutil.rmtree(self.path / name)
                sync(self.path)

    def open(self, cluster: str) -> BootRecord:
        """Begin a boot in *cluster*: recover the log, and store a higher boot counter."""
        directory = self.path / cluster
        me, psks = self._read_member(directory)
        self._write_agent_key(psks[0])
        if (directory / _FOUNDING).exists():
            (directory / _FOUNDING).unlink()
            sync(directory)

        if (machine := hardware.detect()) != self.last_hardware(cluster):
            with contextlib.suppress(OSError):  # a node must start even with a full disk
                write_atomically(directory / _HARDWARE, machine.to_bytes())

        recovered = disk.begin_boot(directory)
        nonce = int.from_bytes(os.urandom(7), "big")
        boot = Boot(recovered.hard.boot_counter, nonce)
        return BootRecord(
            me,
            boot,
            recovered,
            psks,
            decisions=self._read_decisions(cluster),
            former=self.other_identity("former"),
            coming=self.other_identity("next"),
            fence_evidence=self._read_fence_evidence(cluster),
        )

    def _read_member(self, directory: Path) -> tuple[int, tuple[bytes, ...]]:
        """Return this node's id and the keys of the cluster in *directory*; raise `Failed`."""
        file = directory / _MEMBER
        try:
            member = json.loads(file.read_bytes())
            # The keys are named "psk" after a setup, and otherwise "psk0", "psk1" and so on. The
            # one that sorts first is used for outgoing connections.
            psks = tuple(bytes.fromhex(key) for _, key in sorted(member["secrets"].items()))
            if not psks or any(len(key) != 32 for key in psks):
                raise ValueError("a key is incomplete")
            return int(member["me"]), psks
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            raise disk.unusable_state_error(f"{file} is damaged: {error}", directory) from error


def newest_config(recovered: Recovered) -> RingConfig:
    """Return the newest ring configuration in *recovered*, committed or not."""
    snapshot = recovered.snapshot
    entries = Entries(snapshot.index, snapshot.term, snapshot.config)
    entries.append(recovered.entries)
    return entries.voters.newest


def unusable_remote_error(text: str, path: Path) -> Failed:
    """Return the error *text* about a remote node's state in *path*, with repair steps."""
    return Failed(
        text,
        "Restore the file and start pcsx. Alternatively, add this node again as follows. On a "
        "cluster node, run pcsx cluster node delete-remote NODE. On this node, run rm "
        f"{path / REMOTE} {path / 'identity.key'} and start pcsx. Then, on the cluster node, run "
        "pcsx cluster node add-remote NODE.",
    )


def read_bootstrap_key(path: str) -> tuple[bytes | None, str]:
    """Return the bootstrap key in *path*, or None and the reason why it cannot be used."""
    try:
        with open(path, "rb") as file:
            mode = os.fstat(file.fileno()).st_mode
            key = file.read(4096)
    except FileNotFoundError:
        return None, f"{path} does not exist"
    except OSError as error:
        return None, f"{path}: {error.strerror}"
    if mode & 0o077:
        return None, f"{path} is readable by other users; run chmod 600 {path}"
    if len(key) >= 64:  # it may be written in hex digits
        with contextlib.suppress(ValueError, Failed):
            key = bytes.fromhex(text_of(key, path))
    if len(key) != 32:
        return None, f"{path} must contain 32 random bytes (or 64 hex digits), not {len(key)} bytes"
    return key, ""
