"""The recipe `gfs2`: a cluster file system on all nodes, with the lock manager (DLM)."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from pcsx.errors import Finding, Refused
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.gfs2 import readiness
from pcsx.services.recipes.recipe import Recipe, Values, service_values

_VALUES: Final = """directory: the mount point
    device=: the shared disk, such as /dev/sdb
    vg=: a shared volume group to use instead of a disk
    lv=: the logical volume in that volume group"""


def _lines(values: Values) -> Iterator[str]:
    """Yield the lines of the recipe `gfs2`, on a disk or on a shared logical volume."""
    id, device, vg, lv = (values[name] for name in ("id", "device", "vg", "lv"))
    if bool(device) == bool(vg and lv):
        fault = "the gfs2 recipe requires either device=, or both vg= and lv="
        raise Refused([Finding.error("recipe-value", "gfs2", fault)])
    yield "property no-quorum-policy=freeze"
    yield (
        f"primitive {id}-dlm ocf:pacemaker:controld op start timeout=90s op stop timeout=100s "
        "op monitor interval=30s timeout=60s on-fail=fence"
    )
    if vg:
        yield (
            f"primitive {id}-lvmlockd ocf:heartbeat:lvmlockd op start timeout=90s "
            "op stop timeout=90s op monitor interval=30s timeout=90s on-fail=fence"
        )
        yield (
            f"primitive {id}-lv ocf:heartbeat:LVM-activate params vgname={vg} lvname={lv} "
            "vg_access_mode=lvmlockd activation_mode=shared op start timeout=90s "
            "op stop timeout=90s op monitor interval=30s timeout=90s"
        )
    yield f"group {id}-locking {id}-dlm{f' {id}-lvmlockd' if vg else ''}"
    yield f"clone {id}-locks {id}-locking meta interleave=true"
    # The monitor's timeout is long, because it may block until another node is fenced.
    yield (
        f"primitive {id}-fs ocf:heartbeat:Filesystem params device={device or f'/dev/{vg}/{lv}'} "
        f"directory={values['directory']} fstype=gfs2 options=noatime op start timeout=60s "
        "op stop timeout=60s op monitor interval=10s timeout=120s on-fail=fence"
    )
    yield f"group {id}-mount{f' {id}-lv' if vg else ''} {id}-fs"
    yield f"clone {id} {id}-mount meta interleave=true"
    yield f"order {id}-after-locks Mandatory: {id}-locks {id}"
    yield f"colocation {id}-with-locks inf: {id} {id}-locks"


def _needs(values: Values, node: MachineFacts) -> Iterator[Unmet]:
    yield from readiness.lock_manager(node)
    yield from needs.program(node, "mkfs.gfs2", needs.install(node, "gfs2-utils"))
    yield from needs.left_to_cluster(node, "dlm", "corosync")
    if values["vg"]:  # the volume can only be created while the lock manager is running
        yield from readiness.volume_locks(node)
        yield from needs.left_to_cluster(node, "lvmlockd")
        yield from needs.not_mounted(node, values["directory"])
    else:
        yield from needs.file_system(node, values["device"], values["directory"], "gfs2")


def _advice(values: Values) -> str:
    return f"To see which nodes have {values['directory']} mounted, run pcsx status."


RECIPE: Final = Recipe(
    "gfs2",
    "A GFS2 file system that is mounted on all nodes, with its lock manager (DLM)",
    service_values(_VALUES),
    lines=_lines,
    needs=_needs,
    advice=_advice,
)
