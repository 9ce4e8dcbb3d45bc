"""Selects the nodes and devices that carry out the fence action `on`.

For a cluster member, `on` means unfencing: every device that can cut it off from storage must
restore its access. Some agents do that for the machine on which they run, whatever target they are
given. Run elsewhere, `fence_scsi` would register the target's key for the wrong machine, and a
later fencing would cut off that machine. For a node outside the cluster, `on` powers it on.
"""

from pcsx.daemon.fencing.known_devices import KnownDevices

type Levels = list[tuple[str, ...]]


def unfencers(known: KnownDevices, devices: set[str], target: int, others: list[int]) -> list[int]:
    """Return the nodes that may unfence *target* with *devices*, the best first."""
    if any(map(known.is_done_by_target, devices)):
        return [target]
    is_unknown = any(known.metadata_of(id) is None for id in devices)
    return [target, *others] if is_unknown else others


def levels_to_unfence(known: KnownDevices, levels: Levels, *, is_here: bool) -> Levels:
    """Return the levels that unfence a member whose fencing uses *levels*.

    The result is empty if only the target can unfence itself and this node is not the target.
    """
    devices = dict.fromkeys(id for level in levels for id in level)
    needs_target = (known.is_done_by_target(id) or known.metadata_of(id) is None for id in devices)
    if not is_here and any(needs_target):
        return []
    storage = tuple(filter(known.cuts_storage, devices))
    return [storage] if storage else levels


def levels_to_switch_on(known: KnownDevices, levels: Levels) -> Levels:
    """Return *levels* without the devices that only the target itself can use for `on`."""
    usable = (tuple(id for id in level if not known.is_done_by_target(id)) for level in levels)
    return [level for level in usable if level]
