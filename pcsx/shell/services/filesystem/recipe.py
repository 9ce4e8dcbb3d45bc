"""The recipe `filesystem`: a file system that one node mounts at a time."""

from collections.abc import Iterable, Iterator
from typing import Final

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.filesystem.build import FileSystemSpec
from pcsx.shell.services.recipes.recipe import Recipe, Site


class _FileSystemRecipe(Recipe[FileSystemSpec]):
    def needs(self, spec: FileSystemSpec, node: MachineFacts, site: Site) -> Iterable[Unmet]:
        return needs.file_system(node, spec.device_path, spec.directory, spec.fstype)

    def advise(self, spec: FileSystemSpec) -> Iterator[str]:
        yield (
            f"To see which node has {spec.directory} mounted, run pcsx status. To run a service "
            f"on that node: pcsx resource group add GROUP {spec.id} SERVICE"
        )


RECIPE: Final = _FileSystemRecipe(
    FileSystemSpec, "A file system that is mounted on one node at a time", is_experimental=True
)
