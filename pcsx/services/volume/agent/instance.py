"""One instance of a volume: what this node knows about it, and the steps that all roles share."""

import contextlib
import os
import time
from collections.abc import Callable
from typing import Final

from pcsx.services.ocf.call import ActionFailed, get_parameter
from pcsx.services.ocf.files import read, remove, write
from pcsx.services.volume import decisions
from pcsx.services.volume.decisions import DiskState, LocalCopy, NodeView
from pcsx.services.volume.record import VolumeRecord
from pcsx.services.volume.settings import VolumeSettings, mount_root, run_directory

from . import encryption
from .backing import Backing, detach_files
from .cluster import VolumeCluster
from .flushing import COUNTER
from .mapping import VolumeMapping
from .mirror import LinkOptions, Mirror, MirrorConnection

UNPROVEN: Final = "unproven"
"""Set while this node's copy must not connect to the peer that it had. See `proof.py`."""
ATTACHED_FILES: Final = "attached-files"
"""Identifies the files of the copy as they were when it was attached."""
_COMMIT_ATTEMPTS: Final = 20
_POLL_S: Final = 0.1

type Revision = Callable[[NodeView], VolumeRecord | None]
"""Derives the next record from a view, or returns None to leave the record as it is."""


class RunState:
    """What the agent remembers about the volume *name* until the next boot."""

    def __init__(self, name: str) -> None:
        self.directory = run_directory(name)

    def get(self, key: str) -> str:
        return read(f"{self.directory}/{key}")

    def set(self, key: str, value: str = "yes") -> None:
        """Remember *value*; an empty one is forgotten."""
        if not value:
            remove(f"{self.directory}/{key}")
        elif self.get(key) != value:
            os.makedirs(os.path.dirname(self.directory), mode=0o700, exist_ok=True)
            os.makedirs(self.directory, mode=0o700, exist_ok=True)
            write(f"{self.directory}/{key}", value)


def connect_to_cluster(name: str) -> VolumeCluster:
    """Return the interface to the cluster for the volume *name*, as this call's variables say."""
    resource = os.environ.get("OCF_RESOURCE_INSTANCE", "").partition(":")[0]
    return VolumeCluster(name, resource, local_node())


def local_node() -> str:
    return os.environ.get("PCSX_NODE") or get_parameter("CRM_meta_on_node")


class VolumeInstance:
    """The volume on this node."""

    def __init__(self, settings: VolumeSettings) -> None:
        self.settings = settings
        self.node = local_node()
        self.cluster = connect_to_cluster(settings.name)
        self.backing = Backing(settings)
        self.mirror = Mirror(settings.name)
        self.state = RunState(settings.name)
        self.root = mount_root(settings.name)
        self.mapping = VolumeMapping(settings.name, f"/dev/drbd{settings.minor}")
        self.link_faults: list[str] = []
        """What has kept the last call of `keep_connected` from encrypting the connection."""

    @property
    def device(self) -> str:
        """The block device with the file system."""
        return self.mapping.device

    def look(self) -> NodeView:
        """Return what this node knows now."""
        # The order matters: see `decisions.py`.
        record = self.cluster.read_record()
        view = NodeView(
            node=self.node,
            settings=self.settings,
            record=record,
            local=self._read_copy(),
            mirror=self.mirror.observe(),
            reports=self.cluster.read_reports(),
            request=self.cluster.read_request(),
            lineage=self.cluster.lineage,
        )
        view = decisions.discard_outdated_record(view)

        # DRBD may still be connected to a copy that the record has replaced.
        if self.mirror.is_set_up_for(self.connection(view)):
            return view
        return view._replace(mirror=view.mirror._replace(peer_disk=DiskState.MISSING))

    def _read_copy(self) -> LocalCopy:
        counter = self.state.get(COUNTER).strip()
        return self.backing.read_copy()._replace(
            is_proven=not self.state.get(UNPROVEN), counter=int(counter) if counter else None
        )

    def revise(self, revision: Revision, view: NodeView | None = None) -> VolumeRecord | None:
        """Commit the record that *revision* derives, and return it, or None if there is none.

        *view* must be the result of the last call of `look`.
        """
        for _ in range(_COMMIT_ATTEMPTS):
            view = view or self.look()
            record = revision(view)
            if record is None:
                return None

            record = decisions.stamped(record, view)
            if self.cluster.replace_record(record):
                # The record is safe in the log, so a full disk is no reason to hold back writes.
                with contextlib.suppress(OSError):
                    self.backing.save(record)
                return record

            view = None
            time.sleep(_POLL_S)
        raise ActionFailed("the volume's record keeps changing")

    def save_record(self, view: NodeView) -> None:
        if view.record is not None and decisions.should_save(view):
            self.backing.save(view.record)

    def connection(self, view: NodeView) -> MirrorConnection | None:
        """Return the connection that this node's copy should have, if it has a peer."""
        record = view.known_record or view.local.saved
        if record is None or self.node not in record.nodes:
            return None

        addresses = self.cluster.addresses
        peer = record.peer_of(self.node)
        if peer not in addresses:
            return None

        pairing = "-".join(sorted(copy.token for copy in record.copies))
        return MirrorConnection(addresses[self.node], peer, addresses[peer], pairing)

    def bring_up(self) -> None:
        """Attach this node's copy to DRBD, without a peer."""
        self.backing.create_canary()
        self.state.set(ATTACHED_FILES, self.backing.identify_files())

        self.mirror.configure(self.settings, self.backing.attach())
        self.mirror.bring_up(self.settings.minor)

    def create_copy(self, token: str, needed_bytes: int, *, keeps_old: bool) -> None:
        """Replace what this node has with a new copy, which DRBD regards as empty."""
        # A copy that was detached in vain would lose its proof, and with it what is to be kept.
        if obstacle := self.backing.find_obstacle(needed_bytes, keeps_old=keeps_old):
            raise ActionFailed(obstacle)

        take_down(self.settings.name)
        disks = self.backing.prepare(needed_bytes, keeps_old=keeps_old)
        self.mirror.configure(self.settings, disks)
        self.mirror.create_metadata()
        self.backing.set_token(token)
        self.state.set(COUNTER, "")
        self.state.set(UNPROVEN, "")

    def keep_connected(self, view: NodeView) -> None:
        """Have DRBD connect to the peer in the record, and to no other."""
        connection = self.connection(view)
        options = LinkOptions(self.cluster.failure_timeout_ms)

        # DRBD would trust the bitmaps, and call both copies equal after copying a few blocks.
        if not self._protect(connection) or not view.local.is_proven:
            connection = None
        if disks := self.backing.disks():
            self.mirror.configure(self.settings, disks, connection, options)

        is_standalone = view.mirror.is_standalone
        if not self.mirror.is_set_up_for(connection):
            self.mirror.disconnect()
            is_standalone = True
        elif view.mirror.is_connected:
            self.mirror.forget_split_brain()

        if connection is None:
            return
        if is_standalone:
            # DRBD would refuse a second primary, but only in the middle of its handshake.
            if not decisions.may_peer_be_primary(view):
                self.mirror.connect(connection, options)
        elif view.mirror.is_in_sync or not view.mirror.is_connected:  # a resync forbids changes
            self.mirror.adjust(options)

    def _protect(self, connection: MirrorConnection | None) -> bool:
        """Keep the link encrypted if that is wanted, and return whether DRBD may use it."""
        settings = self.settings
        if not settings.is_encrypted:
            encryption.unprotect(settings.name, allows_clear_text=True)
            return True

        address = self.cluster.addresses[self.node]
        link = encryption.MirrorLink(settings.name, settings.port, self.node, address)
        if connection is not None:
            link = link._replace(peer=connection.peer, peer_address=connection.peer_address)

        # A primary that cannot encrypt still serves, with the only copy.
        try:
            fault = encryption.protect(link).fault
        except ActionFailed as failure:
            self.link_faults = [str(failure)]
            return False
        self.link_faults = [fault] if fault else []
        return True

    def await_peer(self, limit_s: float) -> NodeView:
        """Give a peer that is running the time to connect, so that it need not become stale."""
        deadline = time.monotonic() + limit_s
        while True:
            view = self.look()
            connection = self.connection(view)
            report = view.reports.get(connection.peer) if connection else None
            is_expected = report is not None and report.is_current and view.mirror.exists
            if not is_expected or view.mirror.is_connected or time.monotonic() > deadline:
                return view

            if not view.local.is_proven:
                return view

            self.keep_connected(view)
            time.sleep(_POLL_S * 2)


def take_down(name: str) -> None:
    """Disconnect and detach this node's copy of the volume *name*, which must not be mounted."""
    mirror = Mirror(name)
    mirror.disconnect()
    mirror.take_down()
    encryption.unprotect(name)
    detach_files(name)
