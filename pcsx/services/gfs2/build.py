"""The resources of the recipe `gfs2`: a file system on all nodes, with the lock manager (DLM)."""

from collections.abc import Iterator
from dataclasses import dataclass

from pcsx.apps.elements import clone, colocation, group, monitor, order, primitive, timeouts
from pcsx.apps.keys import invalid_value, key
from pcsx.apps.spec import ServiceSpec
from pcsx.cib.editable import Element
from pcsx.services.filesystem.build import AGENT, TAGGED_DEVICE, path_of_device


@dataclass(frozen=True, kw_only=True)
class Gfs2Spec(ServiceSpec):
    recipe = "gfs2"

    directory: str = key("the mount point")
    device: str = key("the shared disk, such as /dev/sdb", "", pattern=TAGGED_DEVICE)
    vg: str = key("a shared volume group to use instead of a disk", "")
    lv: str = key("the logical volume in that volume group", "")

    @property
    def server_id(self) -> str:
        return f"{self.id}-fs"

    @property
    def device_path(self) -> str:
        return path_of_device(self.device) or f"/dev/{self.vg}/{self.lv}"

    def check(self) -> None:
        super().check()
        if bool(self.device) == bool(self.vg and self.lv):
            text = "the gfs2 recipe requires either device=, or both vg= and lv="
            raise invalid_value("device", text)

    def build(self) -> Iterator[Element]:
        id = self.id
        locks = f"{id}-locks"
        meta = {"interleave": "true"}
        yield clone(locks, group(f"{id}-locking", self._build_lock_managers()), meta)
        yield clone(id, group(f"{id}-mount", self._build_mount()), meta)
        yield order(f"{id}-after-locks", locks, id)
        yield colocation(f"{id}-with-locks", id, locks)

    def _build_lock_managers(self) -> Iterator[Element]:
        operations = [*timeouts(start=90, stop=100), monitor(30, timeout=60, on_fail="fence")]
        yield primitive(f"{self.id}-dlm", "ocf:pacemaker:controld", operations=operations)

        if self.vg:
            operations = [*timeouts(start=90, stop=90), monitor(30, timeout=90, on_fail="fence")]
            yield primitive(f"{self.id}-lvmlockd", "ocf:heartbeat:lvmlockd", operations=operations)

    def _build_mount(self) -> Iterator[Element]:
        if self.vg:
            yield primitive(
                f"{self.id}-lv",
                "ocf:heartbeat:LVM-activate",
                {
                    "vgname": self.vg,
                    "lvname": self.lv,
                    "vg_access_mode": "lvmlockd",
                    "activation_mode": "shared",
                },
                operations=[*timeouts(start=90, stop=90), monitor(30, timeout=90)],
            )

        # The monitor's timeout is long, because it may block until another node is fenced.
        params = {"device": self.device_path, "directory": self.directory}
        yield primitive(
            self.server_id,
            AGENT,
            params | {"fstype": "gfs2", "options": "noatime"},
            operations=[*timeouts(start=60, stop=60), monitor(10, timeout=120, on_fail="fence")],
        )
