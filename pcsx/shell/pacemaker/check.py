"""`cluster check` for Pacemaker: what the loss of each node would do."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from pcsx.cib.of_pacemaker import require_status
from pcsx.common import problem_kinds as kinds
from pcsx.readiness.forecast import PlannedMove
from pcsx.readiness.model import NodeLoss
from pcsx.readiness.verdict import assess_readiness
from pcsx.shell.core.files import read_text
from pcsx.shell.core.run import Run
from pcsx.shell.foreign.corosync_nodes import read_corosync_conf
from pcsx.shell.output.status import signs, summary_line
from pcsx.shell.pacemaker.cluster import PacemakerCluster
from pcsx.text.listing import listed


def check_failovers(run: Run, cluster: PacemakerCluster) -> None:
    """Print the forecast. The exit status is 1 if a service is down, or would not recover."""
    require_status(cluster.cib)
    if path := run.option("corosync_conf"):
        read_corosync_conf(path)  # refuses any other file
        cluster = PacemakerCluster(cluster.evidence._replace(corosync_conf=read_text(path)))
    status, (readiness, facts, plans, stranded) = cluster.read_status()[0], cluster.forecast
    # What is down already is listed once, among the problems, and not again for each node.
    assert facts["forecast"] is not None
    losses = assess_readiness({**facts, "forecast": {**facts["forecast"], "stopped": {}}})["nodes"]
    lines, rows = [summary_line(status), ""], []
    for loss in losses:
        moves = plans.moves.get(loss["name"], [])
        if loss["name"] in stranded:
            moves, loss["down"] = [], stranded[loss["name"]]
            loss["why"] += f". This affects {listed(loss['down']) or 'no service at present'}"
        recovered = [move for move in moves if move.service not in loss["down"]]
        lines += _describe_loss(loss, recovered)
        rows.append({**loss, "moves": [move._asdict() for move in recovered]})
    if problems := [p for p in status["problems"] if p["kind"] != kinds.FAILOVER_AT_RISK.name]:
        lines.append("")
    for problem in problems:
        lines.append(f"{signs()[problem['severity']]} {problem['text']}")
        lines += [f"    {command}" for command in problem["next"].splitlines()]
    if readiness["unknown"]:
        lines += ["", "Not checked:", *(f"  {text}" for text in readiness["unknown"])]
    run.print("\n".join(lines))
    run.give({"losses": rows, "problems": status["problems"], "unknown": readiness["unknown"]})
    is_critical = any(problem["severity"] == "critical" for problem in problems)
    run.exit_status = int(is_critical or any(loss["survives"] is False for loss in losses))


def _describe_loss(loss: NodeLoss, moves: Sequence[PlannedMove]) -> Iterator[str]:
    opening, recovery = f"If {loss['name']} fails,", "; ".join(_describe_moves(moves))
    if loss["survives"]:
        yield f"  {opening} {recovery or 'no service has to move'}."
        return
    if loss["survives"] is None:
        yield f"{signs()['warning']} {opening} the failover might not succeed: {loss['why']}."
    else:
        yield f"{signs()['critical']} {opening} {loss['why']}."
    if loss["next"]:
        yield f"    {loss['next']}"
    if recovery:
        yield f"  {'Otherwise' if loss['survives'] is None else 'Meanwhile'}, {recovery}."


def _describe_moves(moves: Sequence[PlannedMove]) -> Iterator[str]:
    services: dict[tuple[str, bool], list[str]] = {}
    for move in moves:
        services.setdefault((move.node, move.is_promotion), []).append(move.service)
    for (node, is_promotion), names in services.items():
        if is_promotion:
            verb = "is promoted on" if len(names) == 1 else "are promoted on"
        else:
            verb = "moves to" if len(names) == 1 else "move to"
        yield f"{listed(names)} {verb} {node}"
