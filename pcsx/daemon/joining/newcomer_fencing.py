"""Decides whether a cluster that relies on watchdogs could fence a node that wants to join."""

from pcsx.cib.document import Cib
from pcsx.cib.nodes.fence_reach import covering
from pcsx.cib.nodes.fencing import devices_of
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.common.fencing_hardware import ENABLE_COMMAND, FencingHardware, WatchdogSearch
from pcsx.errors import Failed
from pcsx.readiness.watchdogs import check_watchdog


def unfenceable_error(name: str, hardware: FencingHardware, cib: Cib) -> Failed | None:
    """Return the error for a new node that would have neither a watchdog nor a fence device.

    If such a node were lost, no service would be recovered until a user confirmed that it is off.
    """
    options = cluster_options(cib)
    if not (options.fencing_enabled and options.watchdog_timeout_ms):
        return None
    if covering(name, devices_of(cib)):
        return None

    search = options.watchdog_search
    softdog = f"`{ENABLE_COMMAND} --softdog` on a cluster node"
    finding = next(check_watchdog(name, hardware, search, softdog), None)
    # The hardware has a driver only if the node has found the device without its `pcsx.toml`.
    is_unconfigured = search is WatchdogSearch.NONE and "driver" in hardware

    if finding is not None:
        problem = finding.text
        fix = finding.hint
    elif is_unconfigured:
        problem = f"{name} would not arm its watchdog"
        fix = f"Run `{ENABLE_COMMAND}` on a cluster node."
    else:
        return None

    return Failed(
        f"{name} cannot join, because {problem}, and no fence device can fence it",
        f"{fix} You can also create a fence device for {name}. Then run the same pcsx cluster join "
        "command again.",
    )
