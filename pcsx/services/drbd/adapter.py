"""Report the disk and connection states of a resource of `ocf:linbit:drbd`.

`drbdsetup events2` has the same form in DRBD 8.4 and 9. It reads neither the configuration nor the
disk, so it cannot get in the way of the agent.
"""

import re
from typing import Final, NamedTuple

from pcsx.common.health import AgentHealth, Condition, ReplicaState, warning
from pcsx.services.ocf.instance import ObservedInstance
from pcsx.system.programs import run_program

_Fields = dict[str, str]
_DISK_PROBLEMS: Final = {
    "Diskless": "its disk has failed or is detached; once it works again, run 'drbdadm attach {}'",
    "Inconsistent": "its disk is Inconsistent until it has been resynchronized",
    "Outdated": "its disk is Outdated until it has been resynchronized",
    "Consistent": "it is waiting for its peer, which may have newer data",
}
_DIFFERENCES: Final = (
    "some of its blocks differ from the peer's. To copy them from the primary, run "
    "'drbdadm disconnect {0}; drbdadm connect {0}'"
)
_SPLIT_BRAIN: Final = (
    "DRBD has detected a split brain, and has stopped replicating. To discard the changes of the "
    "secondary, run 'drbdadm disconnect {0}; drbdadm connect --discard-my-data {0}' there, and "
    "then 'drbdadm adjust {0}' on the primary"
)


class _Mirror(NamedTuple):
    """A resource as this node's kernel sees it. Each volume has a device, and one for each peer."""

    resource: _Fields
    devices: list[_Fields]
    connections: list[_Fields]
    peer_devices: list[_Fields]

    @property
    def is_primary(self) -> bool:
        return self.resource["role"] == "Primary"

    @property
    def is_suspended(self) -> bool:
        """Whether DRBD holds back the writes of this primary."""
        return self.is_primary and self.resource.get("suspended", "no") != "no"

    @property
    def stale_disk(self) -> str:
        """The state of a disk that should be up to date and is not, or ""."""
        states = (device["disk"] for device in self.devices if device.get("client") != "yes")
        return next((state for state in states if state != "UpToDate"), "")

    @property
    def has_differences(self) -> bool:
        """Whether `drbdadm verify` has found blocks that differ. Both disks stay UpToDate."""
        idle = (peer for peer in self.peer_devices if peer["replication"] == "Established")
        current = (peer for peer in idle if peer["peer-disk"] == "UpToDate")
        return not self.stale_disk and any(peer.get("out-of-sync", "0") != "0" for peer in current)

    @property
    def has_data(self) -> bool:
        """Whether each volume has a disk that is up to date, here or on a peer."""
        usable = {device["volume"] for device in self.devices if device["disk"] == "UpToDate"}
        usable |= {peer["volume"] for peer in self.peer_devices if peer["peer-disk"] == "UpToDate"}
        return len(usable) == len(self.devices)

    @property
    def connected(self) -> list[_Fields]:
        return [peer for peer in self.connections if peer["connection"] == "Connected"]

    @property
    def is_standalone(self) -> bool:
        """Whether DRBD has stopped trying to reach a peer."""
        states = [peer["connection"] for peer in self.connections]
        return not states or "StandAlone" in states

    @property
    def is_in_step(self) -> bool:
        """Whether no peer can have written without this node.

        A secondary that has lost its link still calls its own disk UpToDate.
        """
        if self.is_primary or any(peer["role"] == "Primary" for peer in self.connected):
            return True
        disks = (
            peer["peer-disk"] for peer in self.peer_devices if peer.get("peer-client") != "yes"
        )
        return bool(self.connected) and "DUnknown" not in disks


def observe(instance: ObservedInstance) -> AgentHealth:
    """Return the health of the instance on this node."""
    name = instance.params["drbd_resource"]
    mirror = _parse_events(_run(instance, "drbdsetup", "events2", "--now", "--statistics", name))
    if mirror is None:
        text = f"the DRBD resource {name} is down"
        return AgentHealth(text, replica={"serves": False, "is_current": False})

    obstacle = _find_obstacle(mirror, instance.is_promoted)
    states = ", ".join(dict.fromkeys(peer["peer-disk"] for peer in mirror.peer_devices))
    summary = f"{mirror.resource['role']}, peer disk {states or 'unknown'}"
    problems = AgentHealth(obstacle).plus(
        _disk_health(mirror, name), _link_health(instance, mirror)
    )
    health = problems if problems.text else AgentHealth(summary)
    if obstacle:
        health = health.plus(AgentHealth(severity="critical"))
    if mirror.is_suspended:
        health = health.having(Condition.SUSPENDED)

    state: ReplicaState = {
        "serves": not obstacle,
        "is_current": mirror.is_in_step and mirror.has_data and not mirror.stale_disk,
        "is_vital": _is_vital(instance, mirror),
        # A node that is diskless by design can be promoted, but is no standby for a lost disk.
        "is_excluded": any(device.get("client") == "yes" for device in mirror.devices),
    }
    if mirror.is_primary:  # two primaries without a link each look healthy, but have diverged
        state["members"] = 1 + len(mirror.connected)
        if all(peer["peer-disk"] != "UpToDate" for peer in mirror.peer_devices):
            state["is_only_copy"] = True
    return health.with_replica(state)


def _run(instance: ObservedInstance, *words: str) -> str:
    result = run_program(words, timeout_s=instance.timeout_s)
    result.check_returncode()
    return result.stdout


def _parse_events(text: str) -> _Mirror | None:
    """Return the resource in lines such as `exists device name:r0 disk:UpToDate`, if it is up."""
    objects: dict[str, list[_Fields]] = {}
    for kind, pairs in re.findall(r"^exists (\S+) (.*)", text, re.MULTILINE):
        objects.setdefault(kind, []).append(dict(re.findall(r"([^\s:]+):(\S*)", pairs)))
    if "resource" not in objects or "device" not in objects:
        return None
    connections = objects.get("connection", [])
    peer_devices = objects.get("peer-device", [])
    return _Mirror(objects["resource"][0], objects["device"], connections, peer_devices)


def _find_obstacle(mirror: _Mirror, is_promoted: bool) -> str:
    """Return why the instance does not do the work of its role, or ""."""
    if mirror.is_primary != is_promoted:
        return f"DRBD's role is {mirror.resource['role']}, which the cluster did not give it"
    if not mirror.is_primary:
        return ""
    if any(device.get("quorum") == "no" for device in mirror.devices):
        return "DRBD has lost its quorum, and accepts no writes"
    if mirror.is_suspended:
        return "DRBD has suspended all I/O, as it does until its fence-peer handler has succeeded"
    return "" if mirror.has_data else "DRBD has no disk with the current data"


def _disk_health(mirror: _Mirror, name: str) -> AgentHealth:
    if mirror.has_differences:
        return warning(_DIFFERENCES.format(name))
    if not (state := mirror.stale_disk):
        return AgentHealth()
    return warning(_DISK_PROBLEMS.get(state, f"its disk is {state}").format(name))


def _link_health(instance: ObservedInstance, mirror: _Mirror) -> AgentHealth:
    name = mirror.resource["name"]
    if not mirror.is_standalone:
        return warning() if mirror.is_in_step else warning("its replication link is down")
    if _has_split_brain(_run(instance, "dmesg"), mirror):
        return AgentHealth(_SPLIT_BRAIN.format(name), "critical")
    return warning(f"DRBD is StandAlone, and does not replicate until 'drbdadm connect {name}'")


def _has_split_brain(kernel_log: str, mirror: _Mirror) -> bool:
    """Return whether the last connection ended in a split brain. No state of DRBD shows that."""
    minors = "|".join(device["minor"] for device in mirror.devices)
    subject = rf"\bdrbd(?: {re.escape(mirror.resource['name'])}|{minors})[/ :]"
    events = re.findall(rf"{subject}.*(Handshake.* successful|drbdadm split-brain)", kernel_log)
    return bool(events) and events[-1].endswith("split-brain")


def _is_vital(instance: ObservedInstance, mirror: _Mirror) -> bool:
    """Return whether the peers would lose their data or DRBD 9's quorum if this node crashed."""
    # A primary whose disk has failed reads and writes through its peer.
    has_primary_peer = any(peer["role"] == "Primary" for peer in mirror.connected)
    if has_primary_peer and all(peer["peer-disk"] != "UpToDate" for peer in mirror.peer_devices):
        return True

    if "quorum" not in mirror.devices[0] or not mirror.connected:
        return False
    settings = _run(instance, "drbdsetup", "show", mirror.resource["name"])
    if not (quorum := re.search(r"^\s*quorum\s+(majority|all|\d+);", settings, re.MULTILINE)):
        return False

    voters = 1 + len(mirror.connections)
    needed = {"majority": voters // 2 + 1, "all": voters}.get(quorum[1]) or int(quorum[1])
    return len(mirror.connected) < needed  # the votes that are left without this node
