"""Another cluster manager on a machine is found, and nothing starts beside it without force."""

import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import Any

import pytest

from pcsx.agents.invoke import Host
from pcsx.agents.types import Exit
from pcsx.daemon.effects import OpenStream, Reply, StartNewBoot
from pcsx.daemon.joining import managers
from pcsx.daemon.node import Brain
from pcsx.protocol import ClusterJoin, NodeInfo, NodeStart
from pcsx.ring.transport.first_trust import Token
from tests.daemon.joining.key_recovery_support import THREE, me, now
from tests.daemon.joining.managers_support import asked
from tests.daemon.joining.setup_network import SetupNetwork


@pytest.fixture
def pacemaker(tmp_path: Path) -> Iterator[None]:
    """Run a program of Pacemaker's name."""
    program = tmp_path / "pacemakerd"
    shutil.copy("/bin/sleep", program)
    running = subprocess.Popen([str(program), "60"])
    yield
    running.kill()
    running.wait()


def test_a_running_pacemaker_is_found_by_its_process(pacemaker: None):
    search_command = managers.search_command()
    ran = subprocess.run(
        search_command.argv, env=dict(search_command.env), capture_output=True, check=True
    )
    assert "Pacemaker" in managers.parse_search_output(Exit(code=0, stdout=ran.stdout)), ran.stderr


def test_nothing_is_found_where_nothing_runs():
    assert managers.parse_search_output(Exit(code=0)) == ()
    assert managers.parse_search_output(Exit(code=0, stdout=b"sleep\n")) == ()


@pytest.mark.parametrize("exit", [Exit(timed_out=True), Exit(signal=9), Exit(errno=12)])
def test_failed_search_refuses(exit: Exit):
    (unknown,) = managers.parse_search_output(exit)
    assert "cannot check" in managers.refusal("n1", (unknown,)).text


def node(*, stopped: bool = False) -> Brain:
    chance = Random(1)
    brain = Brain(
        me("n1"),
        host=Host(),
        random=chance,
        entropy=chance.randbytes,
        away=THREE if stopped else None,
        discovery=False,
    )
    brain.begin(now(0))
    return brain


TOKEN = Token(THREE.cluster, bytes(16), bytes(16), ("192.0.2.2 5450",)).to_text()


@pytest.mark.parametrize(
    ("stopped", "kind", "begun"),
    [
        (True, NodeStart, StartNewBoot),
        (False, lambda **more: ClusterJoin(TOKEN, **more), OpenStream),
    ],
)
def test_starting_and_joining_beside_pacemaker_need_force(stopped: bool, kind: Any, begun: type):
    effects = asked(node(stopped=stopped), kind())
    (reply,) = [each for each in effects if isinstance(each, Reply)]
    finding = reply.reply["error"]["facts"]["findings"][0]
    assert "Pacemaker and Corosync are running on n1" in finding["message"]
    assert finding["force_code"] == managers.CODE
    for effects in (
        asked(node(stopped=stopped), kind(force=True)),
        asked(node(stopped=stopped), kind(), Exit(code=0)),
    ):
        assert any(isinstance(each, begun) for each in effects)


def test_info_lists_them_for_check_and_import():
    (reply,) = [each for each in asked(node(), NodeInfo(managers=True)) if isinstance(each, Reply)]
    assert reply.reply["ok"]["managers"][0]["code"] == managers.CODE


def beside(network: SetupNetwork, name: str) -> None:
    acceptor = network.machines[name].acceptor
    plain = acceptor.answer_survey
    acceptor.answer_survey = lambda stream, _others, now: plain(stream, ("Pacemaker",), now)


def test_setup_is_refused_where_another_node_runs_pacemaker_unless_it_is_taken_over():
    network = SetupNetwork("n1", "n2", "n3")
    beside(network, "n3")
    network.found()
    assert "Pacemaker is running on n3" in str(network.error)
    assert network.as_it_was()
    for more in ({"force": True}, {"beside": True}):
        network = SetupNetwork("n1", "n2", "n3")
        beside(network, "n3")
        network.found(**more)
        assert network.error is None


def test_setup_with_watchdog_fencing_creates_nothing_if_a_node_has_no_watchdog():
    network = SetupNetwork("n1", "n2", "n3")
    network.found(needs_watchdog=True, force=True)
    assert "n3 has no watchdog" in str(network.error)
    assert network.as_it_was()
