"""Report whether the file system of a resource of `ocf:heartbeat:Filesystem` accepts writes."""

import os

from pcsx.common.health import AgentHealth, Condition, critical, warning
from pcsx.services.filesystem.probe import WriteState, probe_writes
from pcsx.services.ocf.instance import ObservedInstance
from pcsx.system.mounts import list_mount_points


def observe(instance: ObservedInstance) -> AgentHealth:
    """Return the health of the mount on this node."""
    directory = instance.params["directory"]
    if "ro" in instance.params.get("options", "").split(","):
        return AgentHealth("read-only, as configured")
    # The agent's monitor reports that. A write would go to the file system below the mount point.
    if not _is_mount_point(directory):
        return AgentHealth("not mounted")

    name = f"write-probe-{os.environ['OCF_RESOURCE_INSTANCE']}.lock"
    lock_file = os.path.join(os.environ["PCSX_RUN_DIR"], name)
    probe = probe_writes(directory, lock_file=lock_file, timeout_s=instance.timeout_s)

    text = probe.describe(directory)
    if probe.needs_recovery:
        return critical(text).having(Condition.NEEDS_REMOUNT)
    if probe.state is WriteState.FULL:
        return critical(f"{text}; delete files or grow it, since a failover would not help")
    if probe.state is WriteState.NO_ANSWER:
        return warning(text)
    return AgentHealth(text)  # also for a file that is bind-mounted, which cannot be tested


def _is_mount_point(directory: str) -> bool:
    """Look *directory* up in the mount table, because even `stat` fails on a dead XFS."""
    return os.path.realpath(directory) in list_mount_points()
