"""The mount of a file system in any recipe, and the recipe `filesystem`."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from pcsx.apps.elements import monitor, primitive, timeouts
from pcsx.apps.keys import key
from pcsx.apps.spec import ServiceSpec
from pcsx.cib.editable import Element

AGENT: Final = "ocf:heartbeat:Filesystem"
TAGGED_DEVICE: Final = r"((?:PART)?(?:UUID|LABEL))=([\w.:@+-]+)"


def path_of_device(device: str) -> str:
    """Return *device* as a path, which is all that older versions of the agent take."""
    tag = re.fullmatch(TAGGED_DEVICE, device)
    return f"/dev/disk/by-{tag[1].lower()}/{tag[2]}" if tag else device


@dataclass(frozen=True, kw_only=True)
class MountSpec(ServiceSpec):
    """A service with a file system that one node mounts at a time."""

    device: str = key("the block device", pattern=TAGGED_DEVICE)
    directory: str = key("the mount point")
    fstype: str = key("the file system type", "xfs")

    @property
    def device_path(self) -> str:
        return path_of_device(self.device)

    def build_mount(self, id: str) -> Element:
        params = {"device": self.device_path, "directory": self.directory, "fstype": self.fstype}
        operations = [*timeouts(start=60, stop=60), monitor(20, timeout=40)]
        return primitive(id, AGENT, params, operations=operations)


class FileSystemSpec(MountSpec):
    """The mount alone, which therefore has the service's id."""

    recipe = "filesystem"

    @property
    def server_id(self) -> str:
        return self.id

    def build(self) -> Iterator[Element]:
        yield self.build_mount(self.id)
