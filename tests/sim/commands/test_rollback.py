"""A move or change that leaves a service down or unhealthy is rolled back."""

import signal
import time

import pytest

from pcsx.change.impact.verification import Scope, find_scope
from pcsx.cib.edit.resources import disable, enable
from pcsx.cib.resources.health_checks import HOLDS, configured
from pcsx.daemon.state.timers import LEASE_MS
from pcsx.shell.nodes.checks import CheckResult
from pcsx.shell.procedures import health, relocation, rollback
from tests.sim.clock import START
from tests.sim.cluster import Cluster
from tests.sim.commands.rollback_support import DATABASE, ERROR, NOT_CONFIGURED, RESOURCES, Site
from tests.sim.machine import Exit

slow = pytest.mark.slow


class Killed(BaseException):
    """Stands for SIGKILL."""


@pytest.fixture
def site(typed, monkeypatch) -> Site:
    return Site(typed, monkeypatch)


@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("node drain {home}", NOT_CONFIGURED),
        pytest.param("node drain {home}", ERROR, marks=slow),
        pytest.param("node drain {home} --confirmed=5m", ERROR, marks=slow),
        pytest.param("resource move web", ERROR, marks=slow),
        pytest.param("resource move web {other}", NOT_CONFIGURED, marks=slow),
        pytest.param(
            "resource move web {other} --keep-constraint --wait", NOT_CONFIGURED, marks=slow
        ),
        pytest.param("node standby {home} --rollback", ERROR, marks=slow),
    ],
)
def test_service_returns_if_no_other_node_starts_it(site, line, code):
    site.fail("start", code, *site.others)
    assert "The start of web failed" in site.require_rollback(line)["error"]["hint"]
    assert site.cluster.active("web") == [site.home]


@slow
def test_failed_move_returns_to_the_source_and_not_to_a_third_node(site):
    site.must(f"constraint location web prefers {site.others[1]}=50")
    site.fail("start", ERROR, site.others[0])
    site.require_rollback("resource move web {other}")
    assert site.cluster.active("web") == [site.home]


@pytest.mark.parametrize(
    "line", ["resource move web {other}", pytest.param("node drain {home}", marks=slow)]
)
def test_failures_that_expire_do_not_postpone_the_rollback(site, line):
    site.must("resource meta web failure-timeout=5s --force")
    site.cluster.faults.agent_ms = (8000, 8000)
    site.fail("start", ERROR, *site.others)
    assert "web failed 3 times" in site.require_rollback(f"{line} --wait=300")["error"]["message"]
    assert site.cluster.active("web") == [site.home]


def test_move_fails_if_the_service_leaves_the_target_while_it_is_verified(site, monkeypatch):
    site.must("resource update web op monitor interval=2s meta migration-threshold=1")

    def fail_on_target(*_, **__):
        site.fail("monitor", ERROR, site.others[0])
        site.cluster.run(4000)

    monkeypatch.setattr(health, "find_failing_check", fail_on_target)
    error = site.require_rollback("resource move web {other}")["error"]
    assert f"the monitor of web failed on {site.others[0]}" in error["message"]
    assert site.cluster.active("web") == [site.home]


@slow
def test_drain_succeeds_if_the_second_choice_starts_the_service(site):
    site.must("constraint location web prefers {other}=50")
    site.fail("start", ERROR, site.others[0])
    site.must("node drain {home}")
    site.cluster.run(LEASE_MS + 3000)
    assert site.cluster.active("web") == site.others[1:] and not site.ledger.trials
    assert "standby" in site.configuration
    site.must("undo")
    assert "standby" not in site.configuration


@slow
@pytest.mark.parametrize("program", ["pcsx", "pcs"])
def test_forced_drain_and_calls_through_pcs_are_not_rolled_back(site, monkeypatch, program):
    monkeypatch.setattr("sys.argv", [program])
    site.fail("start", ERROR, *site.others)
    site.must("node drain {home}" + " --force" * (program == "pcsx"))
    assert not site.cluster.active("web")


@slow
def test_service_that_was_down_does_not_undo_a_drain(site):
    site.must("resource update web fake=typo --force")
    site.cluster.run(5000)
    assert not site.cluster.active("web")
    site.must("node drain {home}")


@slow
def test_service_whose_failure_a_retry_has_just_cleared_does_not_undo_a_drain(site):
    site.must("resource update web fake=typo --force")
    site.cluster.run(1000)
    trace = site.cluster.trace
    since = len(site.cluster.trace)
    site.cluster.faults.agent_ms = (300, 300)
    site.cluster.until(lambda: any("probing the" in line for line in trace[since:]), 10_000, 5)
    site.must("node drain {home}")


def test_service_whose_start_is_being_retried_does_not_undo_a_drain(site):
    site.must("resource update web fake=typo --force")
    site.cluster.run(1000)
    site.wait_for_a_slow_retry()
    site.must("node drain {home}")


@pytest.mark.sample(3)
@pytest.mark.parametrize(
    "line",
    [
        "node drain {home}",
        "node drain {home} --wait=60",
        "resource move web {other}",
        "node standby {home} --rollback=60",
    ],
)
def test_service_that_keeps_failing_does_not_undo_a_move(site, line):
    site.add_failing_service()
    site.must(line)
    assert site.cluster.active("web")[0] in site.others


@pytest.mark.parametrize("is_web_leaving", [True, False])
def test_only_retries_are_left_once_the_node_is_empty(site, is_web_leaving):
    cluster = site.cluster
    if not is_web_leaving:
        site.must("resource move web {other}")
        site.must("constraint location power avoids {home} --wait")
    site.add_failing_service()
    site.must("node standby {home}")
    document = cluster.members()[0].node.member.cluster_state.document
    scope = Scope(frozenset(["web"]), [site.home])
    cluster.run(100)
    cluster.until(lambda: scope.is_idle(document(), START), 60_000, 300)
    assert cluster.active("web")[0] in site.others
    assert not cluster.machines[int(site.home[1])].children
    assert not scope.is_idle(disable(document(), ["web"]), START)


def test_only_dependents_count_as_broken_with_a_failing_service(site):
    site.add_failing_service()
    for id in ("dependent", "unrelated"):
        site.must(f"resource create {id} ocf:pcsx:dummy --disabled")
    site.must("constraint order bad then dependent --force")
    cib = site.cluster.members()[0].node.member.cluster_state.document()
    cib = enable(cib, ["dependent", "unrelated"])
    assert find_scope(cib, cib, None, (), START).resources == {"power", "web", "unrelated"}


def test_blocked_service_is_not_reported_as_moved_to_its_node(site):
    site.must("resource update web op monitor interval=5s on-fail=block")
    site.fail("monitor", ERROR, site.home)
    site.cluster.run(10_000)
    for flags in ("", "--force"):
        ran = site.run(f"resource move web {{home}} {flags}")
        assert ran.status and not ran.out


def test_running_promotion_is_not_a_retry(typed, monkeypatch):
    site = Site(typed, monkeypatch, RESOURCES + DATABASE)
    site.cluster.faults.agent_ms = (5000, 5000)
    site.set_attribute(site.home, "master-sql", "10")
    document = site.cluster.members()[0].node.member.cluster_state.document
    assert not Scope(frozenset(["sql"])).is_idle(document(), START)


def test_service_that_keeps_failing_does_not_hide_a_new_failure(site):
    site.add_failing_service()
    site.fail("start", ERROR, *site.others)
    ran = site.run("node drain {home}")
    assert ran.status == 1 and site.cluster.active("web") == [site.home]
    assert "bad" not in ran.err


@pytest.mark.parametrize("line", ["resource update bad fake=x --rollback", "resource move bad"])
def test_service_that_keeps_failing_counts_if_the_command_names_it(site, line):
    site.add_failing_service()
    ran = site.run(line)
    assert ran.status == 1 and "Error: bad failed" in ran.err


@pytest.mark.parametrize("action", ["start", "stop"])
def test_service_that_keeps_failing_is_not_already_running(site, action):
    site.add_failing_service()
    calls = site.cluster.machines[int(site.home[1])].children
    site.cluster.until(lambda: any(call.argv[-1] == action for call in calls.values()), 10_000, 50)
    site.cluster.run(100)
    ran = site.run("resource move bad {home}")
    assert ran.status == 1 and not ran.out


@slow
def test_drain_is_rolled_back_when_a_start_hangs(site, monkeypatch):
    spawn = Cluster._spawn

    def hang(cluster, machine, child, invocation, **more):
        if machine.name == site.home or invocation.argv[-1] != "start":
            return spawn(cluster, machine, child, invocation, **more)
        timeout = Exit(timed_out=True, took_ms=invocation.timeout_ms)
        return cluster._schedule_call(
            machine, timeout.took_ms, lambda: cluster._child_exited(machine, child, timeout)
        )

    monkeypatch.setattr(Cluster, "_spawn", hang)
    site.require_rollback("node drain {home} --wait=5", status=6)
    assert site.cluster.active("web") == [site.home]


@slow
def test_failed_stop_is_not_cleaned_up(site):
    site.must("resource update web op stop on-fail=block --force")
    site.fail("stop", ERROR, site.home)
    ran = site.run("node drain {home} --json")
    assert ran.status == 1 and ran.json["findings"][-1]["code"] == "rollback-incomplete"
    site.fail("stop", 0, site.home)
    assert [entry["task"] for entry in site.run("status --json").json["data"]["failures"]] == [
        "stop"
    ]
    assert site.cluster.active("web") == [site.home] and "standby" not in site.configuration


@slow
@pytest.mark.parametrize("line", ["node drain {home}", "resource move web {other}"])
def test_move_reports_that_the_node_was_fenced_for_a_failed_stop(site, line):
    site.fail("stop", ERROR, site.home)
    ran = site.run(line)
    assert ran.status == 0 and f"{site.home} was fenced meanwhile" in ran.err
    assert site.cluster.active("web")[0] in site.others


@slow
@pytest.mark.parametrize("line", ["resource move db {other} --promoted", "node drain {home}"])
def test_primary_returns_if_the_promotion_fails(typed, monkeypatch, line):
    site = Site(typed, monkeypatch, RESOURCES + DATABASE)
    for node, score in zip((site.home, *site.others), (100, 10, 5), strict=True):
        site.set_attribute(node, "master-sql", str(score))
    site.fail("promote", ERROR, *site.others)
    site.require_rollback(line)
    machines = site.cluster.machines.values()
    assert [m.name for m in machines if m.services.get("sql") == "promoted"] == [site.home]


@slow
@pytest.mark.parametrize("has_passed", [True, False])
def test_drain_requires_the_health_checks_that_passed_before(site, monkeypatch, has_passed):
    site.must("resource meta web pcsx-check-1=tcp://127.0.0.1:80 --force")
    (check,) = configured(site.ledger.replica.cib)
    failing = CheckResult("web", "", "", False, "refused")
    monkeypatch.setattr(health, "try_on_node", lambda *_: failing)
    site.cluster.run(2000)
    if has_passed:
        site.set_attribute(site.home, check.attribute, HOLDS)
        assert "health check" in site.require_rollback("node drain {home}")["error"]["message"]
    else:
        site.must("node drain {home}")
    assert (site.cluster.active("web") == [site.home]) == has_passed


def test_rollback_is_incomplete_if_the_former_version_exits_after_its_start(site):
    site.must("resource update web op monitor interval=1h")
    site.cluster.run(2000)
    restore = relocation.Relocator.restore

    def restore_and_crash(*arguments):
        homes = restore(*arguments)
        site.fail("monitor", ERROR, site.home, *site.others)
        return homes

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(relocation.Relocator, "restore", restore_and_crash)
        ran = site.run("resource update web fake=typo --force --rollback=60 --json")

    outcome = ran.json["findings"][-1]
    assert ran.status == 1 and outcome["code"] == "rollback-incomplete"
    assert "the monitor of web failed" in ran.json["error"]["hint"]
    assert "typo" not in site.configuration


@slow
def test_interrupted_drain_is_rolled_back(site):
    site.fail("start", NOT_CONFIGURED, *site.others)
    assert site.end("node drain {home}", KeyboardInterrupt).status == 130
    assert site.cluster.active("web") == [site.home] and "standby" not in site.configuration


@slow
def test_second_sigterm_ends_the_wait_of_a_rollback(site, monkeypatch):
    for wait in ("require_working", "find_missing"):
        monkeypatch.setattr(
            health.ServiceWatch, wait, lambda *_: signal.raise_signal(signal.SIGTERM)
        )
    ran = site.run("resource move web {other}")
    assert ran.status == 130 and "it was interrupted" in ran.err
    assert "cli-prefer" not in site.configuration


@slow
def test_interrupted_switchover_soon_gives_up_on_the_former_primary(typed, monkeypatch):
    site = Site(typed, monkeypatch, RESOURCES + DATABASE)
    attempts_s = []
    for node in (site.home, site.others[0]):
        site.set_attribute(node, "master-sql", "100")

    def terminate(*_):
        monkeypatch.setattr(health.ServiceWatch, "require_working", lambda *_: None)
        site.set_attribute(site.home, "master-sql", "-INFINITY")
        signal.raise_signal(signal.SIGTERM)

    monkeypatch.setattr(health.ServiceWatch, "require_working", terminate)
    monkeypatch.setattr(health.ServiceWatch, "is_serving", lambda *_: False)
    monkeypatch.setattr(
        relocation, "scores_for", lambda *_: attempts_s.append(time.monotonic()) or "not promotable"
    )
    ran = site.run("resource move db {other} --promoted")
    assert ran.status == 130 and "It is not moved back" in ran.err
    assert attempts_s[-1] - attempts_s[0] < 2 * rollback.CATCH_UP_S


@slow
def test_cluster_undoes_the_drain_of_a_killed_command(site):
    site.fail("start", ERROR, *site.others)
    with pytest.raises(Killed):
        site.end("node drain {home}", Killed)
    site.cluster.run(LEASE_MS + 5000)
    assert site.cluster.active("web") == [site.home] and "standby" not in site.configuration


@pytest.mark.parametrize(
    "line",
    [
        "resource update web fake=typo --force",
        pytest.param("resource create new ocf:pcsx:dummy fake=typo --force", marks=slow),
        pytest.param("node standby --all --force", marks=slow),
        pytest.param("constraint location web avoids n1 n2 n3", marks=slow),
    ],
)
def test_rollback_option_undoes_a_harmful_change(site, line):
    site.require_rollback(f"{line} --rollback=60")
    assert site.cluster.active("web")


@slow
@pytest.mark.parametrize(
    "line", ["resource update web fake=1 --force", "resource disable web", "resource delete web"]
)
def test_rollback_option_keeps_a_change_that_works(site, line):
    before = site.configuration
    site.must(f"{line} --rollback=30")
    site.cluster.run(60_000)
    assert site.configuration != before and not site.ledger.trials


@slow
def test_rollback_option_does_not_undo_the_end_of_a_restart(site):
    before = site.configuration
    site.must("resource restart web --rollback=30")
    site.cluster.run(60_000)
    assert site.configuration == before and site.cluster.active("web")


@slow
@pytest.mark.parametrize("is_killed", [False, True])
def test_rollback_option_clears_the_failures_of_the_change(site, is_killed):
    """The undo leaves the parameters of web alone, so the scheduler does not clear its failure."""
    site.fail("start", NOT_CONFIGURED, site.others[0])
    line = "constraint location web prefers {other} --rollback=30"
    site.must("constraint location web prefers {home}=10")
    if is_killed:
        with pytest.raises(Killed):
            site.end(line, Killed)
        assert not site.cluster.active("web")
        site.cluster.run(55_000)
    else:
        site.require_rollback(line)
    assert site.cluster.active("web") == [site.home]
    assert "fail-count" not in site.run("cluster cib").out


@slow
def test_commit_takes_the_rollback_option(site, tmp_path):
    before = site.configuration
    script = tmp_path / "script"
    script.write_text(
        "configure\nlocation l web -inf: n1\nlocation m web -inf: n2\n"
        "location n web -inf: n3\ncommit --rollback=30\n"
    )
    ran = site.run(f"shell {script}")
    assert ran.status == 1 and "rolled back" in ran.err, ran.err
    assert site.configuration == before and site.cluster.active("web")
