"""Resource and fence agents: their names, metadata, calls and results.

The names below are imported lazily from their modules, because a command needs only a few.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from pcsx.agents.find import InstalledAgents, ocf_root_of
    from pcsx.agents.invoke import (
        Call,
        Host,
        fence_invocation,
        invocation_of,
        metadata_invocation,
    )
    from pcsx.agents.metadata import (
        AdvisedAction,
        AgentDescription,
        Parameter,
        metadata_from_json,
        parse_metadata,
    )
    from pcsx.agents.names import STANDARDS, AgentName, parse_agent
    from pcsx.agents.outcome import last_words, outcome_of, plain
    from pcsx.agents.types import (
        Exit,
        Invocation,
        OperationStatus,
        Outcome,
        RecordedOperation,
        Secret,
        StartRecord,
        UnitTask,
    )

_NAMES_BY_MODULE: Final = {
    "find": "InstalledAgents ocf_root_of",
    "invoke": "Call Host fence_invocation invocation_of metadata_invocation",
    "metadata": "AdvisedAction AgentDescription Parameter metadata_from_json parse_metadata",
    "names": "STANDARDS AgentName parse_agent",
    "outcome": "last_words outcome_of plain",
    "types": (
        "Exit Invocation RecordedOperation Outcome Secret StartRecord OperationStatus UnitTask"
    ),
}


def __getattr__(name: str) -> Any:
    for module, names in _NAMES_BY_MODULE.items():
        if name in names.split():
            return getattr(import_module(f"pcsx.agents.{module}"), name)
    raise AttributeError(name)


__all__ = [
    "STANDARDS",
    "AdvisedAction",
    "AgentDescription",
    "AgentName",
    "Call",
    "Exit",
    "Host",
    "InstalledAgents",
    "Invocation",
    "OperationStatus",
    "Outcome",
    "Parameter",
    "RecordedOperation",
    "Secret",
    "StartRecord",
    "UnitTask",
    "fence_invocation",
    "invocation_of",
    "last_words",
    "metadata_from_json",
    "metadata_invocation",
    "ocf_root_of",
    "outcome_of",
    "parse_agent",
    "parse_metadata",
    "plain",
]
