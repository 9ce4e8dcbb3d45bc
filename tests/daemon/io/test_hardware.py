"""A state directory on other hardware stays out of its cluster, until it is started there."""

import shutil
from pathlib import Path
from random import Random

import pytest

from pcsx.agents.invoke import Host
from pcsx.agents.types import Exit
from pcsx.daemon.effects import Reply, StartNewBoot
from pcsx.daemon.events import Requested
from pcsx.daemon.io import hardware, stored_node
from pcsx.daemon.io.state import StateDirectory
from pcsx.daemon.node import Brain
from pcsx.protocol import GetStatus, NodeStart
from tests.daemon.io.stored_node_support import CLUSTER, read, state
from tests.daemon.joining.key_recovery_support import me, now
from tests.daemon.joining.managers_support import ROOT, asked

__all__ = ["state"]


@pytest.fixture(autouse=True)
def sys_class(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hardware, "SYS_CLASS", tmp_path / "sys")
    install("uuid-1", "a b")


def put(path: str, text: str) -> None:
    (hardware.SYS_CLASS / path).parent.mkdir(parents=True, exist_ok=True)
    (hardware.SYS_CLASS / path).write_text(f"{text}\n")


def install(uuid: str, macs: str) -> None:
    """Let this be a machine with a bridge, and with cards of which the second is in a bond."""
    shutil.rmtree(hardware.SYS_CLASS, ignore_errors=True)
    put("dmi/id/product_uuid", uuid)
    put("net/br0/address", "on each copy")
    put("net/br0/addr_assign_type", "0")
    for number, mac in enumerate(macs.split()):
        put(f"net/eth{number}/device", "")
        put(f"net/eth{number}/addr_assign_type", "3" if number else "0")
        put(f"net/eth{number}/address", "of the bond" if number else mac)
        if number:
            put(f"net/eth{number}/bonding_slave/perm_hwaddr", mac)


@pytest.mark.parametrize(
    ("uuid", "macs", "has_address", "is_clone"),
    [
        ("uuid-2", "c d", True, True),
        ("uuid-2", "a b", False, True),
        ("", "c d", False, True),
        ("UUID-1", "a b", False, False),  # it has moved
        ("uuid-1", "c b", False, False),  # with one new card
        ("uuid-1", "c d", True, False),
        ("uuid-2", "a b", True, False),
        ("", "", False, False),  # a container
    ],
)
def test_a_machine_is_a_copy_if_two_of_uuid_cards_and_address_differ(
    state: StateDirectory, monkeypatch, uuid: str, macs: str, has_address: bool, is_clone: bool
):
    install(uuid, macs)
    monkeypatch.setattr(stored_node, "has_address", lambda _: has_address)
    stored = read(state)
    assert bool(stored.copy_reason) == is_clone == (stored.boot_record is None)


def test_a_copy_stays_out_until_it_is_started_and_is_the_node_from_then_on(state: StateDirectory):
    install("uuid-2", "c d")
    assert read(state).copy_reason and "MAC addresses" in read(state).copy_reason
    state.set_stopped(CLUSTER, on=False)
    state.open(CLUSTER)
    assert read(state).boot_record


def test_a_copy_gives_the_reason_and_the_one_command_that_makes_it_the_node(state: StateDirectory):
    install("uuid-2", "c d")
    stored = read(state)
    chance = Random(1)
    brain = Brain(
        me("a"),
        host=Host(),
        random=chance,
        entropy=chance.randbytes,
        away=stored.away,
        copy_reason=stored.copy_reason,
    )
    journal = brain.begin(now(0))
    answer = brain.step(Requested(1, 1, GetStatus().to_json(), ROOT), now(1))
    for text in (str(journal), str([each for each in answer if isinstance(each, Reply)])):
        assert "this machine is a clone" in text and "pcsx cluster start" in text
    assert any(isinstance(each, StartNewBoot) for each in asked(brain, NodeStart(), Exit(code=0)))


@pytest.mark.parametrize("content", [b"", b"[]", b'{"uuid": 1, "macs": 2}', b"\xff"])
def test_a_damaged_record_of_the_hardware_is_replaced(state: StateDirectory, content: bytes):
    (state.path / CLUSTER / "hardware.json").write_bytes(content)
    install("uuid-2", "c d")
    assert read(state).boot_record and state.last_hardware(CLUSTER) == hardware.detect()
