"""Rights hold in tools, on stopped nodes, and for remote nodes and containers on any member."""

from dataclasses import replace

import pytest

from pcsx import protocol as ask
from pcsx.cib.changes.patch import diff
from pcsx.cib.document import Cib
from pcsx.cib.properties.attributes import with_attribute
from pcsx.daemon.remote.wire_format import encode_message
from pcsx.daemon.requests.remote_rights import SERVED, remote_node
from pcsx.daemon.state import messages
from pcsx.daemon.state.records import ActionOrder
from pcsx.daemon.state.stored_cib import stored_cib
from pcsx.pe.schedule import schedule
from pcsx.ring.port import Recovered
from tests.daemon.requests.asking import ROOT, asked, code_of, user
from tests.daemon.requests.rights_everywhere_support import CAROL, DENIED, enable_lists, tool
from tests.sim.cluster import Cluster
from tests.sim.remotes.world import RemoteCluster

RESOURCES = """<primitive id="power" class="stonith" type="fence_pcsx_demo">
<instance_attributes id="i"><nvpair id="p" name="password" value="MARKER"/></instance_attributes>
</primitive><primitive id="web" class="ocf" provider="pcsx" type="dummy"/>"""
BOB = user("bob")


@pytest.fixture(scope="module")
def cluster():
    """Three members with access lists. The remote node n4 runs `web` and a container."""
    cluster = RemoteCluster(1, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    cluster.add_remote()
    cluster.prefer("web", "n4")
    cluster.add_bundle(2, on=("n4",))
    cluster.until(lambda: len(cluster.inside()) == 2 and cluster.active("web") == ["n4"], 40_000)
    cluster.edit(enable_lists)
    cluster.until(cluster.at_rest, 20_000)
    return cluster


def ledger(cluster):
    cluster.run(200)
    return cluster.machines[1].node.member.ledger


def containers(cluster):
    """Return the machine and the caller of each container."""
    return [
        (id, replace(ROOT, container=name.partition("/")[0].replace("-podman", "")))
        for id, machine in cluster.machines.items()
        for name in machine.services
        if "/" in name
    ]


@pytest.mark.sample(3)
@pytest.mark.parametrize("at", [1, 2, 3])
def test_an_operator_s_tools_work_on_the_readable_part(cluster, at):
    for line in ("cibadmin -Q", "crm_mon -1", "crm_resource -L", "crm_resource -O"):
        text = tool(cluster, at, CAROL, line)["ok"]["stdout"]
        assert "MARKER" not in text and ("power" not in text or line == "cibadmin -Q")
        assert "web" in text or line == "crm_resource -O"
    line = f"crm_resource -r web --meta -p target-role -v {'Started' if at % 2 else 'started'}"
    assert code_of(tool(cluster, at, CAROL, line)) == 0
    assert ledger(cluster).history.find("last").change.user == "carol"
    assert code_of(tool(cluster, at, CAROL, "crm_attribute -n batch-limit -v 3")) == DENIED


def test_hidden_parameters_leave_no_digest_and_seem_unchanged(cluster):
    digests = {}
    for at, caller in ((1, ROOT), (1, CAROL), (4, ROOT)):
        cib = Cib.from_bytes(asked(cluster, at, ask.GetCib(), caller)["ok"]["cib"].encode())
        digests[at, caller] = set(cib.tree.xpath("//@op-digest"))
    assert digests[1, CAROL] == digests[4, ROOT] == {"hidden"} and "hidden" not in digests[1, ROOT]
    assert not schedule(cib, cluster.machines[1].clock.now(cluster.now_ms).wall).actions


def test_transient_attributes_follow_the_lists_one_by_one(cluster):
    assert code_of(tool(cluster, 1, CAROL, "attrd_updater -n mine -U 1")) == 0
    assert code_of(tool(cluster, 1, CAROL, "attrd_updater -n other -U 1")) == DENIED
    assert code_of(tool(cluster, 1, ROOT, "attrd_updater -n hidden -U 1")) == 0
    cluster.run(200)
    assert code_of(tool(cluster, 2, CAROL, "attrd_updater -n mine -Q -A")) == 0
    assert code_of(tool(cluster, 2, CAROL, "attrd_updater -n hidden -Q -A")) == 105


@pytest.mark.parametrize("caller", [BOB, user("pcsx")])
def test_a_user_without_a_role_sees_the_nodes_and_nothing_of_the_cib(cluster, caller):
    assert "n2 member" in tool(cluster, 1, caller, "crm_node -l")["ok"]["stdout"]
    assert code_of(tool(cluster, 1, caller, "crm_mon -1")) == DENIED


def test_a_container_has_the_rights_of_its_agent_on_any_host(cluster):
    assert 4 in dict(containers(cluster)) and len(containers(cluster)) == 2
    for at, caller in containers(cluster):
        name = caller.container
        for line in (
            "crm_attribute -N n2 -l reboot -n sql-bootstrap -v true",
            "crm_master -r sql -N n2 -l reboot -v 1",
            "crm_resource --cleanup -r sql -N n2",
            "cibadmin -Q --xpath //node_state",
            f"crm_attribute -N box-1 -l forever -n {name}-status -v SYNC",
            f"crm_attribute -N box-1 -l forever -n {name}-status -G",
            f"crm_resource -r sql -p writer -v {name}",
            f"crm_attribute --type crm_config -s replication -n sql_REPL_INFO -v {name}",
        ):
            assert code_of(tool(cluster, at, caller, line)) == 0, line
        change = ledger(cluster).history.find("last").change
        assert (change.user, change.origin) == (name, name)
        for line in (
            "crm_attribute -n enable-acl -v false",
            "crm_attribute -N n2 -l reboot -n terminate -v true",
            "attrd_updater -N n2 -n standby -s mine -U on",
            "attrd_updater -n standby --update-delay -d 1h",
            "crm_resource -r web -p state -v /etc/passwd",
            "crm_resource --fail -r power -N n2",
            "crm_resource --refresh",
        ):
            assert code_of(tool(cluster, at, caller, line)) == DENIED, line
        for line in (
            "crm_resource -r power -g password",
            "crm_resource -r power -q",
            "cibadmin -Q",
        ):
            assert "MARKER" not in str(tool(cluster, at, caller, line))


def test_a_remote_node_speaks_only_for_its_own_containers(cluster):
    (other,) = [caller for at, caller in containers(cluster) if at != 4]
    for caller in (other, replace(ROOT, container="carol")):
        assert code_of(tool(cluster, 4, caller, "crm_mon -1")) == DENIED


def test_a_remote_node_acts_under_its_own_name(cluster):
    assert asked(cluster, 4, ask.NodeInfo())["ok"]["name"] == "n4"
    status = asked(cluster, 4, ask.GetStatus())["ok"]
    assert status["cluster"]["me"] == "n4" and "MARKER" not in status["cib"]
    assert code_of(tool(cluster, 4, ROOT, "crm_resource -r web -z -p cpu -v 2")) == 0
    change = ledger(cluster).history.find("last").change
    assert (change.user, change.origin) == ("n4", "n4")
    assert code_of(tool(cluster, 4, BOB, "attrd_updater -n own -U 1")) == DENIED
    for caller in (ROOT, user("ann", "admins")):
        assert code_of(tool(cluster, 4, caller, "crm_attribute -n enable-acl -v false")) == DENIED
        assert code_of(asked(cluster, 4, ask.Fence("n1"), caller)) == DENIED


def test_a_resource_is_a_remote_node_s_own_from_the_order_to_start_it(cluster):
    cluster_state = cluster.machines[1].node.member.cluster_state
    id = cluster.remote_id("n4")
    state = cluster_state.node_table.nodes[id]
    order = ActionOrder(9, 9, 9, "new:0", "start", "new:0_start_0", ("", "", ""), (), (), 0, 1)
    state.remember_orders([order])
    assert {"new", "web"} <= set(remote_node(cluster_state, id, "").resources)
    state.answered(9, 9, 9)
    assert "new" not in remote_node(cluster_state, id, "").resources


def test_a_remote_node_is_not_a_member_even_without_access_lists():
    cluster = RemoteCluster(1, 2, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    remote = cluster.add_remote()
    cluster.until(lambda: cluster.online("n3"), 20_000)
    for request in (
        ask.ClusterToken(),
        ask.KeyRotate(),
        ask.NodeStop(),
        ask.NodeStop("n1"),
        ask.NodeRemove("n2", force=True),
        ask.ConfirmFence("n2"),
        ask.LockAcquire("x"),
        ask.StoreSet("view.node.n1.x", "1"),
        ask.RunAgent("ocf:pcsx:dummy", "start", "x"),
    ):
        assert code_of(asked(cluster, 3, request)) == DENIED, request
    assert code_of(tool(cluster, 3, ROOT, "crm_attribute -n batch-limit -v 3")) == DENIED
    assert code_of(tool(cluster, 3, ROOT, "attrd_updater -n pingd -B 1 -d 5s")) == 0
    report = encode_message(messages.NodeReleased(1))
    cluster._perform(remote, remote.node._report({"told": [report]}))
    cluster.run(5000)
    assert len(cluster.quorate()) == 2 and cluster.online("n3")


def test_no_request_of_membership_is_served_to_a_remote_node():
    words = ("key", "token", "node-", "cluster-", "link", "witness", "remote", "setup", "accept")
    assert not [kind.do for kind in SERVED if any(word in kind.do for word in words)]


def test_access_lists_hold_on_a_stopped_node():
    cluster = Cluster(1, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    call = cluster.commit(3, enable_lists)
    cluster.until(lambda: call.done, 5000)
    cib = cluster.machines[3].node.life_cycle.last_cib
    assert code_of(asked(cluster, 3, ask.NodeStop())) == 0
    for request in (ask.Destroy("sim"), ask.NodeStop("n2"), ask.NodeStart(), ask.ClusterRejoin()):
        assert {code_of(asked(cluster, 3, request, each)) for each in (BOB, CAROL)} == {DENIED}
    disk = cluster.machines[3].disk
    recovered = Recovered(disk.hard, disk.snapshot, tuple(disk.entries))
    assert stored_cib(recovered) == cib
    assert stored_cib(replace(recovered, snapshot=replace(disk.snapshot, state=b"{"))) is None
    assert code_of(asked(cluster, 3, ask.NodeStart(), user("ann", "admins"))) == 0


@pytest.mark.parametrize("at", [1, 2])
def test_operator_confirms_her_own_change_but_not_that_of_root(cluster, at):
    def on_trial(caller, name):
        cib = cluster.machines[at].node.member.ledger.replica.cib
        new = with_attribute(cib, "web", name, f"at-{at}", "meta_attributes", of="resource")
        version = cib.version
        commit = ask.Commit(
            patch=diff(cib, new).to_bytes().decode(),
            base_digest=cib.digest,
            confirm_ms=600_000,
            base=(version.admin_epoch, version.epoch, version.num_updates),
            command="test",
            client=f"{name}-{at}",
            seq=1,
        )
        assert code_of(asked(cluster, at, commit, caller)) == 0
        cluster.run(500)
        return max(cluster.machines[at].node.member.ledger.trials, key=lambda name: int(name[2:]))

    of_root = on_trial(ROOT, "theirs")
    of_carol = on_trial(CAROL, "mine")
    assert code_of(asked(cluster, at, ask.Confirm(of_root), CAROL)) == DENIED
    assert code_of(asked(cluster, at, ask.Confirm(of_carol), BOB)) == DENIED
    assert code_of(asked(cluster, 4, ask.Confirm(of_root))) == DENIED
    assert asked(cluster, at, ask.Confirm(), CAROL)["ok"] == {"kept": [of_carol]}
    assert asked(cluster, at, ask.Confirm())["ok"] == {"kept": [of_root]}
