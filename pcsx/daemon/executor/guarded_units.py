"""Find the systemd units that would start a service which the cluster manages."""

import re
from collections.abc import Iterator
from enum import Enum, auto
from typing import Final, NamedTuple

from pcsx.catalog.model import parse_key
from pcsx.catalog.tables import AGENTS
from pcsx.cib.document import Cib, by_sections
from pcsx.cib.edit.read import agents_everywhere, every_parameter
from pcsx.common.unit_names import unit_of

_AGENTS: Final = {agent.key: agent for agent in AGENTS}
_UNIT_NAME: Final = re.compile(r"[\w:@\\-][\w:.@\\-]{0,200}", re.ASCII)


class UnitRole(Enum):
    """What a unit is to a resource."""

    OWN = auto()
    """The daemon starts it."""
    INDIRECT = auto()
    """The resource's agent or init script starts it."""
    RIVAL = auto()
    """It would start the same server as the agent, which does not use it."""


class ResourceUnit(NamedTuple):
    """A *unit* that starts the service of the primitive *resource*."""

    resource: str
    unit: str
    role: UnitRole
    keeps_data: bool = False
    """Whether it is known that a copy which the cluster has not started could damage the data."""


@by_sections("resources")
def list_units(cib: Cib) -> tuple[ResourceUnit, ...]:
    """Return the units of all primitives."""
    found = (unit for id, agent in agents_everywhere(cib) for unit in _find_units(cib, id, agent))

    # The name becomes part of a path, and users choose it.
    return tuple(each for each in found if _UNIT_NAME.fullmatch(each.unit))


def _find_units(cib: Cib, id: str, agent_name: str) -> Iterator[ResourceUnit]:
    key = parse_key(agent_name)
    standard, _, type_ = key

    if standard in ("systemd", "service"):
        yield ResourceUnit(id, unit_of(type_), UnitRole.OWN)
    elif standard == "lsb":
        yield ResourceUnit(id, unit_of(type_), UnitRole.INDIRECT)
    elif (agent := _AGENTS.get(key)) and agent.find_packaged_units:
        role = UnitRole.INDIRECT if agent.starts_packaged_units else UnitRole.RIVAL
        for name in agent.find_packaged_units(every_parameter(cib, id)):
            yield ResourceUnit(id, unit_of(name), role, agent.keeps_data)
