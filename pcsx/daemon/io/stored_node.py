"""Determines at startup whether this machine is a member, stopped, a remote node, or unconfigured.

A damaged state directory results in one error with repair steps, before anything is discarded.
"""

from collections.abc import Callable

from pcsx.common.lean import dataclass
from pcsx.daemon.events import BootRecord
from pcsx.daemon.io import disk, hardware, remote
from pcsx.daemon.io.fips_mode import usable_suites
from pcsx.daemon.io.late_address import has_address
from pcsx.daemon.io.state import StateDirectory, newest_config
from pcsx.daemon.remote.credentials import RemoteCredentials
from pcsx.ring.config import RingConfig
from pcsx.ring.port import Damage, Priority
from pcsx.ring.transport.first_trust import public_of
from pcsx.ring.transport.primitives import require_suite


@dataclass(frozen=True, slots=True)
class StoredNode:
    """The stored role of this machine. At most one of the first three fields is set.

    - *credentials*: the registration and keys of a remote node.
    - *boot_record*: the state with which a cluster member starts.
    - *away*: the last cluster configuration of a node that is stopped.
    """

    credentials: RemoteCredentials | None = None
    boot_record: BootRecord | None = None
    away: RingConfig | None = None
    copy_reason: str = ""
    """Why this machine appears to be a clone of the node; empty if it does not."""


def read(state: StateDirectory, log: Callable[[str, str, Priority], None]) -> StoredNode:
    """Load *state*, and increment its boot counter. Raise `Failed` or OSError."""
    state.discard_incomplete_setup()
    identity = state.identity()

    if not state.cluster():
        try:
            state.erase_former_cluster()
        except OSError as failure:  # the node can still join a cluster
            log("main", f"cannot erase the former cluster's state: {failure}", Priority.ERROR)

    if (credentials := remote.credentials_for_next_boot(state.path)) is not None:
        require_suite(credentials.config, usable_suites())
        return StoredNode(credentials=credentials)

    cluster = state.cluster()
    if not cluster:
        for file in state.missing_member_files():
            error = disk.unusable_state_error(
                f"{file} is missing, so this node is not in a cluster", file.parent
            )
            log("main", f"{error}. {error.hint}", Priority.ERROR)
        return StoredNode()

    if reason := _detect_copy(state, cluster):
        state.set_stopped(cluster, on=True)
        return StoredNode(away=state.last_config(cluster), copy_reason=reason)
    if state.is_stopped(cluster):
        return StoredNode(away=state.last_config(cluster))

    boot_record = state.open(cluster)
    require_suite(newest_config(boot_record.recovered), usable_suites())
    if not _is_known_by(identity, boot_record):
        file = state.path / "identity.key"
        text = (
            f"this node's identity key {file} does not match the one that is registered in the "
            "cluster"
        )
        raise disk.unusable_state_error(text, state.path / cluster)

    if not boot_record.recovered.snapshot.index:
        text = (
            f"there is no readable snapshot in {state.path / cluster / 'snap'}, so this node will "
            "not vote until it has fetched the replicated log from a leader. If no other node has "
            "a copy, stop pcsx and restore the files"
        )
        log("main", text, Priority.ERROR)

    return StoredNode(boot_record=boot_record)


def _detect_copy(state: StateDirectory, cluster: str) -> str:
    """Return why this machine seems to be a clone of the node; empty if it does not."""
    differences = hardware.detect().differences(state.last_hardware(cluster))
    if len(differences) == 1:
        hosts = [address.host for address in state.last_addresses(cluster)]
        if hosts and not any(map(has_address, hosts)):
            differences.append("a different IP address")
    if len(differences) < 2:
        return ""
    return f"the node last ran on a machine with {' and '.join(differences)}"


def _is_known_by(identity: bytes, boot_record: BootRecord) -> bool:
    """Return whether the cluster may know this node by *identity*, or by its next or former key.

    With any other key, the other nodes would report that this node was removed. With a damaged log,
    it is unknown which key is valid.
    """
    config = newest_config(boot_record.recovered)
    if boot_record.recovered.damage is Damage.AMNESIAC or not config.has(boot_record.me):
        return True
    return any(
        config.node(boot_record.me).has_key(public_of(secret, suite))
        for secret in filter(None, (identity, boot_record.former, boot_record.coming))
        for suite in config.suites_among(usable_suites())
    )
