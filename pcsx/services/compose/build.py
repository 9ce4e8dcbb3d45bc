"""The keys that make an application a Compose stack."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from posixpath import normpath
from typing import Final, Self

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.elements import before_date, condition, location
from pcsx.apps.keys import ANY_TEXT, invalid_value, key
from pcsx.catalog.compose import COMPOSE_AGENT
from pcsx.cib.editable import Element
from pcsx.services.app.build_program import ServerAgent
from pcsx.services.compose.config import DOCKER, PODMAN, STACKS_DIRECTORY
from pcsx.services.virtual_ip.build import PlannedAddress
from pcsx.services.volume.build import DataSpec
from pcsx.services.volume.paths import split_directories

AGENT: Final = ":".join(COMPOSE_AGENT)
ALL: Final = "all"
_STACK_KEYS: Final = ("engine", "project", "profiles", "images", "engine_socket")
_OTHER_KEYS: Final = ("command", "unit", "schedule", "user", "directory", "stop_timeout")
_JOB_KEYS: Final = ("timezone", "drain_timeout", "with")
_START_S: Final = 300
_STOP_MARGIN_S: Final = 90
"""The time that a stop has beyond the containers' grace periods."""


@dataclass(frozen=True, kw_only=True)
class StackSpec(DataSpec):
    compose: tuple[str, ...] = key(
        "a Compose file and its overrides, instead of command; data=all mirrors its data",
        (),
        pattern=ANY_TEXT,
    )
    engine: str = key(
        "docker or podman, for compose; by default the one that is installed",
        "",
        choices=(DOCKER, PODMAN),
    )
    project: str = key("Compose's project name, if not its default", "")
    profiles: tuple[str, ...] = key("the Compose profiles to enable", ())
    images: tuple[str, ...] = key(
        "images that replace those in the Compose file, such as web=shop:2.0", (), pattern=ANY_TEXT
    )
    engine_socket: str = key(
        "allow, to accept a stack that can create containers through docker.sock",
        "",
        choices=("allow",),
    )

    volume_dir: str = ""
    """The directory with the named volumes, if they are mirrored."""
    volumes_source: str = ""
    """The node from which the first start takes them."""
    copy_s: int = 0
    """How long that may take."""
    grace_s: int = 0
    """How long the containers may take to stop."""
    first_node: str = ""
    first_until: str = ""
    """The node on which an adopted stack has been running, and until when it is preferred."""

    @property
    def stack_params(self) -> dict[str, str]:
        return {
            "file": ",".join(map(normpath, self.compose)),
            "engine": self.engine,
            "project": self.project,
            "profiles": ",".join(self.profiles),
            "env_file": self.env_file,
            "images": ",".join(self.images),
            "volume_dir": self.volume_dir,
            "source": self.volumes_source,
        }

    def check(self) -> None:
        super().check()
        values = self.to_values()
        if not self.compose:
            for name in filter(values.get, _STACK_KEYS):
                raise invalid_value(name, f"{name}= needs compose=")
            return

        for name in filter(values.get, (*_OTHER_KEYS, *_JOB_KEYS)):
            hint = "Set stop_grace_period in the Compose file." if name == "stop_timeout" else ""
            raise invalid_value(name, f"{name}= cannot be combined with compose=", hint)

    def recall(self, configured: ResourceIndex) -> Self:
        spec = super().recall(configured)
        if not self.compose:
            return spec

        params = configured.params(self.server_id)
        volume_dir = params.get("volume_dir", f"{STACKS_DIRECTORY}/{self.project}")
        if ALL in self.data:
            mirrored = split_directories(spec.present_volume.get("directories", volume_dir))
            listed = (path for path in spec.directories if path != ALL)
            spec = replace(spec, directories=tuple(dict.fromkeys((*mirrored, *listed))))
        if volume_dir in spec.directories:
            spec = replace(spec, volume_dir=volume_dir, volumes_source=params.get("source", ""))

        adoption = configured.find(f"{self.id}-adoption")
        parts = {part.tag: part for part in adoption.walk()} if adoption else {}
        if parts.keys() >= {"expression", "date_expression"}:
            node = parts["expression"].get("value")
            spec = replace(spec, first_node=node, first_until=parts["date_expression"].get("end"))
        return spec

    def udp_port_of(self, address: PlannedAddress) -> str:
        return "" if self.compose else super().udp_port_of(address)  # an engine rewrites replies

    def describe_server(self) -> ServerAgent:
        if not self.compose:
            return super().describe_server()

        start_s = _START_S + self.copy_s
        return ServerAgent(AGENT, self.stack_params, start_s, self.grace_s + _STOP_MARGIN_S)

    def build_adoption(self) -> Iterator[Element]:
        """Without this, the virtual IP might start elsewhere, and take the stack from its data."""
        if self.first_node:
            conditions = [condition("#uname", "eq", self.first_node), before_date(self.first_until)]
            yield location(f"{self.id}-adoption", self.id, 1, conditions)

    def read_values(self, configured: ResourceIndex) -> dict[str, str]:
        texts = super().read_values(configured)
        if configured.agent(self.server_id) != AGENT:
            return texts

        params = configured.params(self.server_id)
        entries = texts["data"].split(",")
        data = (ALL if path == params.get("volume_dir") else path for path in entries)
        return texts | {"compose": params.get("file", ""), "data": ",".join(data)}
