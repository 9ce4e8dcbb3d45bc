"""Scripts and the shell hear the truth when they repeat a command, or meet a restart or a rival."""

import pytest

from pcsx import cli
from pcsx.protocol import GetStatus
from pcsx.shell.sources.live import LiveSource
from tests.patching import patch_with_importers
from tests.shell.prompt.working_copy_support import Person
from tests.sim.cluster import Cluster, set_property
from tests.sim.remotes.world import RemoteCluster

RESOURCES = "".join(
    f'<primitive id="{id}" class="ocf" provider="pcsx" type="dummy"/>' for id in "abc"
)
UNFENCED = (("stonith-enabled", "false"),)
SETUP = "cluster setup sim n1 n2 n3"


def started(count=3):
    cluster = Cluster(1, count, resources=RESOURCES, properties=UNFENCED)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    return cluster


@pytest.fixture
def cluster():
    return started()


@pytest.fixture
def again(cluster, typed):
    """Return the exit status of a command with `--idempotent`, and whether it changed anything."""

    def run(line):
        ran = typed(cluster, 1, f"--json --idempotent {line}")
        return ran.status, ran.json.get("changed") if ran.status == 0 else None

    return run


def test_setup_compares_all_that_it_names(cluster, again):
    address = cluster.config.node(2).addresses[0]
    for same in (
        f"{SETUP} --profile standard",
        f"cluster setup sim n1 n2={address.host} n3",
        f"cluster setup sim n1 n2={address.host}:{address.port} n3 quorum votes.n1=1",
    ):
        assert again(same) == (0, False)
    for other in (
        "cluster setup sim n1 n2",
        "cluster setup sim n1 n2=192.0.2.77 n3",
        f"cluster setup sim n1 n2={address.host}:7 n3",
        f"cluster setup sim n1 n2={address.host},192.0.2.77 n3",
    ):
        assert again(other) == (3, None)
        assert again(f"{other} --update") == (1, None)
    for other in (f"{SETUP} --profile wan", f"{SETUP} quorum auto_tie_breaker=1"):
        assert again(other) == (3, None)
        assert again(f"{other} --update --dry-run") == again(f"{other} --update") == (0, True)
        assert again(other) == (0, False)


@pytest.mark.slow
def test_renaming_the_cluster_to_its_current_name_changes_nothing(again):
    assert again("cluster rename sim") == (0, False)


def test_modgroup_compares_the_place_in_the_group(again):
    for line in ("group g a b", "modgroup g add c before b", "modgroup g remove a"):
        assert again(f"configure {line}") == (0, True)
        assert again(f"configure {line}") == (0, False)
    assert again("configure modgroup g add c") == (0, False)
    assert again("configure modgroup g add c after b") == (3, None)
    assert again("configure modgroup g add c after b --update") == (0, True)
    assert again("configure modgroup g add c after nothing")[0] == 1
    assert again("configure rename nothing nobody")[0] == 1


@pytest.mark.slow
def test_a_change_that_was_undone_is_not_reported_as_kept(cluster, again):
    assert again("property set batch-limit=3 --confirmed=5m") == (0, True)
    assert again("config keep") == (0, True)
    assert again("config keep") == again("config keep last") == (0, False)
    assert again("property set batch-limit=4 --confirmed=2s") == (0, True)
    cluster.run(5000)
    name = cluster.machines[1].node.member.ledger.history.find("last").turns[1]
    assert again("config keep") == again(f"config keep {name}") == (1, None)
    assert again("config keep 999") == (1, None)


@pytest.mark.slow
@pytest.mark.parametrize(
    "line",
    [
        "cluster link remove 1",
        "cluster node delete-guest g1",
        "cluster node delete-remote r1",
        "cluster node remove n9",
        "lock release backup",
    ],
)
def test_removing_what_is_gone_succeeds(line, again, cluster, typed):
    assert again(line) == (0, False)
    assert typed(cluster, 1, line).status == 1


def test_a_remote_node_is_not_a_guest_to_remove(typed):
    cluster = RemoteCluster(1, 1, profile="fast", properties=UNFENCED)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    name = cluster.add_remote().name
    ran = typed(cluster, 1, f"--json --idempotent cluster node delete-guest {name}")
    assert (ran.status, ran.json.get("changed")) == (0, False)


@pytest.mark.parametrize(
    ("count", "killed"), [(1, (1,)), pytest.param(3, (1, 2, 3), marks=pytest.mark.slow), (3, (2,))]
)
def test_a_wait_after_a_restart_ends_with_a_leader(count, killed, typed):
    cluster = started(count)
    for id in killed:
        cluster.kill(id)
    for id in reversed(killed):
        cluster.run(300)
        cluster.boot(id)
    at = killed[-1]
    cluster.until(lambda: cluster.machines[at].node and cluster.machines[at].node.member, 10_000, 5)
    assert typed(cluster, at, "status wait 60").status == 0
    status = cluster.ask(at, GetStatus())
    cluster.until(lambda: status.done, 1000, 1)
    assert status.ok["cluster"]["quorate"] and status.ok["cluster"]["leader"]
    assert status.ok["nodes"][at - 1]["online"]


@pytest.mark.parametrize(
    ("rival", "answers", "word"),
    [
        ("stop-all-resources", ("y", "n"), "has changed in the meantime"),
        pytest.param(
            "is-of-no-effect", ("y",), "committed in the meantime", marks=pytest.mark.slow
        ),
    ],
)
def test_a_commit_after_the_last_read_is_in_the_plan(
    rival, answers, word, cluster, typed, monkeypatch, capsys
):
    commit = LiveSource.commit
    rivals = [rival]
    printed = []

    def overtaken(*given, **options):
        for name in rivals:
            cluster.commit(2, lambda tree, name=name: set_property(tree, name, "true"))
            cluster.run(500)
        rivals.clear()
        return commit(*given, **options)

    def session(_words):
        person = Person([], capsys.readouterr, monkeypatch)
        patch_with_importers(monkeypatch, "pcsx.cli.run", run)
        person("configure\nprimitive d ocf:pcsx:dummy")
        ran = person("commit", *answers)
        printed.append(ran.out + ran.err)
        return person.pending()

    run = cli.run
    monkeypatch.setattr(LiveSource, "commit", overtaken)
    patch_with_importers(monkeypatch, "pcsx.cli.run", session)
    assert typed(cluster, 1, "").status == answers.count("n")
    assert word in printed[0]
