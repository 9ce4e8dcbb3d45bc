"""Compares the guard's verdicts with what planned operations really do to random clusters.

Each operation runs through the real shell, without `--force`. A service that is down afterwards
must have been named in a warning. An operation that is refused must change nothing, and must really
go wrong when it is repeated with `--force`.
"""

import contextlib
import io
import json
import multiprocessing
import os
import re
import shlex
import traceback
from collections import Counter
from random import Random
from typing import NamedTuple

import pytest

from pcsx import cli
from pcsx.readiness.start_checks import start_checks
from tests.sim.conftest import Terminal
from tests.sim.random_clusters import TYPO, RandomCluster
from tests.sim.swarm.commands import shell_environment

OPERATIONS_OF_A_CLUSTER = 20
WRONG = ("unannounced", "wrongly refused", "error")
_GUARD_CODES = {"causes-outage", "cannot-start"}
_FORK = multiprocessing.get_context("fork")


class FaultyCluster(RandomCluster):
    """A random cluster in which many starts are known to fail."""

    def _add_faults(self) -> None:
        plan = self.configuration
        share = plan.random.choice([0, 0.1, 0.3, 0.6])
        for id in plan.primitives:
            for node in plan.nodes:
                # A fault on the active node, such as a typo in a file, shows only at a restart.
                if plan.chance(share / 3 if node in self.active(id) else share):
                    self.unfit[id, node] = plan.random.choice([1, 1, 5, 6])
        super()._add_faults()
        _settle(self)

    def check_starts(self, machine, order):
        result = super().check_starts(machine, order)
        for check in start_checks(order.read(), order.wall, machine.name):
            if ("state", TYPO) in check.params and check.resource in result.report["validated"]:
                result.report["validated"].remove(check.resource)
                result.report["faults"][check.resource] = "no such file"
                result.report["severities"][check.resource] = "failed"
        return result


def draw_operation(cluster: RandomCluster, random: Random) -> str:
    """Return a command that an administrator might run on purpose."""
    plan = cluster.configuration
    service = random.choice(list(plan.kinds))
    other = random.choice(list(plan.kinds))
    primitive = random.choice([id for id in plan.primitives if id.startswith(service)])
    node = random.choice(plan.nodes)
    host = random.choice(cluster.active(primitive) or plan.nodes)
    role = " --promoted" if plan.kinds[service] == "promotable" else ""
    return random.choice(
        [
            f"node drain {host}",
            f"node drain {node}",
            f"node standby {host}",
            f"node unstandby {node}",
            f"cluster stop {host}",
            f"cluster node remove {host}",
            f"resource move {service} {node}{role}",
            f"resource move {service}{role}",
            f"resource ban {service} {host}",
            f"resource restart {service}",
            f"resource restart {primitive}",
            f"resource disable {random.choice([service, primitive])}",
            f"resource delete {random.choice([service, primitive])}",
            f"resource update {primitive} state={TYPO}",
            f"resource update {primitive} state=/run/other",
            f"resource utilization {primitive} cpu={random.randint(2, 9)}",
            f"constraint location {service} prefers {node}=INFINITY",
            f"constraint colocation add {service} with {other} {random.choice('-+')}INFINITY",
            f"constraint order {service} then {other}",
            f"node attribute {host} site=b",
        ]
    )


class OperationOutcome(NamedTuple):
    seed: int
    number: int
    command: str
    verdict: str
    details: str = ""


def _run(cluster: FaultyCluster, command: str, *, is_verbose: bool) -> dict:
    """Run *command* on a node that it does not remove, let the cluster settle, and return JSON."""
    members = cluster.members()
    terminal = next((m for m in members if m.name not in command.split()), members[0])
    output = io.StringIO()
    with (
        pytest.MonkeyPatch.context() as patch,
        Terminal(patch, None).connected(cluster, terminal.id),
        contextlib.redirect_stdout(output),
    ):
        cli.run(["--json", *shlex.split(command)])
    _settle(cluster)
    if is_verbose:
        print(f"$ {command}", output.getvalue(), _services(cluster), sep="\n")
    return json.loads(output.getvalue())


def _settle(cluster: RandomCluster) -> None:
    """Wait for the last action. With a stopped or unfenced node, a cluster is never at rest."""
    cluster.run(300)
    for _ in range(20):
        lines = len(cluster.trace)
        if cluster.at_rest():
            return
        cluster.run(2000)
        if len(cluster.trace) == lines:
            return


def _services(cluster: RandomCluster) -> dict[str, dict[str, str]]:
    return {machine.name: dict(machine.services) for machine in cluster.machines.values()}


def _awaits_fencing(cluster: RandomCluster) -> bool:
    controllers = (machine.node.member.controller for machine in cluster.members())
    return any(controller.runs.fencing.wait_texts for controller in controllers)


def _is_announced(part: str, result: dict) -> bool:
    """Return whether a warning says that *part*, a primitive or its primary, will be down."""
    primitive = part.split()[0]
    names = {primitive, primitive.partition("x")[0], "more"}  # "a, b, c and 2 more"
    return any(
        names & set(re.findall(r"\w+", finding["message"].partition(", because")[0]))
        for finding in result["findings"]
        if finding["code"] in ("stops-service", "causes-outage")
    )


def judge(cluster: FaultyCluster, command: str, *, is_verbose: bool = False) -> tuple[str, str]:
    """Run *command*, and return the verdict with its details."""
    before = cluster.running()
    places = _services(cluster)
    result = _run(cluster, command, is_verbose=is_verbose)
    error = result.get("error", {})
    if error.get("code") == "internal-error":
        return "error", error["message"]

    refusals = {f["code"] for f in error.get("facts", {}).get("findings", ()) if f["force_code"]}
    if refusals & _GUARD_CODES:
        if _services(cluster) != places:
            return "error", "the refused operation has changed something"

        cluster.failed_starts.clear()
        forced = _run(cluster, f"{command} --force", is_verbose=is_verbose)
        if not forced["changed"] and not forced["ok"]:
            return "invalid", ""

        has_missed_target = "cannot-start" in refusals and cluster.failed_starts
        is_back = command.startswith("resource move") and _services(cluster) == places
        if before - cluster.running() or has_missed_target or is_back:
            return "rightly refused", ""
        # The services were stopped, failed on their new node, and are back where they were.
        if cluster.failed_starts and _services(cluster) == places:
            return "refused, and failed back when forced", ""
        if _awaits_fencing(cluster):
            return "invalid", ""  # the change has not taken effect yet
        return "wrongly refused", error["message"]

    down = sorted(before - cluster.running())
    if unannounced := [part for part in down if not _is_announced(part, result)]:
        return "unannounced", f"{unannounced} after exit status {result['exit']}"
    if down:
        return "announced", ""
    return "harmless" if result["ok"] or result["changed"] else "invalid", ""


def _operation(cluster: FaultyCluster, seed: int, number: int) -> str:
    return draw_operation(cluster, Random(f"operation {seed} {number}"))


def operations_of(seed: int, most: int = OPERATIONS_OF_A_CLUSTER) -> list[OperationOutcome]:
    """Return the outcomes for the cluster of *seed*. Each operation gets a copy of the process."""
    outcomes = []
    with shell_environment():
        cluster = FaultyCluster(seed)
        # Load the shell's modules once, and not in each copy.
        _run(cluster, f"node drain {cluster.members()[0].name} --dry-run", is_verbose=False)
        for number in range(most):
            command = _operation(cluster, seed, number)
            receiver, sender = _FORK.Pipe(duplex=False)
            if (pid := os.fork()) == 0:
                _report(sender, cluster, command)
            sender.close()
            outcomes.append(OperationOutcome(seed, number, command, *receiver.recv()))
            os.waitpid(pid, 0)
    return outcomes


def _report(sender, cluster: FaultyCluster, command: str) -> None:
    try:
        sender.send(judge(cluster, command))
    except Exception:
        sender.send(("error", traceback.format_exc()[-600:]))
    finally:
        os._exit(0)


def check(seed: int, *, is_verbose: bool = False) -> Counter[str]:
    """Count the verdicts on the operations of *seed*. The wrong ones are raised."""
    outcomes = operations_of(seed)
    wrong = [outcome for outcome in outcomes if outcome.verdict in WRONG]
    if is_verbose:
        print(*outcomes, sep="\n")
        for outcome in wrong:
            _trace(seed, outcome.number)
    assert not wrong, "; ".join(f"{o.verdict}: {o.command}: {o.details}" for o in wrong)
    return Counter(outcome.verdict for outcome in outcomes)


def _trace(seed: int, number: int) -> None:
    with shell_environment():
        cluster = FaultyCluster(seed)
        _run(cluster, f"node drain {cluster.members()[0].name} --dry-run", is_verbose=False)
        print(_run(cluster, "configure show", is_verbose=False)["text"])
        print(f"failing starts: {cluster.unfit}", _services(cluster), sep="\n")
        lines = len(cluster.trace)
        verdict = judge(cluster, _operation(cluster, seed, number), is_verbose=True)
    print(*cluster.trace[lines:], verdict, sep="\n")
