"""Manage the SBD readers of several nodes, through the agent `ocf:pcsx:sbd`.

A reader is the service that watches the shared disks for a fencing message to its node.
"""

from collections.abc import Collection, Mapping
from typing import Final

from pcsx.cib.validation.unsupported_agents import reader_reports
from pcsx.client import Client
from pcsx.errors import Failed, PcsxError
from pcsx.protocol import RunAgent
from pcsx.system.polling import poll
lazy from pcsx.shell.core.run import Run

_AGENT: Final = "ocf:pcsx:sbd"
_TASK_TIMEOUT_S: Final = 180
_REPORT_TIMEOUT_S: Final = 60


def on_nodes(task: str, variables: Mapping[str, Mapping[str, str]]) -> dict[str, str]:
    """Run *task* in parallel on the nodes in *variables*; return the outputs, or raise `Failed`.

    *variables* has the agent's parameters for each node.
    """
    requests = [
        RunAgent(
            agent=_AGENT,
            task=task,
            resource="sbd",
            params=tuple(node_variables.items()),
            meta=(),
            timeout_ms=_TASK_TIMEOUT_S * 1000,
            node=node,
        )
        for node, node_variables in variables.items()
    ]

    outputs = {}
    errors = []
    with Client(timeout_s=_TASK_TIMEOUT_S + 10) as client:
        for request, response in client.calls(requests):
            assert isinstance(request, RunAgent)
            if isinstance(response, PcsxError):
                errors.append(f"{request.node}: {response}")
            elif response["rc"] or response["status"]:
                errors.append(f"{request.node}: {response['reason'] or response['stderr']}")
            else:
                outputs[request.node] = response["stdout"]

    if errors:
        raise Failed(
            "; ".join(sorted(errors)), "To check the readers, run: pcsx stonith sbd status"
        )
    return outputs


def await_readers(run: Run, nodes: Collection[str]) -> None:
    """Wait until the reader on each of *nodes* has reported to the cluster."""
    for _ in poll(_REPORT_TIMEOUT_S, 0.5):
        run.reread()
        reports = reader_reports(run.cib())
        missing = ", ".join(node for node in nodes if not reports.get(node))
        if not missing:
            return

    raise Failed(
        f"the SBD reader on {missing} has not reported to the cluster",
        "On those nodes, run: journalctl -u pcsx-sbd",
    )
