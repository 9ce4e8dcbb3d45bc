"""Whether a person made a change. The name of the client, which the log stores, tells that."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

AGENT: Final = "agent-"
"""Start of the client's name in a change that an agent made."""
CLUSTER: Final = "node-"
"""Start of the client's name in a change by which the cluster follows its members."""


def is_agent(env: Mapping[str, str]) -> bool:
    """Return whether a program with the environment *env* is an agent, or was started by one."""
    return bool(env.get("OCF_RESOURCE_INSTANCE") or env.get("PCSX_NODE"))


def is_person(client_id: str) -> bool:
    """Return whether the client *client_id* acted for a person."""
    return not client_id.startswith((AGENT, CLUSTER))
