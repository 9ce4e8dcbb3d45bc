"""`pcsx drill`: test on the live cluster that each service survives a move or a fenced node."""

import sys
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial

from pcsx.change.intent import Intent
from pcsx.errors import Failed, PcsxError, Severity, unknown
from pcsx.shell.base.asking import yes
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import Command
lazy from pcsx.cib.edit import tree
lazy from pcsx.cib.edit.procedures import with_failed_drill, with_last_drill, with_move_results
lazy from pcsx.common.problem_kinds import LOCAL_DATA
lazy from pcsx.shell.change.temporary import interruptible
lazy from pcsx.shell.nodes.readiness import check_start_readiness
lazy from pcsx.shell.procedures.drill import Drill, DrillRow
lazy from pcsx.shell.procedures.drill_plan import FENCE, DrillPlan, plan_drill
lazy from pcsx.shell.procedures.session import ProcedureSession, timestamp
lazy from pcsx.text.listing import listed


def drill(run: Run, words: list[str]) -> None:
    """Test failover: move each service to each eligible node and back, and report the downtime.

    Each move interrupts the service, so the drill first shows its plan and asks for confirmation.
    The drill continues only while the cluster is ready for a failover. If a step fails, the drill
    moves the service back and stops. pcsx status shows when a drill last passed.

    With --fence, the drill also reboots each of the other nodes through its fence device. A drill
    cannot fence the node that it is running on. To test that node, run the drill on another node
    with --fence --node=NODE.

    --wait=N sets the time limit for a move, or for a fenced node to rejoin, to N seconds (default:
    300).

    \b
    Example: see the plan
        pcsx drill --dry-run
    Example: run unattended, from a timer or in CI
        pcsx drill website --yes --json
    """
    if run.option("node") and (words or not run.flag("fence")):
        raise wrong_words("--node requires --fence, and cannot be combined with a service name")

    session = ProcedureSession(run)
    work = Drill(session)
    result: dict[str, object] = {"passed": False, "plan": [], "left_out": [], "steps": work.rows}
    run.give(result)
    if run.flag("dry-run"):
        work.require_failover_ready()
        plan = _plan(session, words)
        _show_plan(run, plan, result)
        _warn_of_local_data(session, plan, result)
        run.mark_changed()
        return

    try:
        with interruptible(), work.exclusive():
            for finding in check_start_readiness():
                if finding.severity is Severity.ERROR:
                    raise Failed(finding.text, "pcsx cluster check")
            work.require_failover_ready()
            plan = _plan(session, words)
            _show_plan(run, plan, result)
            has_local_data = _warn_of_local_data(session, plan, result)
            work.require_reached(plan)
            _confirm(run)
            work.carry_out(plan)

            at = timestamp()
            scope = _scope(plan)
            session.commit(
                lambda cib: with_move_results(with_last_drill(cib, at, scope), work.results)
            )
    except KeyboardInterrupt:
        raise Failed(
            "the drill was interrupted, and its constraints have been removed",
            "The services were not moved back. To see where they are running, run: pcsx status",
        ) from None
    except PcsxError as error:
        if not work.rows:
            raise
        record = partial(with_failed_drill, at=timestamp(), reason=str(error))
        with suppress(PcsxError):  # status and alerts report it from this record
            session.commit(lambda cib: with_move_results(record(cib), work.results))
        raise Failed(f"the drill failed: {error}", error.hint) from None
    finally:
        _show_outages(run, work.rows)

    result |= {"passed": True, "at": at, "scope": scope}
    run.print(f"The drill passed (tested {scope}).")
    if has_local_data:
        run.print("Local data did not follow, so failover stays unverified. Run: pcsx status")


def _plan(session: ProcedureSession, named: Sequence[str]) -> DrillPlan:
    run = session.run
    me = session.me
    fenced = _nodes_to_fence(session) if run.flag("fence") else []
    wall = datetime.now(UTC)
    plan = plan_drill(session.cib(), wall, named=named, fenced=fenced, moves=not run.option("node"))
    if fenced and not run.option("node"):
        own_node_note = (
            f"{me} cannot be fenced, because it is running this drill. To test it, run this "
            f"command on {fenced[0]}: pcsx drill --fence --node={me}"
        )
        plan = plan._replace(left_out=[*plan.left_out, own_node_note])
    if not plan.steps:
        reasons = "; ".join(plan.left_out) or (
            "there is no service that is running on exactly one node"
        )
        raise Failed(f"the drill has nothing to test: {reasons}")
    return plan


def _nodes_to_fence(session: ProcedureSession) -> list[str]:
    status = session.status()
    chosen = session.run.option("node")
    online = [
        node["name"] for node in status["nodes"] if node["online"] and node["type"] != "guest"
    ]
    if not status["cluster"]["fencing"]["required"]:
        raise Failed("fencing is disabled", "pcsx property set stonith-enabled=true")
    if chosen == session.me:
        raise Failed(f"{chosen} cannot fence itself in a drill", "Run this on another node.")
    if chosen and chosen not in online:
        raise Failed(*unknown("online node", chosen, online))
    return [chosen] if chosen else [name for name in online if name != session.me]


def _show_plan(run: Run, plan: DrillPlan, result: dict[str, object]) -> None:
    result |= {"plan": [step._asdict() for step in plan.steps], "left_out": plan.left_out}
    run.print("Plan (the services are moved back after each step):")
    for number, step in enumerate(plan.steps, 1):
        run.print(f"{number:>3}. {step.text}")
    for text in plan.left_out:
        run.print(f"Not tested: {text}")
    sys.stdout.flush()


def _warn_of_local_data(
    session: ProcedureSession, plan: DrillPlan, result: dict[str, object]
) -> bool:
    """Warn of the services that *plan* moves away from their data; return whether there are any."""
    cib = session.cib()
    moved: set[str] = set()
    for service in {id for step in plan.steps for id in step.services}:
        if (element := tree.by_id(cib.tree, service)) is not None:
            moved.update(primitive.get("id", "") for primitive in element.iter("primitive"))

    problems = [
        problem
        for problem in session.status()["reserve"]["problems"]
        if problem["kind"] == LOCAL_DATA.name and moved.intersection(problem["resources"])
    ]
    result["local_data"] = problems
    for problem in problems:
        session.run.print(f"Warning: {problem['text']}")
    sys.stdout.flush()
    return bool(problems)


def _confirm(run: Run) -> None:
    if run.flag("yes"):
        return
    if run.as_json or not sys.stdin.isatty():
        raise Failed(
            "the drill interrupts services, so you must confirm it on a terminal or use --yes"
        )
    if not yes("Each step interrupts the affected services. Start the drill? [y/N] "):
        raise Failed("the drill was not started")


def _scope(plan: DrillPlan) -> str:
    """Return a summary of what the drill tested."""
    moved = {id: None for step in plan.steps if step.action != FENCE for id in step.services}
    fenced = [step.node for step in plan.steps if step.action == FENCE]
    parts = (("moves", [*moved]), ("fencing", fenced))
    return "; ".join(f"{what} of {listed(names)}" for what, names in parts if names)


def _show_outages(run: Run, rows: Sequence[DrillRow]) -> None:
    table = [("step", "service", "from", "outage", "measured by", "result")]
    for row in rows:
        action = "fence" if row["action"] == "fence" else f"{row['action']} to"
        step = f"{action} {row['node']}"

        outage = f"at most {row['took_s']:.2f} s"
        by = "duration of the step"
        if row["outage_s"] is not None:
            outage = f"{row['outage_s']:.2f} s"
            by = row["measured_by"]
        elif not row["service"] or not row["passed"]:
            outage = by = ""
        verdict = "passed" if row["passed"] else "FAILED"
        table.append((step, row["service"], row["from"], outage, by, verdict))

    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    if rows:
        for line in table:
            run.print("  ".join(map(str.ljust, line, widths, strict=False)).rstrip())


command = Command(
    "drill",
    drill,
    usage="[ID]...",
    intent=Intent.WAITS_ITSELF,
    options={
        "yes": "Do not ask for confirmation.",
        "fence": "Also fence each of the other nodes, one at a time.",
        "node": "With --fence, fence only the specified node, and do not move any services first.",
    },
)
