"""Read the state that the prompt displays: the name of the cluster or file, quorum, and nodes."""

from collections.abc import Mapping
from dataclasses import field
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.common.lean import dataclass
from pcsx.errors import PcsxError
from pcsx.shell.output.fail_counts import failures
lazy from pcsx.protocol import GetStatus
lazy from pcsx.shell.core.run import Run
lazy from pcsx.status.build import status_object

ANSWER_S: Final = 3.0
"""How long the prompt waits for the daemon to respond, in seconds."""


@dataclass(frozen=True, slots=True)
class PromptState:
    """The *name* of the cluster or file, the local *node*, and the state of all *nodes*."""

    name: str = ""
    node: str = ""
    severity: str = ""
    """Selects the prompt's colour: empty, `maintenance`, or `critical` (no quorum, or an error)."""
    why: str = ""
    nodes: Mapping[str, str] = field(default_factory=dict)

    @property
    def prompt(self) -> str:
        """Return the beginning of the prompt."""
        name = self.name or "no cluster"
        return f"{name}/{self.node}" if self.node else name

    @property
    def greeting(self) -> str:
        """Return the first line that the shell prints."""
        lead = f"{self.why} " if self.why else ""
        return (
            f"{lead}Press TAB to complete or ? for hints. Type help to list the commands, or quit "
            "to exit."
        )


def read_prompt_state(run: Run) -> tuple[PromptState, Cib | None]:
    """Return the state of the cluster or file, and its configuration if it can be read."""
    try:
        if run.file is not None:
            document = run.cib()
            severity = "maintenance" if _is_in_maintenance(document) else ""
            return PromptState(Path(run.file).name, severity=severity), document
        return _read_live_state(run)
    except PcsxError as error:
        name = Path(run.option("f")).name if run.option("f") else ""
        return PromptState(name, severity="critical", why=f"{error}."), None


def _read_live_state(run: Run) -> tuple[PromptState, Cib]:
    status = run.source.call(GetStatus(), ANSWER_S)
    cluster = status["cluster"]
    document = Cib.from_bytes(status["cib"].encode())
    severity = ""
    why = ""
    if not cluster["quorate"]:
        severity = "critical"
        why = f"No quorum: {cluster.get('quorum_reason') or 'nodes are missing'}."
    elif _is_in_maintenance(document):
        severity = "maintenance"
    nodes = {node["name"]: "online" if node["online"] else "offline" for node in status["nodes"]}
    return PromptState(cluster["name"], cluster.get("me", ""), severity, why, nodes), document


def new_failures(before: Cib, now: Cib) -> list[str]:
    """Return a line for each resource that has failed between *before* and *now*."""
    known = list(failures(before))
    failed = {
        failure["resource"].partition(":")[0] for failure in failures(now) if failure not in known
    }
    if not failed:
        return []

    operations = status_object(now, None, datetime.now(UTC))[0]["failures"]
    lines = []
    for failure in operations:
        if (id := failure["resource"]) in failed:
            reason = f": {failure['reason']}" if failure["reason"] else ""
            lines.append(
                f"{id}: {failure['task']} failed on {failure['node']}{reason} (why --failed {id})"
            )
    return lines


def _is_in_maintenance(document: Cib) -> bool:
    return cluster_options(document, datetime.now(UTC)).maintenance_mode
