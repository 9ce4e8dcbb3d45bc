"""`--wait` ends with 0 only in the state that the command asks for, also if it changed nothing."""

import io
import json
from dataclasses import replace

import pytest

from pcsx.agents.types import Exit
from pcsx.shell.sources.live import LiveSource
from tests.sim.cluster import Cluster
from tests.sim.machine import Machine

AGENT = "ocf:pcsx:dummy"
RESOURCES = """
<primitive id="db" class="ocf" provider="pcsx" type="dummy"/>
<primitive id="web" class="ocf" provider="pcsx" type="dummy"/>
<clone id="pair"><meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/>
</meta_attributes><primitive id="copy" class="ocf" provider="pcsx" type="dummy"/></clone>
"""


class Desk:
    """Two simulated nodes, on which the operations in `failing` fail."""

    def __init__(self, typed, monkeypatch) -> None:
        self.failing: set[tuple[str, str]] = set()
        self._typed = typed
        run_agent = Machine.run_agent

        def run_or_fail(machine, invocation):
            key = dict(invocation.env).get("OCF_RESOURCE_INSTANCE"), invocation.argv[-1]
            return Exit(code=1) if key in self.failing else run_agent(machine, invocation)

        monkeypatch.setattr(Machine, "run_agent", run_or_fail)
        self.cluster = Cluster(
            1, 2, resources=RESOURCES, properties=(("stonith-enabled", "false"),)
        )
        self.cluster.boot()
        self.cluster.until(lambda: bool(self.cluster.active("web")), 40_000)

    def __call__(self, line: str):
        return self._typed(self.cluster, 1, line)

    def must(self, *lines: str) -> None:
        for line in lines:
            ran = self(line)
            assert ran.status == 0, (line, ran.err)


@pytest.fixture
def desk(typed, monkeypatch) -> Desk:
    return Desk(typed, monkeypatch)


def test_a_call_without_a_change_waits_too(desk):
    desk.cluster.faults = replace(desk.cluster.faults, agent_ms=(3000, 3000))
    desk.must(f"resource create slow {AGENT}")
    ran = desk(f"resource create slow {AGENT} --idempotent --wait=60 --json")
    assert (ran.status, ran.json["changed"]) == (0, False)
    assert desk.cluster.active("slow")
    desk.must("resource delete slow", "resource delete slow --idempotent --wait=60")
    assert not desk.cluster.active("slow")


def test_each_way_to_a_broken_resource_fails_each_time(desk, tmp_path):
    desk.failing.add(("bad", "start"))
    (tmp_path / "bad.crm").write_text(f"primitive bad {AGENT}\n")
    ran = desk(f"apply {tmp_path}/bad.crm --wait=60 --json")
    assert (ran.status, ran.json["changed"], ran.json["error"]["code"]) == (1, True, "failed")
    for line in (
        f"apply {tmp_path}/bad.crm",
        f"configure load update {tmp_path}/bad.crm",
        f"configure primitive bad {AGENT} --idempotent",
        "resource enable bad",
        "resource meta bad priority=1",
        "resource meta bad priority=1",
        "constraint location bad prefers n1",
        "resource cleanup bad",
        "resource cleanup",
    ):
        ran = desk(f"{line} --wait=60")
        assert ran.status == 1 and "'bad' is not running on any node" in ran.err, (line, ran.err)
    desk.must("resource meta web priority=1 --wait=60", "tag create t bad --wait=60")
    desk.must("resource disable bad --wait=60")


def test_callers_of_pcs_get_an_error_only_where_pcs_checks(desk, monkeypatch):
    monkeypatch.setattr("sys.argv", ["pcs"])
    desk.failing.add(("bad", "start"))
    assert desk(f"resource create bad {AGENT} --wait=60").status == 1
    ran = desk("resource meta bad priority=1 --wait=60")
    assert ran.status == 0 and "Warning: Resource 'bad' is not running" in ran.err


def test_a_start_that_a_property_allows_must_succeed(desk):
    desk.must("property set stop-all-resources=true --wait=60")
    desk.failing.add(("web", "start"))
    ran = desk("property set stop-all-resources=false --wait=60")
    assert ran.status == 1 and "'web' is not running" in ran.err


def test_a_resource_that_stays_fails_the_commands_that_send_it_away(desk):
    here = desk.cluster.active("web")[0]
    other = "n2" if here == "n1" else "n1"
    desk.must("resource unmanage web --wait=60")
    for line in (
        f"resource move-with-constraint web {other}",
        f"resource ban web {here}",
        f"node standby {here}",
        f"node standby {here}",
        "resource disable web",
    ):
        ran = desk(f"{line} --wait=60")
        assert ran.status == 1 and "'web'" in ran.err, (line, ran.err)


def test_a_failed_stop_fails_a_deletion(desk):
    desk.failing.add(("web", "stop"))
    for _ in range(2):
        ran = desk("resource delete web --idempotent --wait=60")
        assert ran.status == 1 and "'web' has failed on" in ran.err, ran.err


def test_a_failed_resource_can_be_left_alone(desk):
    desk.failing.add(("web", "stop"))
    assert desk("resource disable web --wait=60").status == 1
    desk.must("maintenance on --resource web --wait=60", "resource unmanage web --wait=60")


def test_resource_that_an_operator_holds_back_is_not_a_failure(desk):
    desk.must("constraint order db then web")
    ran = desk("resource disable db --wait=60")
    assert ran.status == 0 and "Warning: Resource 'web' has also stopped" in ran.err
    ran = desk("resource meta web priority=1 --wait=60")
    assert ran.status == 0 and "resources that are disabled" in ran.err
    assert desk("resource enable web --wait=60").status == 1
    desk.must("resource enable db", "constraint ticket add sales db --wait=60")
    desk.must(f"resource create off {AGENT} meta target-role=Stopped --wait=60")


def test_promote_wants_a_promoted_instance(desk):
    ran = desk("resource promote pair --wait=5")
    assert ran.status == 1 and "'pair' is not promoted on any node" in ran.err
    desk.must("node attribute n1 master-copy=5", "resource promote pair --wait=60")


def test_an_idempotent_command_that_loses_a_race_starts_again(desk, monkeypatch):
    commit = LiveSource.commit
    rivals = []

    def after_a_rival(source, *arguments, **options):
        if rivals:
            desk.must(rivals.pop())
        return commit(source, *arguments, **options)

    monkeypatch.setattr(LiveSource, "commit", after_a_rival)
    rivals.append(f"resource create a {AGENT} --group g")
    desk.must(f"resource create b {AGENT} --group g --idempotent --wait=60")
    assert json.loads(desk("resource group list --json").out)["data"] == {"g": ["a", "b"]}
    rivals.append(f"resource create c {AGENT}")
    monkeypatch.setattr("sys.stdin", io.StringIO(f"primitive c {AGENT} params fake=piped\n"))
    desk.must("apply - --idempotent")
    assert "piped" in desk("configure show c").out
    rivals.append("resource meta web priority=1")
    assert desk("resource meta web priority=2").status == 3
