"""A running cluster changes its cipher suite, whatever goes down in the middle."""

from dataclasses import replace
from random import Random

import pytest

from pcsx import protocol as ask
from pcsx.daemon.ports.dialogue import LocalEndpoint
from pcsx.ring.cipher_suites import CipherSuite, SuiteStage
from pcsx.ring.transport.first_trust import public_of
from tests.sim.cluster import Cluster, identity_of, set_property
from tests.sim.faults import Faults
from tests.sim.planning import POWER, WEB, Planning
from tests.sim.remotes.world import RemoteCluster, append_to

DEFAULT, FIPS = CipherSuite
SETTLED, PREPARE, OVERLAP = SuiteStage
slow = pytest.mark.slow


@pytest.fixture
def in_fips_mode(monkeypatch):
    """The names of the machines that allow only the suite fips from their next start on."""
    names = set()

    def make_endpoint(name, *arguments, **options):
        endpoint = LocalEndpoint(name, *arguments, **options)
        return replace(endpoint, suites=(FIPS,)) if name in names else endpoint

    monkeypatch.setattr("tests.sim.cluster.LocalEndpoint", make_endpoint)
    return names


def start(count=3, kind=Cluster, seed=1, **more):
    cluster = kind(seed, count, resources=WEB + POWER, **more)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    return cluster


def member_of(cluster, id):
    return cluster.machines[id].node.member


def config_of(cluster):
    return cluster.members()[0].node.member.cluster_state.config


def leader_of(cluster):
    return cluster.members()[0].node.member.cluster_state.leader


def reply(cluster, request, at=0):
    call = cluster.ask(at or cluster.members()[0].id, request)
    cluster.until(lambda: call.done, 30_000, step_ms=5)
    return call.replies[-1]


def answer(cluster, request, at=0):
    result = reply(cluster, request, at)
    assert "ok" in result, result
    return result["ok"]


def refusal(cluster, request, at=0):
    return reply(cluster, request, at)["error"]["message"]


def await_stage(cluster, suite, stage, within_ms=60_000):
    def is_reached():
        configs = [machine.node.member.cluster_state.config for machine in cluster.members()]
        return all((config.suite, config.suite_stage) == (suite, stage) for config in configs)

    cluster.until(is_reached, within_ms, step_ms=10)


def change(cluster, suite=FIPS):
    answer(cluster, ask.CipherSet(suite))
    await_stage(cluster, suite, SETTLED)


def begin_until(cluster, stage):
    answer(cluster, ask.CipherSet(FIPS))
    await_stage(cluster, DEFAULT if stage is PREPARE else FIPS, stage)


def session_suites(cluster):
    peers = [peer for m in cluster.members() for peer in m.heart.ring.peers.values()]
    return {channel.suite for peer in peers for channel in peer.association.channels}


def disturbances(cluster):
    """Return how often a view was installed, or an agent started or stopped something."""
    words = (" ring view ", "_start_0", "_stop_0", "witness is lost")
    return sum(any(word in line for word in words) for line in cluster.trace)


def unplug(cluster, id):
    """End the daemon of a node and cut it off, so that fencing does not bring it back."""
    cluster.partition((id,), tuple(set(cluster.machines) - {id}))
    cluster.power_off(id)


def plug_in(cluster, id):
    cluster.partition()
    if not cluster.machines[id].is_up:
        cluster.boot(id)


def await_all(cluster, count):
    cluster.until(lambda: len(cluster.members()) == count and cluster.at_rest(), 90_000)


def follower_of(cluster):
    return min({1, 2, 3} - {leader_of(cluster)})


@pytest.mark.parametrize("count", [pytest.param(1, marks=slow), pytest.param(2, marks=slow), 3])
def test_suite_changes_there_and_back_without_a_new_view(count):
    cluster = start(count, profile="fast")
    before = disturbances(cluster)
    place = cluster.active("web")
    for suite in (FIPS, DEFAULT):
        change(cluster, suite)
        cluster.run(700)
        assert session_suites(cluster) <= {suite}
        keys = [(public_of(identity_of(id), suite),) for id in cluster.machines]
        assert [node.keys for node in config_of(cluster).nodes] == keys
    assert (disturbances(cluster), cluster.active("web")) == (before, place)
    assert answer(cluster, ask.CipherSet(DEFAULT))["changed"] is False


@slow
def test_nodes_restart_in_fips_mode_after_the_change_and_block_the_way_back(in_fips_mode):
    cluster = start()
    change(cluster)
    for machine in cluster.machines.values():
        in_fips_mode.add(machine.name)
        cluster.power_off(machine.id)
    cluster.boot()
    await_all(cluster, 3)
    assert "n2 is in FIPS mode" in refusal(cluster, ask.CipherSet(DEFAULT))
    assert config_of(cluster).suites == (FIPS,)


@slow
def test_stopped_node_in_fips_mode_refuses_to_start_in_the_default_suite(in_fips_mode):
    cluster = start(1)
    answer(cluster, ask.NodeStop())
    cluster.kill(1)
    in_fips_mode.add("n1")
    cluster.boot(1)
    assert "does not allow in FIPS mode" in str(reply(cluster, ask.NodeStart(), at=1))


@slow
def test_offline_node_and_unknown_suite_are_refused():
    cluster = start()
    unplug(cluster, 3)
    cluster.run(8000)
    assert "n3 is offline" in refusal(cluster, ask.CipherSet(FIPS))
    assert "cipher suite" in refusal(cluster, ask.CipherSet("aes"))


def lose_node_in(stage, *, is_leader=False, has_saved_stage=False):
    cluster = start(profile="fast")
    victim = leader_of(cluster) if is_leader else follower_of(cluster)
    begin_until(cluster, stage)
    disk = cluster.machines[victim].disk
    if has_saved_stage:
        cluster.until(lambda: disk.snapshot.config.suite_stage is not SETTLED, 1000, step_ms=1)
    unplug(cluster, victim)
    disk.failing = "no power"  # so that it stays down
    cluster.run(4000)
    return cluster, victim


def revive(cluster, id):
    cluster.machines[id].disk.failing = ""
    cluster.partition()
    cluster.power_off(id)
    cluster.boot(id)
    await_all(cluster, 3)


@pytest.mark.parametrize("is_leader", [False, True])
@pytest.mark.parametrize("stage", [PREPARE, OVERLAP])
@slow
def test_change_waits_for_a_lost_node_and_finishes_when_it_returns(stage, is_leader):
    cluster, victim = lose_node_in(stage, is_leader=is_leader)
    status = answer(cluster, ask.CipherStatus())
    assert (status["stage"], list(status["waits_for"])) == (stage, [f"n{victim}"])
    assert cluster.active("web")
    if stage is OVERLAP:
        assert "must be allowed to finish" in refusal(cluster, ask.CipherSet(DEFAULT))
    revive(cluster, victim)
    await_stage(cluster, FIPS, SETTLED)


@slow
def test_waiting_change_refuses_new_keys_and_can_be_cancelled():
    cluster, victim = lose_node_in(PREPARE)
    for request in (ask.ClusterToken(), ask.NodeKeyRotate(), ask.RemoteAdd("r", "10.0.0.9")):
        assert "changing its cipher suite" in refusal(cluster, request)
    change(cluster, DEFAULT)
    revive(cluster, victim)
    await_stage(cluster, DEFAULT, SETTLED)
    change(cluster)


@slow
def test_removal_of_the_lost_node_completes_the_change():
    cluster, victim = lose_node_in(PREPARE)
    answer(cluster, ask.NodeRemove(f"n{victim}", force=True))
    await_stage(cluster, FIPS, SETTLED)
    assert not any(machine.heart.ring.removed_peers for machine in cluster.members())


@slow
@pytest.mark.parametrize("stage", [PREPARE, OVERLAP])
def test_node_that_missed_a_stage_and_a_cluster_key_returns_in_fips_mode(stage, in_fips_mode):
    # A node that has saved no stage of the change accepts only the old suite.
    cluster, victim = lose_node_in(stage, has_saved_stage=True)
    answer(cluster, ask.KeyRotate())
    cluster.until(lambda: answer(cluster, ask.KeyStatus())["stage"] == "settled", 120_000, 2000)
    in_fips_mode.add(f"n{victim}")
    revive(cluster, victim)
    await_stage(cluster, FIPS, SETTLED)


@slow
def test_change_waits_for_a_node_whose_disk_has_not_stored_the_stage():
    cluster = start()
    victim = follower_of(cluster)
    cluster.hang_disk(victim, 4000)
    answer(cluster, ask.CipherSet(FIPS), at=leader_of(cluster))
    cluster.run(3000)
    waits = answer(cluster, ask.CipherStatus(), at=leader_of(cluster))["waits_for"]
    assert waits == {f"n{victim}": "has not saved the current stage of the change yet"}
    await_stage(cluster, FIPS, SETTLED)


@slow
def test_node_that_loses_its_log_after_the_change_returns():
    cluster = start()
    change(cluster)
    cluster.run(1000)
    victim = follower_of(cluster)
    cluster.power_off(victim)
    cluster.machines[victim].disk.rot()
    cluster.boot(victim)
    await_all(cluster, 3)
    cluster.until(lambda: not member_of(cluster, victim).ring.log.amnesiac, 30_000)


@slow
def test_backup_from_before_the_change_stays_out_and_says_why():
    cluster = start()
    backup = cluster.machines[3].disk.copy()
    change(cluster)
    cluster.power_off(3)
    cluster.machines[3].disk = backup
    cluster.lost_disks.add(3)
    cluster.judge.after = cluster.judge.on_member_created = lambda _machine: (
        None
    )  # its counters went back
    cluster.boot(3)
    cluster.until(lambda: "rejected the cipher suite default" in cluster.tail(), 60_000)
    assert 3 not in member_of(cluster, 1).cluster_state.members


@slow
def test_keys_rotate_and_a_node_joins_under_the_fips_suite():
    cluster = start()
    old_token = answer(cluster, ask.ClusterToken())["token"]
    change(cluster)
    before = disturbances(cluster)
    answer(cluster, ask.NodeKeyRotate("n2"))
    answer(cluster, ask.KeyRotate())
    cluster.run(15_000)
    assert config_of(cluster).node(2).key == public_of(cluster.machines[2].disk.identity, FIPS)
    assert disturbances(cluster) == before

    newcomer = cluster.add()
    cluster.boot(newcomer.id)
    addresses = (f"10.0.0.{newcomer.id}",)
    assert "cipher suite" in refusal(cluster, ask.ClusterJoin(old_token, addresses), newcomer.id)
    token = answer(cluster, ask.ClusterToken())["token"]
    answer(cluster, ask.ClusterJoin(token, addresses), newcomer.id)
    await_all(cluster, 4)


@slow
@pytest.mark.parametrize("delay_ms", [0, 2, 4, 8, 12, 20])
def test_node_key_rotation_that_races_with_the_change_locks_nobody_out(delay_ms):
    cluster = start()
    cluster.ask(1, ask.CipherSet(FIPS))
    cluster.run(delay_ms)
    cluster.ask(2, ask.NodeKeyRotate())
    cluster.run(5000)
    change(cluster)
    cluster.run(3000)
    identity = cluster.machines[2].disk.identity or identity_of(2)
    assert config_of(cluster).node(2).key == public_of(identity, FIPS)
    assert cluster.at_rest()


@slow
def test_witness_follows_the_change_and_still_decides():
    cluster = start(2, Planning)
    cluster.add_witness()
    cluster.run(2000)
    cluster.witness.cut_off = {1, 2}
    assert "the witness is not responding" in refusal(cluster, ask.CipherSet(FIPS))
    cluster.witness.cut_off = set()
    cluster.run(6000)
    change(cluster)
    cluster.run(1000)
    assert config_of(cluster).witness.keys == (public_of(identity_of(999), FIPS),)
    lost = leader_of(cluster)
    unplug(cluster, lost)
    survivor = member_of(cluster, 3 - lost).cluster_state
    cluster.until(lambda: survivor.leading and survivor.quorum.quorate, 30_000)


def with_remote_service():
    cluster = start(kind=RemoteCluster)
    remote = cluster.add_remote()
    rule = f'<rsc_location id="far" rsc="web" node="{remote.name}" score="INFINITY"/>'
    cluster.edit(lambda tree: append_to(tree, "configuration/constraints", rule))
    cluster.until(lambda: cluster.active("web") == [remote.name] and cluster.at_rest(), 30_000)
    return cluster, remote


@slow
def test_remote_node_keeps_its_service_through_the_change(in_fips_mode):
    cluster, remote = with_remote_service()
    before = disturbances(cluster)
    for suite in (FIPS, DEFAULT, FIPS):
        change(cluster, suite)
        node = remote.node
        assert node._callers[node._active_stream].channel.suite is suite
        cluster.until(
            lambda node=node, suite=suite: node.credentials.config.suites == (suite,), 3000
        )
    cluster.run(15_000)
    assert (disturbances(cluster), cluster.active("web")) == (before, [remote.name])
    in_fips_mode.add(remote.name)
    cluster.power_off(remote.id)
    cluster.boot(remote.id)
    cluster.until(lambda: cluster.active("web") == [remote.name] and cluster.at_rest(), 90_000)


@slow
def test_remote_node_with_a_role_can_show_the_suite_but_not_change_it():
    cluster, remote = with_remote_service()
    assert "not allowed" in refusal(cluster, ask.CipherStatus(), at=remote.id)

    def grant_everything(tree):
        set_property(tree, "enable-acl", "true")
        permission = '<acl_permission id="all" kind="write" xpath="/cib"/>'
        role = f'<acl_role id="admin">{permission}</acl_role>'
        target = f'<acl_target id="far-node" name="{remote.name}"><role id="admin"/></acl_target>'
        append_to(tree, "configuration", f"<acls>{role}{target}</acls>")

    cluster.edit(grant_everything)
    cluster.run(2000)
    assert answer(cluster, ask.CipherStatus(), at=remote.id)["suite"] == DEFAULT
    assert "on a cluster node" in refusal(cluster, ask.CipherSet(FIPS), at=remote.id)

    victim = follower_of(cluster)
    begin_until(cluster, PREPARE)
    unplug(cluster, victim)
    cluster.machines[victim].disk.failing = "no power"  # so that it stays down
    cluster.run(20_000)
    assert f"n{victim}" in answer(cluster, ask.CipherStatus(), at=remote.id)["waits_for"]


@slow
def test_remote_node_that_does_not_answer_makes_the_command_refuse():
    cluster, remote = with_remote_service()
    cluster.switch_off(remote)
    assert f"{remote.name} is not responding" in refusal(cluster, ask.CipherSet(FIPS))


@slow
@pytest.mark.parametrize("seed", range(12))
def test_change_completes_under_random_faults(seed):
    chance = Random(seed)
    cluster = start(seed=seed, faults=Faults(loss=0.05))
    for _ in range(5):
        if cluster.members():
            cluster.ask(
                chance.choice(cluster.members()).id,
                ask.CipherSet(chance.choice(("fips", "default"))),
            )
        cluster.run(chance.randrange(1500))
        victims = chance.sample((1, 2, 3), chance.choice((1, 1, 3)))
        for id in victims:
            cluster.power_off(id)
        cluster.run(chance.randrange(5000))
        for id in victims:
            plug_in(cluster, id)
        await_all(cluster, 3)
    cluster.until(lambda: not config_of(cluster).is_changing_suite, 60_000)
    cluster.run(2000)
    assert session_suites(cluster) == {config_of(cluster).suite}
