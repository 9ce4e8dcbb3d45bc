"""Tell changes made by a person from automatic ones, by the client name stored in the log."""

from collections.abc import Mapping
from typing import Final

AGENT: Final = "agent-"
"""Prefix of the client name for a change made by a resource agent."""
CLUSTER: Final = "node-"
"""Prefix of the client name for a change that the cluster makes to track its nodes."""
HOLDER: Final = "-holder"
"""Suffix of the client name of a command whose unconfirmed changes last only while it runs."""
VERIFIED: Final = "-verified"
"""Part of the client name of a command that keeps its changes only if the services are healthy."""


def is_agent(env: Mapping[str, str]) -> bool:
    """Return whether a program with the environment *env* is an agent, or was started by one."""
    return bool(env.get("OCF_RESOURCE_INSTANCE") or env.get("PCSX_NODE"))


def is_person(client_id: str) -> bool:
    """Return whether the client *client_id* acted for a person."""
    return not client_id.startswith((AGENT, CLUSTER))


def is_holder(client_id: str) -> bool:
    """Return whether the unconfirmed changes of the client *client_id* are temporary."""
    return client_id.endswith(HOLDER)
