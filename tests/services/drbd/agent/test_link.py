"""A connected mirror switches to IPsec without losing a packet."""

from itertools import product

import pytest

from pcsx.services.drbd.agent.link import LinkStage, choose_stage, parse_link
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.volume.agent.encryption import MirrorLink

HOST = '<host name="{}"><volume vnr="0"/><address family="ipv4" port="{}">{}</address></host>'
FIRST = HOST.format("N1", 7789, "192.0.2.1")
SECOND = HOST.format("n2", 7789, "192.0.2.2")


def take_turns(turns: tuple[int, ...], can_receive: tuple[bool, bool]) -> list[LinkStage]:
    stages = [LinkStage.CLEAR, LinkStage.CLEAR]
    for end in turns:
        other = 1 - end
        stages[end] = choose_stage(
            stages[end], stages[other], has_received=can_receive[end], is_connected=True
        )

        assert stages[end] < LinkStage.SENDS or can_receive[other]
        assert stages[end] < LinkStage.CLOSED or stages[other] >= LinkStage.SENDS
    return stages


@pytest.mark.parametrize("can_receive", [*product((False, True), repeat=2)])
def test_no_order_of_monitors_interrupts_the_connection(can_receive: tuple[bool, bool]):
    for turns in product((0, 1), repeat=5):
        stages = take_turns((*turns, 0, 1, 0, 1), can_receive)
        assert (stages == [LinkStage.CLOSED] * 2) == all(can_receive)


def test_mirror_that_is_not_connected_is_closed_at_once():
    clear = LinkStage.CLEAR
    assert choose_stage(clear, clear, has_received=False, is_connected=False) is LinkStage.CLOSED


def test_link_has_the_addresses_of_drbd_and_the_names_of_the_cluster():
    link = parse_link(FIRST + SECOND, "r0", "n2", ["n1", "n2", "n3"])
    assert link == MirrorLink("r0", 7789, "n2", "192.0.2.2", "n1", "192.0.2.1")


@pytest.mark.parametrize(
    "dump",
    [
        FIRST,
        FIRST + HOST.format("n2", 7790, "192.0.2.2"),
        FIRST + HOST.format("elsewhere", 7789, "192.0.2.2"),
        FIRST + SECOND + HOST.format("n3", 7789, "192.0.2.3"),
        FIRST + '<host name="n2"></host>',
    ],
)
def test_other_layout_is_refused(dump: str):
    with pytest.raises(ActionFailed, match="between two cluster nodes"):
        parse_link(dump, "r0", "n1", ["n1", "n2", "n3"])
