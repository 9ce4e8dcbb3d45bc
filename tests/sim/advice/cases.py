"""How to provoke each problem whose advice changes something.

A case that calls `read_status` then does what the problem's text asks for before the commands,
such as to repair or power off a node.
"""

import json
from collections.abc import Callable

from pcsx.cib.edit.procedures import FAILED, RUNNING, TURN
from pcsx.common import problem_kinds as kinds
from pcsx.daemon import events
from pcsx.protocol import ClusterForceNew, SearchCopies, SwapJobRecord, TicketSet
from pcsx.services.job.rules import JobRules, JobSchedule
from tests.sim import agents, reachability
from tests.sim.advice.site import SERVICE, Site
from tests.sim.commands.beside_pacemaker_support import run_pacemaker
from tests.sim.configurations import CLONE, POWER
from tests.sim.draining_support import set_memory
from tests.sim.faults import Faults
from tests.sim.guests import guest
from tests.sim.membership import new_network_support as new_network
from tests.sim.outages import answer_to, restart_all
from tests.sim.planning import Planning
from tests.sim.remotes.unseen_support import restart_cluster_nodes
from tests.sim.resources.left_running_support import stop_daemon
from tests.sim.resources.scheduler_faults_support import Poisoned, add_poison

CASES: list[tuple[kinds.ProblemKind, Callable[[Site], None]]] = []
DEVICE = ("NAME AGENT NAME=VALUE...", "power fence_pcsx_demo")
LOCK_MANAGER = """<clone id="locks">
<primitive id="dlm" class="ocf" provider="pacemaker" type="controld"/></clone>"""
REDIS = """<clone id="caches"><meta_attributes id="caches-meta">
<nvpair id="caches-p" name="promotable" value="true"/></meta_attributes>
<primitive id="cache" class="ocf" provider="heartbeat" type="redis"><instance_attributes id="c-i">
<nvpair id="c-w" name="wait_last_known_master" value="true"/></instance_attributes></primitive>
</clone>"""


def provokes(*problem_kinds: kinds.ProblemKind):
    def register(case):
        CASES.extend((kind, case) for kind in problem_kinds)
        return case

    return register


# --- fencing


@provokes(kinds.NO_FENCING)
def no_device_and_no_fencing(site):
    site.start(resources=SERVICE, stonith_enabled="false")
    site.read_status()
    site.fill_in(*DEVICE)


@provokes(kinds.FENCING_OFF)
def unused_device(site):
    site.start(stonith_enabled="false")


def _require_missing_device(site):
    if site.kind is kinds.DOWN_WITHOUT_DEVICE:
        site.start(resources=SERVICE)
    else:
        site.start(resources=SERVICE, stonith_enabled="false")
        site.must("property set stonith-enabled=true")
    site.read_status()


@provokes(kinds.NO_FENCE_DEVICE, kinds.DOWN_WITHOUT_DEVICE)
def device_is_created(site):
    _require_missing_device(site)
    site.choose("stonith create")
    site.fill_in(*DEVICE)


@provokes(kinds.NO_FENCE_DEVICE, kinds.DOWN_WITHOUT_DEVICE)
def fencing_is_given_up(site):
    _require_missing_device(site)
    site.choose("stonith-enabled=false")


@provokes(kinds.DEVICES_DISABLED)
def disabled_device(site):
    site.start()
    site.must("stonith disable power")


@provokes(kinds.WATCHDOGS_UNUSED)
def armed_watchdogs(site):
    site.start(resources=SERVICE, watchdog_ms=5000)


@provokes(kinds.WATCHDOG_CANNOT_FENCE)
def failed_stop_with_only_watchdogs(site):
    site.start(resources=SERVICE, watchdog_ms=5000, stonith_watchdog_timeout="4s")
    site.fail("stop")
    ran = site.run("resource move db")
    assert ran.status == 1
    site.read_status()
    site.repair()


def _boot_broken_standby(site):
    site.must("cluster stop n2")
    site.cluster.power_off(2)
    site.fail("monitor", "stop", on=(2,))
    site.cluster.power_on(2)
    site.read_status()


@provokes(kinds.NODE_KEPT_OFF)
def broken_standby(site):
    cluster = site.start()
    _boot_broken_standby(site)
    site.afterwards = lambda: cluster.power_on(2)


@provokes(kinds.STANDBY_STUCK)
def broken_standby_without_fencing(site):
    site.start(stonith_enabled="false")
    _boot_broken_standby(site)
    site.repair()


# --- the cluster and its nodes


@provokes(kinds.OTHER_MANAGER)
def pacemaker_started_by_mistake(site):
    run_pacemaker(cluster := site.start(), 3)
    site.read_status()
    site.choose("systemctl")
    site.programs["systemctl"] = lambda: run_pacemaker(cluster, 3, is_running=False)


@provokes(kinds.MISSING_ADDRESS, kinds.ISOLATED_BY_ADDRESS)
def renumbered_network(site):
    new_network.move(cluster := site.start(1 if site.kind is kinds.MISSING_ADDRESS else 2))
    site.read_status()
    for machine in cluster.machines.values():
        site.fill_in(f"{machine.name}=ADDRESS", f"{machine.name}={machine.host}")


@provokes(kinds.SCHEDULER_FAULT)
def change_that_crashes_the_scheduler(site):
    cluster = site.start(world=Poisoned)
    cluster.tries = False
    cluster.edit(add_poison)


@provokes(kinds.MAINTENANCE)
def cluster_in_maintenance(site):
    site.start()
    site.must("maintenance on")


@provokes(kinds.NODE_MAINTENANCE)
def node_in_maintenance(site):
    site.start()
    site.must("node maintenance n3")


@provokes(kinds.NODE_STANDBY)
def node_in_standby(site):
    site.start()
    site.must("node standby n3")


@provokes(kinds.NODE_STOPPED)
def stopped_node(site):
    site.start()
    site.must("cluster stop n3")


@provokes(kinds.FENCING_IN_MAINTENANCE)
def node_lost_in_maintenance(site):
    cluster_in_maintenance(site)
    site.cluster.power_off(3)


@provokes(kinds.RECOVERY_IN_MAINTENANCE)
def node_shut_down_in_maintenance(site):
    cluster_in_maintenance(site)
    stop_daemon(site.cluster, 3)
    site.cluster.run(2000)
    site.cluster.power_off(3)


@provokes(kinds.LEFT_RUNNING)
def daemon_stopped_in_maintenance(site):
    cluster = site.start(resources=SERVICE, stonith_enabled="false")
    site.must("maintenance on")
    stop_daemon(cluster, 3)
    site.must("maintenance off")
    site.monkeypatch.setattr("pcsx.status.fencing_status.RESTART_S", 1)
    site.read_status()
    cluster.switch_off(site.home)


@provokes(kinds.NODE_LOST, kinds.LOCKS_BLOCKED)
def node_lost_without_fencing(site):
    resources = SERVICE + LOCK_MANAGER
    cluster = site.start(3, resources, stonith_enabled="false", no_quorum_policy="freeze")
    cluster.partition((1, 2), (3,))
    site.read_status()
    cluster.switch_off(site.home)


@provokes(kinds.NODE_LOST)
def partner_lost_without_fencing(site):
    site.start(2, SERVICE, stonith_enabled="false").switch_off(site.home)


@provokes(kinds.NODE_MUST_REJOIN)
def cluster_restarted_without_a_node(site):
    restart_all(cluster := site.start(2, stonith_enabled="false"), boot=(1,))
    cluster.run(1500)
    answer_to(cluster, 1, ClusterForceNew(("n2",)))
    site.read_status()
    cluster.boot(2)
    cluster.until(lambda: site.home.node.life_cycle.superseded_reason, 20_000)
    site.desk = 2


@provokes(kinds.ROLLING_UPDATE, kinds.UPDATE_FAILED)
def abandoned_update(site):
    site.start()
    phase = FAILED if site.kind is kinds.UPDATE_FAILED else RUNNING
    site.must(f"node attribute n3 standby=on '{TURN}={phase} 2026-01-01T00:00:00+00:00 online'")


@provokes(kinds.STATE_DELETED)
def deleted_state_directory(site):
    cluster = site.start()
    for _ in range(2):
        cluster.deliver(site.home, events.DiskChecked("gone"))
        cluster.run(4500)
    site.afterwards = lambda: cluster.switch_off(site.home)


@provokes(kinds.WITNESS_OF_ONE_NODE)
def witness_left_with_one_node(site):
    site.start(2, world=Planning).add_witness()
    site.must("cluster node remove n2")
    site.cluster.switch_off(site.home)


def _unmanage_remote_node(site):
    cluster = site.start(stonith_enabled="false")
    remote = cluster.add_remote()
    cluster.prefer("db", remote.name)
    cluster.until(lambda: cluster.active("db") == [remote.name], 20_000)
    site.must(f"resource unmanage {remote.name}")
    return remote


@provokes(kinds.REMOTE_UNSEEN)
def remote_node_not_reconnected(site):
    remote = _unmanage_remote_node(site)
    restart_cluster_nodes(site.cluster)
    site.cluster.run(10_000)
    site.read_status()
    site.cluster.switch_off(remote)


def _lose_host_of_remote_node(site):
    remote = _unmanage_remote_node(site)
    site.cluster.switch_off(host := site.cluster.host_of(remote.name))
    site.afterwards = lambda: site.must(f"stonith confirm {host.name}")  # a problem of its own
    site.desk = site.cluster.members()[0].id
    site.read_status()
    return remote


@provokes(kinds.HELD)
def remote_node_is_reconnected(site):
    _lose_host_of_remote_node(site)
    site.choose("resource manage")


@provokes(kinds.HELD)
def remote_node_is_powered_off(site):
    remote = _lose_host_of_remote_node(site)
    site.cluster.switch_off(remote)
    site.choose("stonith confirm")


# --- services


@provokes(kinds.HELD_BY_PROBE)
def service_that_can_be_neither_stopped_nor_probed(site):
    site.start()
    site.must("resource update db op stop on-fail=ignore")
    site.fail("stop", "monitor")
    site.cluster.prefer("db", "n2")
    site.read_status()
    site.cluster.judge.stop_by_hand(site.home, "db")


@provokes(kinds.HELD_BY_REMOVED)
def service_on_a_removed_node(site):
    site.start(count=4)
    site.must("node maintenance n4", "cluster node remove n4 --force")
    site.read_status()
    site.cluster.switch_off(site.home)


def _start_by_hand(site, resource):
    site.cluster.machines[2].services[resource] = "started"
    answer_to(site.cluster, 1, SearchCopies())


@provokes(kinds.EXTRA_COPY)
def second_instance(site):
    site.start(world=Planning).judge.exclusive.clear()
    _start_by_hand(site, "db")


@provokes(kinds.STARTED_BY_HAND, kinds.EXTRA_INSTANCE)
def instance_where_none_belongs(site):
    site.start(resources=SERVICE + CLONE + POWER)
    is_disabled = site.kind is kinds.STARTED_BY_HAND
    site.must("resource disable all" if is_disabled else "resource ban all n2")
    _start_by_hand(site, "sentry")


@provokes(kinds.FAILED_OPERATION)
def crashed_service(site):
    site.start()
    del site.home.services["db"]


@provokes(kinds.FAILED_AND_STOPPED)
def service_disabled_after_a_crash(site):
    crashed_service(site)
    site.cluster.run(6000)
    site.must("resource disable db")
    site.afterwards = lambda: site.must("resource enable db")


@provokes(kinds.BLOCKED)
def failed_stop_without_fencing(site):
    site.start(stonith_enabled="false")
    site.fail("monitor", "stop")
    site.read_status()
    site.repair()


@provokes(kinds.NOT_RECOVERED)
def slow_recovery(site):
    site.start().delays_ms[3, "db", "stop"] = 10_000
    site.fail("monitor")
    site.read_status()
    site.repair()


@provokes(kinds.SUSPENDED)
def service_that_gets_nodes_fenced(site):
    cluster = site.start()
    site.must("resource ban db n1")
    site.fail("start", "stop", on=(2, 3))
    del site.home.services["db"]
    cluster.until(lambda: cluster.machines[1].member.ledger.failure_fencings.kept_off, 90_000)
    cluster.until(lambda: len(cluster.members()) == 3 and cluster.at_rest(), 60_000)
    site.must("resource disable db")
    site.read_status()
    site.repair()
    site.afterwards = lambda: site.must("resource enable db")


@provokes(kinds.FAILOVER_AT_RISK)
def forgotten_ban_on_the_standby(site):
    site.start(2, world=Planning)
    site.must("resource ban db n2")


@provokes(kinds.PRIMARY_IN_STANDBY)
def last_primary_in_standby(site):
    site.start(resources=SERVICE + REDIS + POWER)
    site.must(
        "node attribute n3 master-cache=10",
        "property set cache_REPL_INFO=n3 --force",
        "node standby n3 --force",
    )


@provokes(kinds.TICKET_EXPIRED)
def ticket_not_renewed(site):
    cluster = site.start()
    expires = int(site.home.clock.now(cluster.now_ms).wall.timestamp()) + 2
    answer_to(cluster, 1, TicketSet("sales", (("granted", "true"), ("expires", str(expires)))))
    site.programs["booth"] = lambda: None


@provokes(kinds.NO_CARRIER)
def unplugged_interface(site):
    site.start(world=Planning)
    site.report(lambda machine: {"disconnected": {"db": "eth1"}} if machine is site.home else {})
    site.afterwards = lambda: site.report(lambda _machine: {})  # the simulator runs no link check


def _fail_migration(site):
    cluster = site.start(resources=guest("db") + POWER)
    cluster.faults = Faults(migration_fails=1.0, migration_failures=("refused",))
    if site.kind is kinds.GUEST_HOST_UNKNOWN:
        site.fail("monitor", on=(1, 2))
    site.must("node standby n3")
    site.read_status()
    cluster.faults = Faults()


@provokes(kinds.MIGRATION_FAILED)
def refused_migration(site):
    _fail_migration(site)


@provokes(kinds.GUEST_HOST_UNKNOWN)
def failed_probe_after_a_migration(site):
    _fail_migration(site)
    site.repair()
    site.afterwards = lambda: site.must("resource enable db")


@provokes(kinds.NO_GUEST_MEMORY)
def guest_too_large_for_other_hosts(site):
    cluster = site.start(resources=guest("db", mib=4096).replace('"1h"', '"5s"') + POWER)
    cluster.edit(lambda tree: set_memory(tree, {"n1": 1024, "n2": 1024, "n3": 8192}))
    site.must("node standby n3 --force")


@provokes(kinds.NEVER_REACHED)
def port_for_clients_only(site):
    class Unrouted(reachability.Network):
        unrouted = frozenset({"n1", "n2", "n3"})

    site.start(resources=reachability.GROUP + SERVICE + POWER, world=Unrouted)
    site.cluster.run(10_000)


@provokes(kinds.LOCAL_DATA)
def dispensable_local_data(site):
    def search(machine):
        cib = machine.member.cluster_state.ledger.replica.cib
        is_declared = cib.tree.find(".//nvpair[@name='pcsx-data'][@value='none']") is not None
        return {} if is_declared else {"local_data": {"db": ["/var/lib/db"]}}

    site.start(world=Planning)
    site.report(search)
    site.read_status()
    site.choose("pcsx-data=none")


@provokes(kinds.HELD_BY_DATA)
def dispensable_data_of_a_held_application(site):
    def search(machine):
        cib = machine.member.cluster_state.ledger.replica.cib
        is_declared = cib.tree.find(".//nvpair[@name='pcsx-data'][@value='none']") is not None
        if is_declared or "db" not in machine.services:
            return {}
        return {"local_data": {"db": ["/var/lib/db"]}, "watched_data": ["db"]}

    site.start(world=Planning)
    site.run("resource meta db pcsx-data=required")
    site.report(search)
    site.read_status()
    site.choose("pcsx-data=none")


@provokes(kinds.DEPLOY_ROLLED_BACK)
def failed_deploy(site):
    site.start(resources=f'<group id="shop">{SERVICE}</group>{POWER}')
    site.must("resource meta shop 'pcsx-rolled-back=its start failed'")
    site.read_status()
    site.choose("pcsx-rolled-back=")


# --- jobs


@provokes(kinds.JOB_MISSED, kinds.JOB_CUT_SHORT, kinds.JOB_CLOCK)
def job_after_a_failover(site):
    job = '<primitive id="backup" class="ocf" provider="pcsx" type="job"/>'
    cluster = site.start(resources=SERVICE + POWER + job)

    def rules_at(now_s: int) -> JobRules:
        return JobRules("n1", now_s, JobSchedule(["x"]), lambda _, at_s, _n: [at_s + 5, at_s + 50])

    record = rules_at(10).claim(rules_at(1).take_over(None), "a", is_requested=False)
    record = rules_at(1 << 33).claim(record, "b", is_requested=False)
    cluster.ask(1, SwapJobRecord("backup", 0, json.dumps(record)))
    site.read_status()
    site.choose("job clear")


# --- alerts


class _BrokenAlert(agents.AgentModel):
    def result(self, call):
        return agents.FAILED if "CRM_alert_kind" in call.env else None


@provokes(kinds.ALERT_FAILING)
def failing_alert_agent(site):
    site.start().agent_models.append(_BrokenAlert())
    site.must("alert create id=page path=/bin/true", "node standby n3")
    site.read_status()
    site.cluster.agent_models.pop()


@provokes(kinds.ALERT_UNSENDABLE)
def missing_alert_agent(site):
    site.start(world=Planning)
    site.must("alert create id=page path=/bin/true")
    faults = {"page": "its agent is missing"}
    site.report(lambda _machine: {"alerts": dict(faults)})
    site.read_status()
    faults.clear()
