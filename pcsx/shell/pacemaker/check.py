"""`cluster check` for Pacemaker: what the loss of each node would do."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.of_pacemaker import describe_fencing_doubt, has_status, require_status
from pcsx.common import problem_kinds as kinds
from pcsx.readiness.forecast import NEEDS_FAILOVER, PlannedMove
from pcsx.readiness.model import LossForecast, NodeLoss, Readiness
from pcsx.readiness.verdict import assess_readiness
from pcsx.shell.base.files import read_text
from pcsx.shell.core.run import Run
from pcsx.shell.foreign.corosync_nodes import read_corosync_conf
from pcsx.shell.output.status import signs, summary_line
from pcsx.shell.pacemaker.cluster import PacemakerCluster, find_pacemaker
from pcsx.text.listing import listed


def check_failovers(run: Run, cluster: PacemakerCluster) -> None:
    """Print the forecast. Exit with 1 if there is none, or a service is or would stay down."""
    require_status(cluster.cib)
    if path := run.option("corosync_conf"):
        read_corosync_conf(path)  # refuses any other file
        cluster = PacemakerCluster(cluster.evidence._replace(corosync_conf=read_text(path)))
    status = cluster.read_status()[0]
    readiness, facts, plans, stranded, *_ = cluster.forecast
    # What is down already is listed once, among the problems, and not again for each node.
    assert facts["forecast"] is not None
    losses = assess_readiness({**facts, "forecast": {**facts["forecast"], "stopped": {}}})["nodes"]
    if is_unknown := "doubt" in status["cluster"]["fencing"]:
        losses = readiness["nodes"]
        stranded = {}
    rows = []
    for loss in losses:
        moves = [] if is_unknown else plans.moves.get(loss["name"], [])
        if loss["name"] in stranded:
            moves = []
            loss["down"] = stranded[loss["name"]]
            loss["why"] += f". This affects {listed(loss['down'])}" if loss["down"] else ""
        rows.append((loss, [move for move in moves if move.service not in loss["down"]]))
    lines = [summary_line(status), ""]
    for problem in status["problems"]:
        if problem["kind"] == kinds.ACTIONS_PENDING.name:
            lines += [f"{signs()['warning']} {problem['text']} After that:", ""]
    lines += ["  No failover can be predicted."] if is_unknown else _describe_losses(rows)
    are_all_usable = all(node.available for node in plans.work.nodes)
    pinned = _pinned_services(readiness, plans.forecast) if are_all_usable else []
    if pinned := [id for id in pinned if id not in status.get("held_by_moves", ())]:
        command = f"pcsx resource meta {pinned[0]} {NEEDS_FAILOVER}=false"
        lines += [f"  If {pinned[0]} needs no failover, run: {command}"]
    shown = (kinds.FAILOVER_AT_RISK.name, kinds.ACTIONS_PENDING.name)
    if problems := [problem for problem in status["problems"] if problem["kind"] not in shown]:
        lines.append("")
    for problem in problems:
        lines.append(f"{signs()[problem['severity']]} {problem['text']}")
        lines += [f"    {command}" for command in problem["next"].splitlines()]
    if readiness["unknown"]:
        lines += ["", "Not checked:", *(f"  {text}" for text in readiness["unknown"])]
    run.print("\n".join(lines))
    data = [{**loss, "moves": [move._asdict() for move in moves]} for loss, moves in rows]
    run.give({"losses": data, "problems": status["problems"], "unknown": readiness["unknown"]})
    is_critical = any(problem["severity"] == "critical" for problem in problems)
    would_fail = any(loss["survives"] is False for loss in losses)
    run.set_exit_status(int(is_critical or is_unknown or would_fail))


def warn_of_new_risks(run: Run, before: Cib) -> None:
    """Warn of each failover that worked with *before*, but would not after the dry run's change."""
    if (cluster := find_pacemaker(run)) is None or not has_status(before):
        return
    if doubt := describe_fencing_doubt(cluster.cib):
        run.warn(f"Pacemaker might act differently, because {doubt}", code="reserve")
    old, new = (PacemakerCluster(cluster.evidence._replace(cib=cib)) for cib in (before, run.cib()))
    for loss in new.forecast.readiness["nodes"]:
        is_at_risk = loss["survives"] is False and not new.forecast.plans.forecast["stopped"]
        if is_at_risk and any(
            n["survives"] for n in old.forecast.readiness["nodes"] if n["name"] == loss["name"]
        ):
            text = f"if {loss['name']} fails after this change, {loss['why']}"
            run.warn(text, code="reserve", subject=loss["name"])


def _pinned_services(readiness: Readiness, forecast: LossForecast) -> list[str]:
    """Return the services that would stay down, and that no other node is set up to run."""
    down = {entry["service"] for entries in forecast["down"].values() for entry in entries}
    alone = (row["service"] for row in readiness["services"] if not row["standbys"])
    return [service for service in alone if service in down]


def _describe_losses(rows: Sequence[tuple[NodeLoss, list[PlannedMove]]]) -> Iterator[str]:
    """Describe each loss. Those that fail in the same way share their lines."""
    alike: dict[object, list[tuple[NodeLoss, list[PlannedMove]]]] = {}
    for loss, moves in rows:
        alike.setdefault((loss["why"] or loss["name"], *moves), []).append((loss, moves))
    for group in alike.values():
        names = listed([loss["name"] for loss, _ in group], "or")
        first, moves = group[0]
        yield from _describe_loss({**first, "name": names}, moves)


def _describe_loss(loss: NodeLoss, moves: Sequence[PlannedMove]) -> Iterator[str]:
    opening = f"If {loss['name']} fails,"
    recovery = "; ".join(_describe_moves(moves))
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
        yield f"  {'At best' if loss['survives'] is None else 'Meanwhile'}, {recovery}."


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
