"""Names of agents and their three parts: `ocf:heartbeat:IPaddr2`, `systemd:nginx`.

This module only parses names; `find.py` knows which agents are installed.
"""

import re
from typing import Final

from pcsx.common.fence_kinds import PLUGIN_PREFIX
from pcsx.common.lean import dataclass

STANDARDS: Final = ("lsb", "ocf", "service", "stonith", "systemd")
"""The supported standards, sorted."""

_PART: Final = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.+@\\-]*")
_UNIT: Final = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.+@:\\-]*")


@dataclass(frozen=True, slots=True, order=True)
class AgentName:
    """The name of an agent; *provider* is empty if the standard has none."""

    standard: str
    provider: str
    type: str

    def __str__(self) -> str:
        return ":".join(part for part in (self.standard, self.provider, self.type) if part)

    @property
    def key(self) -> tuple[str, str, str]:
        """Return the name as a tuple, as actions and records have it."""
        return (self.standard, self.provider, self.type)


def parse_agent(text: str) -> AgentName | None:
    """Return the agent whose full name is *text*, or None if it is not a valid name.

    `ocf` needs a provider; the other standards have none. The name of a `systemd` unit may contain
    colons, and its `.service` may be omitted. For a bare type, use `InstalledAgents.alternatives`.
    """
    standard, colon, rest = text.strip().partition(":")
    if not colon or standard not in STANDARDS:
        return None
    if standard == "ocf":
        provider, colon, type_ = rest.removeprefix(":").partition(":")
        if colon and _PART.fullmatch(provider) and _PART.fullmatch(type_):
            return AgentName("ocf", provider, type_)
        return None
    if standard == "stonith" and _PART.fullmatch(rest.removeprefix(PLUGIN_PREFIX)):
        return AgentName(standard, "", rest)
    shape = _UNIT if standard in ("systemd", "service") else _PART
    return AgentName(standard, "", rest) if shape.fullmatch(rest) else None
