"""What a review preserves, what it cannot know, and for which configuration its verdict holds."""

from itertools import count

import pytest

from pcsx.change.intent import Intent
from pcsx.change.rules.parameters import address_findings
from pcsx.cib.document import Cib
from pcsx.cib.resources.left_alone import left_alone, nodes_left_alone
from pcsx.errors import NotAuthorised
from pcsx.protocol import Changes
from pcsx.review import review_change
from pcsx.services.hazards import find_service_hazards
from pcsx.shell.core.review_facts import pending_change
from pcsx.shell.core.run import Run
from tests.change.support import live
from tests.change.verdicts_support import BMC, CASES, EXPORT, GROUP, UPDATE, A, vip
from tests.change.ways import WAYS, Case, RunningCluster, Trial, edited
from tests.shell.support import EMPTY

__all__ = ["live"]


@pytest.fixture
def trial_of(live, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("pcsx.shell.core.run._BACKOFF_S", 0)
    return lambda case: Trial(live, monkeypatch, case)


def is_held(cib) -> bool:
    return "a" in left_alone(cib) or bool(nodes_left_alone(cib, ["n1"]))


HOLDS = (
    "property set maintenance-mode={}",
    "node attribute n1 maintenance={}",
    "resource meta a maintenance={}",
    "resource meta g maintenance={}",
)
RESTORES = {way: WAYS[way] for way in ("load", "restore", "checkpoint")} | {
    "replace": lambda trial: f"configure load replace {trial.crm()}",
    "xml": lambda trial: f"configure load xml replace {trial.xml(trial.target)}",
    "erase": lambda trial: trial.script(f"erase\n{GROUP}"),
}


@pytest.mark.parametrize("hold", [*HOLDS, "resource meta a is-managed=no"])
@pytest.mark.parametrize("way", RESTORES)
def test_restore_keeps_maintenance(live, trial_of, way: str, hold: str):
    trial = trial_of(Case("", GROUP, ""))
    live.must(hold.format("on"), "resource update a level=1", RESTORES[way](trial))
    assert is_held(live.cib) and b'name="level"' not in live.cib.to_bytes()


@pytest.mark.parametrize("hold", HOLDS)
def test_false_in_a_backup_does_not_end_maintenance(live, trial_of, hold: str):
    trial_of(Case("", GROUP, ""))
    live.must(hold.format("false"), f"config backup {live.path}", hold.format("true"))
    assert " is still " in live(f"config restore {live.path}").err
    assert is_held(live.cib)


@pytest.mark.parametrize("hold", ["maintenance=on", "maintenance=1", "is-managed=No"])
def test_member_that_leaves_a_held_group_stays_held(live, trial_of, hold: str):
    trial_of(Case("", f"{GROUP} meta {hold}", ""))
    live.must("resource group remove g a")
    assert is_held(live.cib)


def overtake(cluster: RunningCluster, texts) -> None:
    """Have someone else commit the next of *texts* just before each commit."""
    remaining = iter(texts)
    cluster.before_commit = lambda: cluster.store(edited(cluster.cib(), next(remaining, "")))


@pytest.mark.parametrize("way", ["command", "commit", "push"])
def test_changes_that_are_only_harmful_together_are_refused(live, trial_of, way: str):
    trial = trial_of(Case("address-in-use", A, *vip("192.0.2.101")))
    overtake(trial.cluster, [BMC("n1")])
    assert (trial.verdict(way), live.ids("primitive")) == ("R", ["a", "n1-bmc"])


def test_guarded_operation_is_guarded_again_after_a_concurrent_change(live, trial_of):
    trial = trial_of(Case("causes-outage", A, "resource move-with-constraint a", running="a"))
    overtake(trial.cluster, ["location off a -inf: n2"])
    assert (trial.verdict("command"), live.ids("rsc_location")) == ("R", ["off"])


def test_harmless_concurrent_change_is_merged_and_nothing_is_reported_twice(live, trial_of):
    trial = trial_of(CASES["interrupts-service"])
    overtake(trial.cluster, [BMC("n1")])
    assert trial.verdict("command") == "W" and trial.ran.err.count("restarted") == 1
    assert live.ids("primitive") == ["a", "n1-bmc"] and b'name="level"' in live.cib.to_bytes()


def test_constant_writer_does_not_lock_a_command_out(live, trial_of, monkeypatch):
    monkeypatch.setattr("pcsx.shell.core.run._REVIEWS_S", -1)
    trial = trial_of(Case("not-checked", A, *UPDATE))
    overtake(trial.cluster, (f"property batch-limit={n}" for n in count()))
    assert trial.verdict("command") == "W" and b'name="level"' in live.cib.to_bytes()


def test_guard_does_not_refuse_an_agent(trial_of, monkeypatch):
    monkeypatch.setenv("OCF_RESOURCE_INSTANCE", "a")
    assert trial_of(CASES["causes-outage"]).verdict("command") == "W"


@pytest.mark.parametrize(
    ("node", "terms", "unchecked"),
    [
        ("n1", {}, {"a"}),
        ("n2", {}, set()),
        ("n1", {"is_forced": True}, set()),
        ("n1", {"is_foreign": True}, set()),
        ("n1", {"is_stale": True}, set()),
        ("n1", {"intent": Intent.STOPS}, set()),
    ],
)
def test_unchecked_start_counts_if_it_could_have_been_refused(trial_of, node, terms, unchecked):
    trial = trial_of(CASES["interrupts-service"])
    trial.precheck.unchecked = {("a", node)}
    base = trial.cluster.cib()
    change = pending_change(Run([]), base, edited(base, trial.case.text))
    assert review_change(change._replace(**terms)).unchecked == unchecked


@pytest.mark.parametrize("line", ["maintenance on", "config backup {}", "config load --replace {}"])
def test_user_who_may_not_read_the_history_is_warned(live, trial_of, monkeypatch, line: str):
    def deny(*_):
        raise NotAuthorised("operator", "read on everything")

    cluster = trial_of(Case("", "property maintenance-mode=true\nproperty $id=x y=1", "")).cluster
    call = cluster.call
    monkeypatch.setattr(cluster, "changes", deny)
    monkeypatch.setattr(cluster, "call", lambda ask: deny() if ask == Changes() else call(ask))
    ran = live(line.format(live.file(A)))
    assert ran.status == 0 and "you may not read the history" in ran.err


FENCED = f"{A}\n{BMC('n1')}\n{BMC('n2').replace('101', '102')}\nproperty stonith-enabled=true"


@pytest.mark.parametrize(
    ("line", "verdict"),
    [
        ("stonith delete n1-bmc n2-bmc", "W"),
        ("stonith disable n1-bmc n2-bmc", "W"),
        ("stonith delete n2-bmc", "W"),
        ("stonith update n2-bmc pcmk_host_list=n1", "W"),
        ("stonith update n2-bmc password=x", "."),
        ("property set stonith-enabled=false unfenced-takeover=proven", "."),  # the witness decides
    ],
)
def test_change_that_ends_recovery_warns(trial_of, line: str, verdict: str):
    trial = trial_of(Case("fencing-missing", "", line))
    trial.cluster.store(edited(trial.cluster.cib(), FENCED))
    assert trial.verdict("command") == verdict


@pytest.mark.parametrize(
    ("option", "verdict"),
    [
        ("no-quorum-policy=freeze", "W"),
        ("no-quorum-policy=ignore", "W"),
        ("unfenced-takeover=never", "W"),
        ("no-quorum-policy=stop", "."),
    ],
)
def test_option_that_ends_failover_without_fencing_warns(trial_of, option: str, verdict: str):
    trial = trial_of(Case("fencing-missing", A, f"property set {option}"))
    assert trial.verdict("command") == verdict


@pytest.mark.parametrize("agent", ["heartbeat:IPaddr2", "pcsx:virtual-ip"])
def test_rules_know_each_agent_for_virtual_ips(agent: str):
    assert list(address_findings(agent.partition(":")[2], {"ip": "192.0.2.9/24"}))
    text = f"primitive v ocf:{agent}\n{EXPORT('a')}\ngroup g v e"
    assert [
        finding.subject for finding in find_service_hazards(edited(Cib.from_bytes(EMPTY), text))
    ] == ["e"]


@pytest.mark.parametrize(
    ("check", "line", "verdict"),
    [
        ("http://localhost/", "a level=8080", "W"),
        ("-- curl localhost:80", "a level=8080", "W"),
        ("http://localhost:9000/", "a port=8080 --force", "W"),
        ("tcp://198.51.100.7:22", "v ip=198.51.100.8", "W"),
        ("http://localhost:9000/80", "a level=8080", "."),
        ("http://localhost/", "a path=/b", "."),
    ],
)
def test_health_check_of_a_former_port_or_address_warns(trial_of, check, line, verdict):
    start = f'{A} level=80 meta pcsx-check-1="{check}"\n{vip("198.51.100.7")[1]}'
    case = Case("outdated-check", start, f"resource update {line}")
    assert trial_of(case).verdict("command") == verdict


def test_export_of_several_directories_uses_consecutive_fsids(trial_of):
    several = EXPORT("a").replace("/a", '"/a /b"')
    other = EXPORT("c").replace(" e ", " f ").replace("=1", "=2")
    case = Case("nfs-export", f"{several}\n{other}", "resource group add g e f")
    assert trial_of(case).verdict("command") == "R"
