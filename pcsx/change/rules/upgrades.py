"""Refuse the settings that a node with the previous release would mishandle."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from pcsx.catalog.tables import DATABASE_AGENTS, GUEST_AGENTS
from pcsx.change.facts import PendingChange
from pcsx.cib.edit import read
from pcsx.errors import Finding

_PROTECTIONS: Final = ("encryption", "persistence")
_LEVEL: Final = 8
"""The feature level of the first release whose agents have these parameters."""


def check_protections(change: PendingChange) -> Iterator[Finding]:
    """Refuse to encrypt replication during an upgrade.

    An older agent would keep using clear text, which the newer ones reject. It would also be
    restarted for a parameter that it does not know.
    """
    for primitive in change.new.tree.iterfind(
        "configuration/resources//primitive[@provider='pcsx']"
    ):
        id = primitive.get("id", "")
        agent = tuple(primitive.get(name, "") for name in ("class", "provider", "type"))
        if agent not in DATABASE_AGENTS | GUEST_AGENTS:
            continue

        after = read.every_parameter(change.new, id)
        if read.agent_of(change.base, id) is None:
            is_affected = agent in DATABASE_AGENTS and after.get("encryption") == "tls"
            hint = "Upgrade all nodes first, or specify encryption=none."
        else:
            before = read.every_parameter(change.base, id)
            is_affected = any(before.get(name) != after.get(name) for name in _PROTECTIONS)
            hint = "Upgrade all nodes first."

        if is_affected and (change.facts.feature_level() or _LEVEL) < _LEVEL:
            text = f"some nodes run a release that does not support these parameters of {id}"
            yield Finding.error("mixed-releases", id, text, hint=hint, force="mixed-releases")
