"""Warn of `requires=nothing` for a command or unit that is known to keep data on its node.

Storage and database agents are refused (`change/rules/duplicates.py`). These programs were accepted
by earlier releases, and some run without any data, so they only get a warning.
"""

import re
from collections.abc import Iterator
from posixpath import basename
from typing import Final

from pcsx.catalog.tables import COMMAND_AGENTS, STATEFUL_TYPES
from pcsx.cib.document import Cib
from pcsx.cib.edit.read import agent_of, every_parameter
lazy from pcsx.cib.resources.duplicable import duplicable_resources

_STATEFUL_PROGRAM: Final = (
    rf"({STATEFUL_TYPES}|mariadbd|postgres|valkey|mosquitto|gitea|forgejo|vaultwarden|grafana"
    r"|influxdb?|prometheus$|couchdb|elasticsearch|opensearch|jenkins|dovecot)([-@.].*)?"
)


def find_hazards(cib: Cib) -> Iterator[tuple[str, str]]:
    """Yield the id of each such resource, and the warning."""
    if cib.tree.find("configuration//nvpair[@name='requires']") is None:
        return

    for id in sorted(duplicable_resources(cib)):
        program = _program_of(cib, id)
        if re.fullmatch(_STATEFUL_PROGRAM, program) and not _is_data_dispensable(cib, id):
            text = (
                f"{id} runs {program}, which keeps data on its node. With requires=nothing, two "
                "copies accept writes during a network split, and those of one copy are then lost. "
                "Use fencing instead, or set pcsx-data=none if its data is dispensable"
            )
            yield id, text


def _program_of(cib: Cib, id: str) -> str:
    agent = agent_of(cib, id)
    if agent is None:
        return ""
    if agent not in COMMAND_AGENTS:
        return agent[2].removesuffix(".service")

    words = every_parameter(cib, id).get("command", "").split()
    return basename(words[0].strip("'\"")) if words else ""


def _is_data_dispensable(cib: Cib, id: str) -> bool:
    declaration = "meta_attributes/nvpair[@name='pcsx-data'][@value='none']"
    return bool(cib.tree.xpath(f"//primitive[@id=$id]/ancestor-or-self::*/{declaration}", id=id))
