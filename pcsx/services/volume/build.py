"""The key `data` of an application: a volume with the directories that follow it."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Final, Self

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.elements import clone, colocation, monitor, order, primitive, timeouts
from pcsx.apps.keys import invalid_value, key
from pcsx.catalog.volume import AGENT
from pcsx.cib.editable import Element
from pcsx.cib.resources.required_data import DISPENSABLE
from pcsx.errors import Finding, Refused
from pcsx.services.app.build_program import ProgramSpec
from pcsx.services.volume.paths import split_directories
from pcsx.services.volume.readiness import GROUPS, USERS
from pcsx.services.volume.settings import parse_size

PROMOTE_S: Final = 300
_PARAMETERS: Final = (
    "name",
    "directories",
    "source",
    "size",
    "device",
    "minor",
    "port",
    "owner",
    "encryption",
    "snapshots",
)


@dataclass(frozen=True, kw_only=True)
class DataSpec(ProgramSpec):
    irreversible_keys = ("size",)  # a volume cannot shrink

    data: tuple[str, ...] = key(
        "the directories that follow the program, separated by commas; none if it needs no others",
        (),
    )
    size: str = key("the size of their volume, such as 10G; by default at least twice the data", "")
    device: str = key("an empty block device on each node, instead of a file of that size", "")
    source: str = key("the node whose data to use, if several have some", "")
    encryption: str = key("none, to mirror the data in clear text", "", choices=("none",))

    directories: tuple[str, ...] = ()
    """Those on the volume. Without any, there is no volume."""
    volume_id: str = ""
    clone_id: str = ""
    present_volume: Mapping[str, str] = field(default_factory=dict)
    """The parameters that the volume has so far."""
    planned_volume: Mapping[str, str] = field(default_factory=dict)
    """Those that a survey of the nodes has chosen."""
    needs_remount: bool = False
    """Whether it must restart once, to be mounted so that it can have snapshots."""
    owners: Mapping[str, str] = field(default_factory=dict)
    """The meta attributes with the numbers of the data's users and groups."""
    promote_s: int = PROMOTE_S

    @property
    def lasting_ids(self) -> tuple[str, ...]:
        return (self.volume_id, self.clone_id, f"{self.clone_id}-nodes")

    @property
    def listed_directories(self) -> list[str]:
        """The entries of `data`, except `none`."""
        return [path for path in split_directories(",".join(self.data)) if path != DISPENSABLE]

    def check(self) -> None:
        super().check()
        for name in ("size", "device", "source", "encryption"):
            if getattr(self, name) and not self.listed_directories:
                raise invalid_value(name, f"{name}= needs data=DIRECTORY")

        if self.listed_directories and self.requires:
            text = "requires=nothing lets the service run twice, which would split its data"
            hint = "A volume needs fencing. Remove requires=."
            raise Refused([Finding.error("duplicate-harmful", self.id, text, hint=hint)])

        if self.device and not self.device.startswith("/dev/"):
            raise invalid_value("device", "device must be a path below /dev")
        if self.device and self.size:
            raise invalid_value("size", "with device=, the device decides the size")
        try:
            parse_size(self.size or "1G")
        except ValueError as error:
            raise invalid_value("size", str(error)) from None

    def recall(self, configured: ResourceIndex) -> Self:
        volume_id = f"{self.id}-volume"

        # The constraint leads to the volume even if that has been renamed.
        if tie := configured.find(f"{self.id}-with-data"):
            for id in configured.members(tie.get("with-rsc")):
                if configured.agent(id) == AGENT.name:
                    volume_id = id

        exists = configured.agent(volume_id) == AGENT.name
        meta = configured.meta(volume_id)
        return replace(
            super().recall(configured),
            directories=tuple(self.listed_directories),
            volume_id=volume_id,
            clone_id=(exists and configured.container(volume_id)) or f"{self.id}-data",
            present_volume=configured.params(volume_id) if exists else {},
            owners={kind.attribute: meta.get(kind.attribute, "") for kind in (USERS, GROUPS)},
        )

    def request_volume(self) -> dict[str, str]:
        """Return the volume's present parameters, with what the keys change."""
        params = dict(self.present_volume)
        params["encryption"] = self.encryption
        params["device"] = self.device or params.get("device", "")

        # Any new spelling of the same value would restart the service.
        if not _is_same_set(self.directories, params.get("directories", "")):
            params["directories"] = ",".join(self.directories)
        if self.size and not _is_same_size(self.size, params.get("size", "")):
            params["size"] = self.size
        if self.needs_remount:
            params["snapshots"] = "true"
        return params

    @property
    def volume_params(self) -> Mapping[str, str]:
        return self.planned_volume or self.request_volume()

    def build_volume(self) -> Iterator[Element]:
        if not self.directories:
            return

        params = self.volume_params
        volume = primitive(
            self.volume_id,
            AGENT.name,
            {name: params.get(name, "") for name in _PARAMETERS},
            meta=self.owners,
            operations=[
                *timeouts(start=120, stop=60, promote=self.promote_s, demote=60),
                monitor(5, timeout=60, role="Promoted"),
                monitor(6, timeout=60),
            ],
        )
        meta = {"promotable": "true", "promoted-max": "1", "interleave": "true"}
        yield clone(self.clone_id, volume, {**meta, "clone-max": len(self.nodes)})

        id = self.id
        promotion = f"{self.clone_id}:promote"
        yield colocation(f"{id}-with-data", id, self.clone_id, role="Promoted")
        yield order(f"{id}-after-data", promotion, f"{id}:start")

        # A running service stops before its data is moved in.
        stop = f"{id}:stop"
        yield order(
            f"{id}-stops-before-data", stop, promotion, is_optional=True, is_symmetrical=False
        )

    def read_values(self, configured: ResourceIndex) -> dict[str, str]:
        is_tied = configured.has(f"{self.id}-with-data")
        params = configured.params(self.volume_id) if is_tied else {}
        texts = {name: params.get(name, "") for name in ("size", "device", "encryption")}
        texts["source"] = ""  # once the data is on the volume, it has no meaning
        return super().read_values(configured) | texts | {"data": params.get("directories", "")}


def _is_same_set(directories: Sequence[str], text: str) -> bool:
    return {*directories} == {*split_directories(text)}


def _is_same_size(size: str, other: str) -> bool:
    with suppress(ValueError):
        return parse_size(size) == parse_size(other)
    return False
