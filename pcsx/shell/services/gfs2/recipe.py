"""The recipe `gfs2`: a cluster file system on all nodes, with the lock manager (DLM)."""

from collections.abc import Iterator
from typing import Final

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.gfs2 import readiness
from pcsx.services.gfs2.build import Gfs2Spec
from pcsx.shell.services.recipes.recipe import Recipe, Site


class _Gfs2Recipe(Recipe[Gfs2Spec]):
    def needs(self, spec: Gfs2Spec, node: MachineFacts, site: Site) -> Iterator[Unmet]:
        yield from readiness.lock_manager(node)
        yield from needs.program(node, "mkfs.gfs2", needs.install(node, "gfs2-utils"))
        yield from needs.left_to_cluster(node, "dlm", "corosync")

        if spec.vg:
            yield from readiness.volume_locks(node)
            yield from needs.left_to_cluster(node, "lvmlockd")
            # The volume can only be created while the lock manager is running.
            yield from needs.not_mounted(node, spec.directory)
        else:
            yield from needs.file_system(node, spec.device_path, spec.directory, "gfs2")

    def advise(self, spec: Gfs2Spec) -> Iterator[str]:
        yield f"To see which nodes have {spec.directory} mounted, run pcsx status."


RECIPE: Final = _Gfs2Recipe(
    Gfs2Spec,
    "A GFS2 file system that is mounted on all nodes, with its lock manager (DLM)",
    properties={"no-quorum-policy": "freeze"},
)
