"""The recipe `gfs2`: a cluster file system on all nodes, with the lock manager (DLM)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.gfs2 import readiness
from pcsx.shell.services.filesystem.parts import FileSystemMount
from pcsx.shell.services.recipes.part import RecipePart
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import Values, invalid_value, service_values, substitute

_VALUES: Final = """directory: the mount point
    device=: the shared disk, such as /dev/sdb
    vg=: a shared volume group to use instead of a disk
    lv=: the logical volume in that volume group"""


class _LockManagers(RecipePart):
    """The lock manager, and for a shared volume also its lock daemon and its activation."""

    text = (
        "property no-quorum-policy=freeze\n"
        "primitive ${id}-dlm ocf:pacemaker:controld op start timeout=90s op stop timeout=100s "
        "op monitor interval=30s timeout=60s on-fail=fence\n"
        "?vg primitive ${id}-lvmlockd ocf:heartbeat:lvmlockd op start timeout=90s "
        "op stop timeout=90s op monitor interval=30s timeout=90s on-fail=fence\n"
        "?vg primitive ${id}-lv ocf:heartbeat:LVM-activate params vgname=$vg lvname=$lv "
        "vg_access_mode=lvmlockd activation_mode=shared op start timeout=90s "
        "op stop timeout=90s op monitor interval=30s timeout=90s\n"
        "group ${id}-locking $lock_members\n"
        "clone ${id}-locks ${id}-locking meta interleave=true"
    )

    def derive(self, values: Values) -> Values:
        members = "${id}-dlm ${id}-lvmlockd" if values["vg"] else "${id}-dlm"
        return {"lock_members": substitute(members, values)}

    def needs(self, values: Values, node: MachineFacts) -> Iterator[Unmet]:
        yield from readiness.lock_manager(node)
        yield from needs.program(node, "mkfs.gfs2", needs.install(node, "gfs2-utils"))
        yield from needs.left_to_cluster(node, "dlm", "corosync")
        if values["vg"]:
            yield from readiness.volume_locks(node)
            yield from needs.left_to_cluster(node, "lvmlockd")


class _SharedMount(FileSystemMount):
    """The file system on all nodes, on a disk or on a shared logical volume."""

    # The monitor's timeout is long, because it may block until another node is fenced.
    text = (
        "primitive ${id}-fs ocf:heartbeat:Filesystem params device=$source "
        "directory=$directory fstype=gfs2 options=noatime op start timeout=60s "
        "op stop timeout=60s op monitor interval=10s timeout=120s on-fail=fence\n"
        "group ${id}-mount $mount_members\n"
        "clone $id ${id}-mount meta interleave=true\n"
        "order ${id}-after-locks Mandatory: ${id}-locks $id\n"
        "colocation ${id}-with-locks inf: $id ${id}-locks"
    )

    def derive(self, values: Values) -> Values:
        if bool(values["device"]) == bool(values["vg"] and values["lv"]):
            fault = "the gfs2 recipe requires either device=, or both vg= and lv="
            raise invalid_value("gfs2", fault)

        device = super().derive(values).get("device", values["device"])
        members = "${id}-lv ${id}-fs" if values["vg"] else "${id}-fs"
        return {
            "device": device,
            "source": device or substitute("/dev/$vg/$lv", values),
            "mount_members": substitute(members, values),
        }

    def needs(self, values: Values, node: MachineFacts) -> Iterable[Unmet]:
        if values["vg"]:  # the volume can only be created while the lock manager is running
            return needs.not_mounted(node, values["directory"])
        return needs.file_system(node, values["device"], values["directory"], "gfs2")


def _advice(values: Values) -> str:
    return f"To see which nodes have {values['directory']} mounted, run pcsx status."


RECIPE: Final = Recipe(
    "gfs2",
    "A GFS2 file system that is mounted on all nodes, with its lock manager (DLM)",
    service_values(_VALUES),
    parts=(_LockManagers(), _SharedMount()),
    advice=_advice,
    shows_template=False,
)
