"""A service whose starts have failed on every node is retried soon."""

import re
from itertools import pairwise
from unittest.mock import patch

import pytest

from pcsx.agents.types import Exit
from pcsx.change.impact.rehearsal import Rehearsal
from pcsx.cib.new_cluster import DEFAULTS_PREFIX, RESOURCE_DEFAULTS
from pcsx.cib.state.start_failures import PAUSES_S, StartFailures
from pcsx.pe.schedule import schedule
from pcsx.protocol import Cleanup, RunAgent
from tests.sim.planning import POWER, WEB, Planning

GENERIC = 1
NOT_INSTALLED = 5
NOT_CONFIGURED = 6
DB = WEB.replace("web", "db")


class Outage(Planning):
    """The start of web ends with `code` on the nodes in `broken`."""

    def __init__(self, resources: str = WEB, constraints: str = "", code: int = GENERIC) -> None:
        super().__init__(1, 3, resources=resources + POWER, constraints=constraints)
        self.code = code
        self.is_checked = False
        self.broken = "n1 n2 n3"
        self.calls_made: list[tuple[int, str, str]] = []
        """The time, the node and `TASK RESOURCE` of each start and stop."""
        self.stop_fails_on = ""
        self.start_ms = 0
        self.delayed = set()

    def begin(self, for_ms: int = 3000) -> Outage:
        self.boot()
        self.until(lambda: self.times("start web"), 20_000)
        self.run(for_ms)
        return self

    def times(self, call: str, node: str = "") -> list[int]:
        return [ms for ms, at, made in self.calls_made if made == call and node in ("", at)]

    def check_starts(self, machine, order):
        result = super().check_starts(machine, order)
        if not self.is_checked:
            result.report["faults"].clear()
        return result

    def _continue_child(self, machine, child: int) -> None:
        invocation = machine.children.get(child)
        name = invocation and dict(invocation.env).get("OCF_RESOURCE_INSTANCE")
        if name and (task := invocation.argv[-1]) in ("start", "stop"):
            if task == "start" and self.start_ms and (machine.id, child) not in self.delayed:
                self.delayed.add((machine.id, child))
                return self._schedule_call(
                    machine, self.start_ms, lambda: self._continue_child(machine, child)
                )
            self.calls_made.append((self.now_ms, machine.name, f"{task} {name}"))
            if (task, name) == ("start", "web") and machine.name in self.broken:
                return self._child_exited(machine, child, Exit(code=self.code, took_ms=5))
            if (task, name, machine.name) == ("stop", "web", self.stop_fails_on):
                self.stop_fails_on = ""
                return self._child_exited(machine, child, Exit(code=GENERIC, took_ms=5))
        return super()._continue_child(machine, child)

    def set_defaults(self, **values: str) -> None:
        """Write the defaults of `cluster setup`, with other *values*."""

        def write(tree) -> None:
            block = tree.find("configuration/rsc_defaults/meta_attributes")
            block[:] = [
                block.makeelement("nvpair", id=DEFAULTS_PREFIX + name, name=name, value=value)
                for name, value in (dict(RESOURCE_DEFAULTS) | values).items()
            ]

        call = self.commit(1, write)
        self.until(lambda: call.done, 5000)


def web_with(inner: str) -> str:
    return WEB.replace("/>", f">{inner}</primitive>")


def meta(name: str, value: str) -> str:
    pair = f'<nvpair id="pair" name="{name}" value="{value}"/>'
    return web_with(f'<meta_attributes id="meta">{pair}</meta_attributes>')


def on_fail(value: str) -> str:
    op = f'<op id="op" name="start" interval="0" on-fail="{value}"/>'
    return web_with(f"<operations>{op}</operations>")


@pytest.mark.parametrize(
    ("resources", "code", "count"),
    [
        (WEB, GENERIC, 1),
        (WEB, NOT_INSTALLED, 1),
        (WEB, NOT_CONFIGURED, 1),
        (f'<clone id="webs">{WEB}</clone>', NOT_CONFIGURED, 3),
    ],
    ids=["generic", "not installed", "not configured", "clone"],
)
def test_service_is_back_soon_after_a_short_fault(resources: str, code: int, count: int):
    cluster = Outage(resources, code=code).begin(1000)
    cluster.set_defaults()
    cluster.run(5000)
    cluster.broken = ""
    cluster.until(lambda: len(cluster.active("web")) == count, 8000)


def test_pause_grows_and_passing_checks_end_it(typed):
    cluster = Outage()
    cluster.is_checked = True
    cluster.begin(33_000)
    pauses_ms = [then - first for first, then in pairwise(cluster.times("start web", "n1"))]
    assert len(pauses_ms) == 5 and pauses_ms[0] < 4000 and pauses_ms[-1] > 9000
    for line in ("status", "why web"):
        said = " ".join(typed(cluster, 2, line).out.split())
        assert "exit code 1" in said
        assert re.search(r"The cluster will try again at \d\d:\d\d:\d\d\.", said), said
    cluster.broken = "n1 n2"
    cluster.until(lambda: cluster.active("web") == ["n3"], 3000)
    cluster.broken = ""
    count = len(cluster.calls_made)
    cluster.run(20_000)
    assert len(cluster.calls_made) == count


def test_pause_starts_again_after_a_long_time():
    late = StartFailures.after_failure("50 1000", 1000 + PAUSES_S[-1] + 20)
    assert late.retry_s - late.last_s == PAUSES_S[-1]
    assert StartFailures.after_failure(late.value, 9000).retry_s == 9000 + PAUSES_S[0]


@pytest.mark.parametrize(
    "resources",
    [meta("failure-timeout", "10min"), meta("migration-threshold", "3"), on_fail("stop"), WEB],
    ids=["failure-timeout", "migration-threshold", "on-fail", "default"],
)
def test_explicit_setting_keeps_its_meaning(resources: str):
    cluster = Outage(resources).begin(500)
    cluster.set_defaults(**{"failure-timeout": "1h"} if resources == WEB else {})
    cluster.broken = ""
    cluster.run(6000)
    assert not cluster.active("web")


def test_retry_moves_nothing_that_is_running():
    together = '<rsc_colocation id="c" rsc="web" with-rsc="db" score="INFINITY"/>'
    cluster = Outage(DB + WEB, together).begin(1500)
    (home,) = cluster.active("db")
    stops = cluster.times("stop db")
    cluster.broken = home
    cluster.run(8000)
    assert len(cluster.times("start web", home)) > 2
    cluster.broken = ""
    cluster.until(lambda: cluster.active("web") == [home], 10_000)
    assert cluster.times("stop db") == stops


def test_failure_that_led_to_fencing_is_not_repeated():
    cluster = Outage()
    cluster.stop_fails_on = "n2"
    cluster.begin(20_000)
    assert [name for _, name, action in cluster.judge.fencings if action != "on"] == ["n2"]
    assert len(cluster.times("start web", "n1")) == len(cluster.times("start web", "n3")) == 1


def test_rehearsal_does_not_count_on_a_retry():
    cluster = Outage().begin(1000)
    member = cluster.machines[1]
    later = member.clock.now(cluster.now_ms + 60_000).wall
    cib = member.node.member.cluster_state.situation().document()
    assert [action.task for action in schedule(cib, later).actions] == ["clear_failcount"]
    rehearsal = Rehearsal(cib, later, {})
    rehearsal.settle()
    assert not rehearsal.places("start")


def copies(cluster: Outage, for_ms: int, resource: str = "web") -> set[str]:
    """Return all nodes on which *resource* runs at some time in the next *for_ms*."""
    nodes = set()
    for _ in range(for_ms // 20):
        cluster.run(20)
        nodes.update(cluster.active(resource))
    return nodes


@pytest.mark.parametrize("trigger", ["retry", "cleanup", "expiry"])
def test_copy_that_was_started_manually_is_adopted(trigger: str):
    web = WEB if trigger == "retry" else meta("failure-timeout", "4s")
    cluster = Outage(f'<group id="site">{web}{DB}</group>').begin(1000)
    cluster.broken = ""
    cluster.machines[3].services |= {"web": "started", "db": "started"}
    if trigger == "cleanup":
        cluster.ask(1, Cleanup(resource="web", node="n1"))
    cluster.calls_made.clear()
    cluster.run(6000)
    assert cluster.active("web") == cluster.active("db") == ["n3"] and not cluster.calls_made
    assert cluster.machines[3].node.member.local.history.is_running("db")


@pytest.mark.parametrize(("agent", "moves"), [("virtual-ip", True), ("dummy", False)])
def test_only_a_virtual_ip_moves_for_a_retry_on_another_node(agent, moves):
    first = f'<primitive id="first" class="ocf" provider="pcsx" type="{agent}"/>'
    cluster = Outage(f'<group id="site">{first}{WEB}</group>').begin(1000)
    (cluster.broken,) = cluster.active("first")
    cluster.run(8000)
    assert bool(cluster.active("web")) == moves == (cluster.active("first") != [cluster.broken])


def test_retries_with_a_virtual_ip_take_turns_and_pause():
    vip = '<primitive id="vip" class="ocf" provider="pcsx" type="virtual-ip"/>'
    cluster = Outage(f'<group id="site">{vip}{WEB}</group>').begin(12_000)
    assert all(len(cluster.times("start web", node)) > 1 for node in ("n1", "n2", "n3"))
    assert all(later - ms > 1000 for ms, later in pairwise(cluster.times("start web")[2:]))


def debug_start(cluster: Outage) -> None:
    with patch.object(cluster.judge, "spawned"):  # it expects an order for each start
        cluster.ask(1, RunAgent("ocf:pcsx:dummy", "start", "web", (), (), 20_000, "n3"))
        cluster.run(200)


def test_nothing_starts_beside_a_slow_debug_start():
    cluster = Outage().begin(1000)
    cluster.broken = ""
    cluster.start_ms = 5000
    debug_start(cluster)
    cluster.start_ms = 0
    cluster.ask(1, Cleanup(resource="web"))
    assert copies(cluster, 7000) == {"n3"}
    assert cluster.machines[3].node.member.local.history.is_running("web")


def test_failed_debug_start_pauses_the_retries(monkeypatch):
    monkeypatch.setattr("pcsx.daemon.requests.manual_actions.PAUSE_S", 7)
    cluster = Outage().begin(1000)
    debug_start(cluster)
    cluster.broken = ""
    assert not copies(cluster, 5000)
    cluster.until(lambda: cluster.active("web"), 4000)


@pytest.mark.parametrize("has_failed", [True, False])
def test_new_parameter_aborts_a_hanging_retry_but_no_first_start(typed, has_failed: bool):
    cluster = Outage()
    if has_failed:
        cluster.begin(1000)
    else:
        cluster.boot()
    cluster.broken = ""
    cluster.start_ms = 15_000
    cluster.until(lambda: cluster.delayed, 10_000)
    cluster.start_ms = 0
    assert typed(cluster, 2, "resource update web state=/run/good --force").status == 0
    assert bool(copies(cluster, 2000)) == has_failed


def test_program_that_exits_after_each_start_is_retried_with_growing_pauses():
    cluster = Outage(web_with('<operations><op id="m" name="monitor" interval="1s"/></operations>'))
    cluster.broken = ""
    cluster.begin(500).set_defaults()
    for _ in range(300):
        cluster.run(100)
        for machine in cluster.machines.values():
            machine.services.pop("web", None)
    pauses_ms = [then - first for first, then in pairwise(cluster.times("start web", "n1"))]
    assert 4 <= len(pauses_ms) <= 5 and min(pauses_ms[2:]) > 3500
    cluster.until(lambda: cluster.active("web"), 16_000)
