"""`ocf:pcsx:vm` takes over a running guest of `VirtualDomain` without a restart."""

from pcsx.catalog.vm import VIRTUAL_DOMAIN, VM_AGENT
from pcsx.daemon.effects import Spawn
from tests.daemon.executor.executor_support import Rig
from tests.pe.small import cluster, decided, history, operation, primitive


def test_scheduler_only_deletes_the_history_of_the_old_agent():
    old = history("x", operation("x", "start", 2), agent=" ".join(VIRTUAL_DOMAIN))
    resource = primitive("x").replace('"pacemaker" type="Dummy"', '"pcsx" type="vm"')
    assert decided(cluster(resource, histories={"a": old})) == ["delete x a"]


def handed_over(probe_rc: int) -> Rig:
    rig = Rig()
    rig.obey("start", agent=VIRTUAL_DOMAIN)
    rig.end(rig.spawned()[-1])
    rig.obey("delete", agent=VM_AGENT)
    rig.obey("monitor", agent=VM_AGENT)
    rig.end(rig.spawned()[-1], probe_rc)
    return rig


def last_call(rig: Rig) -> str:
    return " ".join([call for call in rig.effects if isinstance(call, Spawn)][-1].invocation.argv)


def test_guest_that_the_new_agent_finds_is_stopped_by_it():
    rig = handed_over(0)
    assert (rig.records()[-1].agent, rig.records()[-1].rc) == (VM_AGENT, 0)
    rig.obey("stop", agent=VM_AGENT)
    assert last_call(rig).endswith("vm/agent/__main__.py stop")


def test_guest_that_the_new_agent_misses_is_stopped_before_it_counts_as_stopped():
    rig = handed_over(7)
    assert last_call(rig).endswith("VirtualDomain stop")
    rig.end(rig.spawned()[-1])
    assert (rig.records()[-1].task, rig.records()[-1].rc) == ("monitor", 7)
