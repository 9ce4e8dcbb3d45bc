"""The guard before every change, through the real shell on a simulated cluster."""

import json
import sys

import pytest

from pcsx.cib.security.access import HIDDEN_DIGEST
from pcsx.protocol import CheckReadiness
from pcsx.readiness.reports import empty_report
from pcsx.readiness.round_model import RoundResult
from pcsx.readiness.start_checks import start_checks
from pcsx.shell.sources.live import LiveSource
from tests.sim.planning import POWER, Planning, started


def dummy(id: str) -> str:
    return f'<primitive id="{id}" class="ocf" provider="pcsx" type="dummy"/>'


WEBSITE = f'<group id="website">{dummy("vip")}{dummy("web")}</group>'


class Site(Planning):
    """`website` runs on n2. Its checks fail on the nodes `broken`, or with the state file /typo."""

    def __init__(self, typed, resources: str = WEBSITE) -> None:
        super().__init__(1, 3, resources=resources + POWER)
        self._typed = typed
        self.switch.report({})
        self.boot()
        self.rest()
        self.must("constraint location website prefers n2=INFINITY")
        self.must("constraint delete location-website-n2-INFINITY")

    def check_starts(self, machine, order):
        checks = start_checks(order.read(), order.wall, machine.name)
        faults = {c.resource: "no such file" for c in checks if ("state", "/typo") in c.params}
        faults |= {"web": "bad syntax"} if machine.name in self.broken.split() else {}
        validated = [check.resource for check in checks if check.resource not in faults]
        return RoundResult(empty_report() | {"faults": faults, "validated": validated}, order.cache)

    def rest(self) -> None:
        self.run(500)
        self.until(self.at_rest, 30_000)

    def type(self, line: str):
        ran = self._typed(self, 1, line)
        self.rest()
        return ran

    def must(self, line: str) -> str:
        ran = self.type(line)
        assert ran.status == 0, ran.err
        return ran.err

    def refuses(self, line: str) -> str:
        before = self.nodes_of("web")
        ran = self.type(line)
        assert ran.status == 1 and "--force" in ran.err, ran.err
        assert self.nodes_of("web") == before
        return ran.err

    def nodes_of(self, id: str) -> list[str]:
        return [machine.name for machine in self.machines.values() if id in machine.services]


class RentedSite(Site):
    """A site whose checks of `vip` get no answer from an API."""

    is_api_down = False

    def check_starts(self, machine, order):
        report, cache = super().check_starts(machine, order)
        if self.is_api_down:
            report |= {"unchecked": {"vip": "the API is down"}, "severities": {"vip": "late"}}
        return RoundResult(report, cache)


@pytest.mark.parametrize("is_mover", [True, False])
def test_service_stays_while_its_address_cannot_move(typed, monkeypatch, is_mover):
    site = RentedSite(typed)
    site.is_api_down = True
    if not is_mover:
        site.must("resource move website n1")
        return

    monkeypatch.setattr("pcsx.change.impact.planner.ADDRESS_MOVERS", {("ocf", "pcsx", "dummy")})
    for line in ("resource move website n1", "node drain n2", "node standby n2"):
        assert "would stop, because the API that moves vip does not answer" in site.refuses(line)
    site.must("resource update web state=/other")


@pytest.fixture
def site(typed) -> Site:
    site = Site(typed)
    assert site.nodes_of("web") == ["n2"]
    return site


def test_leaving_the_last_good_node_is_refused_with_service_and_cause(site):
    site.broken = "n1 n3"
    for line in (
        "node drain n2",
        "cluster stop n2",
        "cluster node remove n2",
        "resource move website",
        "constraint location website avoids n2",
        "node drain n2 --dry-run",
    ):
        assert "would stop, because web cannot start on n1 and n3 (bad syntax)" in site.refuses(
            line
        )
    assert "Warning: web in website would stop" in site.must("node drain n2 --force")


@pytest.mark.parametrize("line", ["node standby n2", "resource ban website n2"])
def test_standby_and_ban_refuse_an_outage_from_a_known_fault(site, line):
    site.broken = "n1 n3"
    assert "web in website would stop, because web cannot start" in site.refuses(line)
    assert "Warning: web in website would stop" in site.must(f"{line} --force")


def test_fault_that_has_been_fixed_since_the_last_check_refuses_nothing(site):
    site.broken = "n1 n3"
    site.check_readiness()
    site.run(2000)
    site.broken = ""
    assert site.must("node drain n2") == ""


def test_service_with_nowhere_to_go_refuses_to_leave_its_node(site):
    site.must("constraint location website avoids n1 n3")
    assert "website would stop, because location constraint" in site.refuses("node drain n2")
    assert "website would stop" in site.refuses("resource move-with-constraint website")
    for line in (
        "node standby n2",
        "node standby --all",
        "node standby n2 --confirmed=5m",
        "resource ban website",
        "resource ban web n2 lifetime=PT1H",
    ):
        assert "website would stop" in site.refuses(line)
    assert "Warning: website will stop, because" in site.must("cluster stop n2 --dry-run")

    site.must("resource meta website pcsx-reserve=false")
    for line in ("node standby n2 --dry-run", "resource ban website --dry-run", "node drain n2"):
        assert "website will stop" in site.must(line)


@pytest.mark.slow
def test_change_that_makes_room_on_a_standby_rated_will_fail_is_accepted(site, tmp_path):
    site.must("resource utilization web cpu=1")
    site.must("node utilization n2 cpu=1")
    site.must("property set placement-strategy=utilization")
    [row] = site.reserve()["services"]
    assert {standby["answer"] for standby in row["standbys"]} == {"will-fail"}
    (script := tmp_path / "script").write_text(
        "configure\nnode n1 utilization cpu=1\nlocation away website -inf: n2\ncommit\n"
    )
    site.must(f"shell {script}")
    assert site.nodes_of("web") == ["n1"]


@pytest.mark.slow
def test_requested_stop_is_announced(site):
    assert "no node would be left" in site.must("node standby --all --dry-run --force")
    assert site.must("resource disable web") == "Warning: web in website will stop\n"


@pytest.mark.parametrize(
    "line",
    [
        "resource update vip state=/typo",
        "resource create fs ocf:pcsx:dummy state=/typo --group website --before web",
    ],
)
def test_parameter_that_fails_on_all_nodes_is_refused(site, line):
    assert "cannot start on n1, n2 and n3 (no such file)" in site.refuses(line)


def test_restart_as_a_side_effect_is_announced(site):
    line = "resource create vip2 ocf:pcsx:dummy --group website --before web"
    assert "Warning: web will be restarted on n2" in site.must(line)
    assert "website will be restarted on n2" in site.must("resource update vip state=/other")


@pytest.mark.slow
def test_new_last_member_that_would_drag_its_group_around_is_announced(site):
    line = "resource create log ocf:pcsx:dummy state=/typo --group website --dry-run"
    assert "log cannot start on n2" in site.must(line)


def test_scheduler_error_blocks_no_change(site, monkeypatch):
    monkeypatch.setattr("pcsx.change.impact.rehearsal.decide", lambda _work: 1 / 0)
    assert "the effect on the services is unknown" in site.must("node standby n2")


@pytest.mark.parametrize("hidden", ["status", "secret"])
@pytest.mark.slow
def test_user_who_cannot_read_everything_is_only_warned(site, monkeypatch, hidden):
    def hide(tree) -> None:
        if hidden == "status":
            for state in tree.findall("status/node_state"):
                state.getparent().remove(state)
        for operation in tree.iter("lrm_rsc_op"):
            operation.set("op-digest", HIDDEN_DIGEST)

    read = LiveSource.cib
    monkeypatch.setattr(LiveSource, "cib", lambda source: read(source).edited(hide))
    site.broken = "n1 n3"
    assert "is not fully visible" in site.must("constraint location website avoids n2")


def test_restart_is_judged_by_its_end(site):
    assert site.must("resource restart web") == ""
    warning = site.must("resource restart website")  # a stopped group has no stickiness
    assert warning == f"Warning: website will move from n2 to {site.nodes_of('web')[0]}\n"
    site.broken = "n1 n2 n3"
    assert "web in website would stop" in site.refuses("resource restart web")


def test_restart_of_a_group_with_an_unmanaged_member_stops_nothing(site):
    site.must("resource unmanage vip")
    ran = site.type("resource restart website")
    assert ran.status == 1 and "vip would not stop" in ran.err


def test_nothing_is_stopped_under_an_unmanaged_resource(typed):
    site = Site(typed, f'<group id="website">{dummy("web")}</group>{dummy("proxy")}')
    site.must("constraint colocation add proxy with website")
    site.must("constraint order website then proxy")
    site.must("resource unmanage proxy")
    for line in ("node standby n2", "resource disable web", "cluster stop n2"):
        assert "unmanaged" in site.refuses(line)
    assert "proxy is unmanaged" in site.must("resource disable web --force")
    assert site.nodes_of("web") == []


def test_move_to_a_node_that_will_fail_is_refused(site):
    site.broken = "n3"
    for verb in ("move", "move-with-constraint"):
        assert "web cannot start on n3" in site.refuses(f"resource {verb} website n3")
    site.must("resource move website n1")


@pytest.mark.parametrize("name", ["pcs", "crm"])
def test_call_by_the_name_of_another_tool_only_warns(site, monkeypatch, name):
    site.broken = "n1 n3"
    monkeypatch.setattr(sys, "argv", [name])
    assert "web cannot start on n1 and n3" in site.must("constraint location website avoids n2")


@pytest.mark.slow
def test_fencing_only_warns_and_waits_for_no_check(site, typed):
    site.broken = "n1 n3"
    site.check_readiness()
    site.run(2000)
    typed.requests.clear()
    assert "web cannot start on n1 and n3" in site.must("stonith fence n2 --dry-run")
    assert not any(isinstance(request, CheckReadiness) for request in typed.requests)


@pytest.mark.slow
def test_dry_run_of_a_stop_says_where_the_services_go(site):
    site.must("constraint location website prefers n3=1")
    findings = json.loads(site.type("cluster stop n2 --dry-run --json").out)["findings"]
    assert [finding["message"] for finding in findings] == ["website will move from n2 to n3"]


def test_shell_checks_the_commit_and_not_each_line(site, tmp_path):
    script = tmp_path / "script"
    update = "configure\nresource update vip state=/typo\n"
    script.write_text(f"{update}verify\n")
    assert "vip cannot start" in site.type(f"shell {script}").err
    script.write_text(f"{update}commit\n")
    assert "vip cannot start" in site.refuses(f"shell {script}")
    script.write_text(f"{update}resource update vip state=/other\ncommit\n")
    site.must(f"shell {script}")


@pytest.mark.slow
def test_rename_with_a_typo_is_refused(site, tmp_path):
    (file := tmp_path / "site.crm").write_text(
        "primitive address ocf:pcsx:dummy params state=/typo\nprimitive web ocf:pcsx:dummy\n"
        "group website address web\nprimitive power stonith:fence_pcsx_demo\n"
    )
    assert "address cannot start" in site.refuses(f"config load {file} --replace")


def test_change_of_a_stopped_resource_asks_no_node(site, typed):
    site.must("resource create spare ocf:pcsx:dummy --disabled")
    typed.requests.clear()
    assert site.must("resource update spare state=/typo") == ""
    assert not any(isinstance(request, CheckReadiness) for request in typed.requests)


def test_removal_that_needs_an_unreachable_witness_is_refused_without_a_crash(typed):
    cluster = started(2)
    cluster.until(cluster.at_rest, 30_000)
    cluster.add_witness()
    cluster.witness.cut_off.update(cluster.machines)
    cluster.run(15_000)
    ran = typed(cluster, 1, "cluster node remove n2")
    assert ran.status == 1 and "would lose quorum" in ran.err


def test_refusal_announces_no_move_or_restart(site):
    site.broken = "n1 n3"
    assert "Warning" not in site.refuses("cluster node remove n2")
    assert "Warning" not in site.refuses("resource update web state=/typo")
    assert "vip will move" in site.must("resource update web state=/typo --force --dry-run")


@pytest.mark.parametrize(
    "line",
    [
        "property set maintenance-mode=true",
        pytest.param("node maintenance n2", marks=pytest.mark.slow),
        pytest.param("resource meta website maintenance=true", marks=pytest.mark.slow),
    ],
)
def test_change_during_maintenance_warns_of_a_start_that_will_fail(site, line):
    site.must(line)
    assert "cannot start" not in site.must("resource update web state=/good")
    warning = "Warning: when maintenance ends, web in website would stop, because web cannot start"
    assert warning in site.must("resource update web state=/typo")
