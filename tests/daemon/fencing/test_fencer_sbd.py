"""The fencer calls a device with sbd's disks only for a node that may have a reader."""

from types import SimpleNamespace

import pytest

from pcsx.cib.nodes.fencing import Device
from pcsx.cib.state.sbd_report import ATTRIBUTE, ReaderReport
from pcsx.daemon.state.sbd_readers import SbdReaders
from tests.daemon.fencing.fencer_support import Rig
from tests.sim.cluster import configuration

READS = {ATTRIBUTE: str(ReaderReport(120, ("a1", "b2"), "/dev/c: it does not answer"))}


def rig_with(attributes: dict[str, str] | None, *params: tuple[str, str]) -> Rig:
    """Return a fencer that knows these *attributes* of the node b; None: it has never seen b."""
    nodes = (
        {} if attributes is None else {2: SimpleNamespace(attributes=attributes, recalled=False)}
    )
    cluster_state = SimpleNamespace(
        id_of=lambda name: 2,
        is_clean_down=lambda id: False,
        node_table=SimpleNamespace(nodes=nodes),
        config=configuration(2),
    )
    rig = Rig(Device("pill", "fence_sbd", params))
    rig.fencer.known.sbd_readers = SbdReaders(cluster_state)
    return rig


def test_a_node_that_was_seen_without_a_reader_is_not_fenced():
    rig = rig_with({})
    rig.fence(action="reboot")
    assert not rig.spawned and not rig.done[0].ok


def test_the_disks_decide_about_a_node_that_was_never_seen():
    rig = rig_with(None)
    rig.fence(action="reboot")
    assert rig.spawned[0].invocation.argv[-1].endswith("sbd.py") and not rig.options["reader_disks"]


@pytest.mark.parametrize(("wanted", "sent"), [("", "reboot"), ("off", "off"), ("list", "reboot")])
def test_a_reboot_is_one_message_with_time_for_msgwait(wanted, sent):
    rig = rig_with(READS, *[("pcmk_reboot_action", wanted)] * bool(wanted))
    rig.fence(action="reboot", timeout_ms=rig.fencer.limit_ms("b", "reboot"))
    assert (rig.options["action"], rig.options["reader_disks"]) == (sent, "a1,b2")
    assert rig.spawned[0].invocation.timeout_ms > 126_000
    rig.end(0)
    assert rig.done[0].ok and not rig.spawned
