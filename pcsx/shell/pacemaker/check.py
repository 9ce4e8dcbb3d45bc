"""`cluster check` for Pacemaker: what the loss of each node would do."""

from collections.abc import Iterator, Sequence

from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.of_pacemaker import (
    NO_STATUS,
    NO_STATUS_HINT,
    describe_fencing_doubt,
    has_status,
)
from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.readiness_model import LossForecast, NodeLoss, Readiness
from pcsx.common.status_model import Status
from pcsx.readiness.pacemaker.facts import PacemakerForecast
from pcsx.readiness.pacemaker.losses import PlannedMove
from pcsx.readiness.parts import NEEDS_FAILOVER
from pcsx.readiness.verdict import assess_readiness
from pcsx.shell.base.files import read_text
from pcsx.shell.core.run import Run
from pcsx.shell.foreign.corosync_nodes import read_corosync_conf
from pcsx.shell.output.status import signs, summary_line
from pcsx.shell.pacemaker.cluster import PacemakerCluster
from pcsx.shell.pacemaker.detection import find_pacemaker
from pcsx.text.listing import listed

type _Row = tuple[NodeLoss, list[PlannedMove]]
"""The loss of a node, and the moves that follow it."""


def check_failovers(run: Run, cluster: PacemakerCluster) -> None:
    """Print the forecast. Exit with 1 if there is none, or a service is or would stay down."""
    if path := run.option("corosync_conf"):
        read_corosync_conf(path)  # refuses any other file
        cluster = cluster.with_evidence(cluster.evidence._replace(corosync_conf=read_text(path)))

    assumptions: list[str] = []
    if not has_status(cluster.cib):
        cluster, assumptions = cluster.with_assumed_status()
    status = cluster.read_status()[0]
    forecast = cluster.forecast
    rows = _list_rows(forecast)
    problems = status["problems"]
    unchecked = [*assumptions, *forecast.readiness["unknown"]]

    if assumptions:
        # The summary would describe the simulated state as if it were real.
        text = f"T{NO_STATUS[1:]}."
        lines = [f"{text} This advice is for a healthy cluster.", NO_STATUS_HINT, ""]
        problems = [new_problem(kinds.NO_STATUS, text), *problems]
    else:
        lines = [summary_line(status), ""]
    lines += _describe_forecast(status, forecast, rows)
    lines += _describe_problems(status["problems"])
    lines += ["", "Not checked:", *(f"  {text}" for text in unchecked)]
    run.print("\n".join(lines))

    data = [{**loss, "moves": [move._asdict() for move in moves]} for loss, moves in rows]
    run.give({"losses": data, "problems": problems, "unknown": unchecked})

    is_unknown = bool(assumptions or forecast.doubt)
    would_fail = any(loss["survives"] is False for loss, _ in rows)
    has_casualties = any(forecast.plans.casualties.values())
    has_grave_problem = any(map(_is_grave, problems))
    run.set_exit_status(int(is_unknown or would_fail or has_casualties or has_grave_problem))


def _is_grave(problem: Problem) -> bool:
    return problem["severity"] == "critical" or problem["kind"] == kinds.FENCING_FAILED.name


def _list_rows(forecast: PacemakerForecast) -> list[_Row]:
    if forecast.doubt:
        return [(loss, []) for loss in forecast.readiness["nodes"]]

    # What is down already is listed once, among the problems, and not again for each node.
    facts = forecast.facts
    assert facts["forecast"] is not None
    losses = assess_readiness({**facts, "forecast": {**facts["forecast"], "stopped": {}}})["nodes"]

    rows: list[_Row] = []
    for loss in losses:
        moves = forecast.plans.moves.get(loss["name"], [])
        if loss["name"] in forecast.stranded:
            moves = []
            loss["down"] = forecast.stranded[loss["name"]]
            loss["why"] += f". This affects {listed(loss['down'])}" if loss["down"] else ""
        rows.append((loss, [move for move in moves if move.service not in loss["down"]]))
    return rows


def _describe_forecast(status: Status, forecast: PacemakerForecast, rows: list[_Row]) -> list[str]:
    if forecast.doubt or not rows:
        return ["  No failover can be predicted."]

    lines = []
    for problem in status["problems"]:
        if problem["kind"] == kinds.ACTIONS_PENDING.name:
            lines += [f"{signs()['warning']} {problem['text']} After that:", ""]
    lines += _describe_losses(rows)

    plans = forecast.plans
    if all(node.available for node in plans.work.nodes):
        pinned = _pinned_services(forecast.readiness, plans.forecast)
        if pinned := [id for id in pinned if id not in status.get("held_by_moves", ())]:
            command = f"pcsx resource meta {pinned[0]} {NEEDS_FAILOVER}=false"
            lines.append(f"  If {pinned[0]} needs no failover, run: {command}")

    if forecast.has_fatal_tie:
        lines.append("  If the network splits into two halves, neither has quorum.")
    return lines


def _describe_problems(problems: Sequence[Problem]) -> list[str]:
    """Describe the *problems* that the forecast has not described already."""
    lines = []
    for problem in problems:
        if problem["kind"] not in (kinds.FAILOVER_AT_RISK.name, kinds.ACTIONS_PENDING.name):
            lines.append(f"{signs()[problem['severity']]} {problem['text']}")
            lines += [f"    {command}" for command in problem["next"].splitlines()]
    return ["", *lines] if lines else []


def warn_of_new_risks(run: Run, before: Cib) -> None:
    """Warn of each failover that worked with *before*, but would not after the dry run's change."""
    if (cluster := find_pacemaker(run)) is None or not has_status(before):
        return
    if doubt := describe_fencing_doubt(cluster.cib):
        run.warn(f"Pacemaker might act differently, because {doubt}", code="reserve")

    old = cluster.with_evidence(cluster.evidence._replace(cib=before))
    new = cluster.with_evidence(cluster.evidence._replace(cib=run.cib()))
    for loss in new.forecast.readiness["nodes"]:
        is_at_risk = loss["survives"] is False and not new.forecast.plans.forecast["stopped"]
        if is_at_risk and _survives_loss(old, loss["name"]):
            text = f"if {loss['name']} fails after this change, {loss['why']}"
            run.warn(text, code="reserve", subject=loss["name"])


def _survives_loss(cluster: PacemakerCluster, node: str) -> bool:
    losses = cluster.forecast.readiness["nodes"]
    return any(loss["survives"] for loss in losses if loss["name"] == node)


def _pinned_services(readiness: Readiness, forecast: LossForecast) -> list[str]:
    """Return the services that would stay down, and that no other node is set up to run."""
    down = {entry["service"] for entries in forecast["down"].values() for entry in entries}
    alone = (row["service"] for row in readiness["services"] if not row["standbys"])
    return [service for service in alone if service in down]


def _describe_losses(rows: Sequence[_Row]) -> Iterator[str]:
    """Describe each loss. Those that fail in the same way share their lines."""
    alike: dict[object, list[_Row]] = {}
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
