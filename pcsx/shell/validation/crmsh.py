"""The errors that crmsh accepts, so that its scripts keep working on a file and as `crm`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from pcsx.agents.names import parse_agent
from pcsx.cib.edit.read import agents_everywhere, kind_of

if TYPE_CHECKING:
    from pcsx.cib.document import Cib
    from pcsx.errors import Finding
    from pcsx.shell.agents.lookup import Agents

_ACCEPTED: Final = frozenset(
    (
        "against-group", "constraint-duplicate", "parameter-empty", "parameter-not-unique",
        "same-group",
    )
)  # fmt: skip


def is_accepted_by_crmsh(finding: Finding, old: Cib, new: Cib, agents: Agents) -> bool:
    """Return whether *finding* of the change from *old* to *new* is only a warning for crmsh."""
    if finding.code != "agent-unknown":
        return finding.code in _ACCEPTED
    from difflib import get_close_matches  # slow to load and rarely needed

    # The cluster would stop an existing resource, and could not start it with the new agent.
    if kind_of(old, finding.subject) is not None:
        return False
    # Other machines may have the agent, but one that resembles an installed agent is a typo.
    name = parse_agent(dict(agents_everywhere(new)).get(finding.subject, ""))
    return name is not None and not get_close_matches(
        name.type.lower(),
        [
            other.type.lower()
            for other in agents.names()
            if (other.standard, other.provider) == (name.standard, name.provider)
        ],
        cutoff=0.8,
    )
