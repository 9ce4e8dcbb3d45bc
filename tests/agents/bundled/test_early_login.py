"""A bundled fence agent logs in before its order, switches nothing without one, and logs out."""

import asyncio
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from pcsx.agents.types import Exit, Invocation
from pcsx.daemon.io.children import Children
from tests.agents.bundled.fake_bmc import FakeBmc
from tests.agents.bundled.fence_agents_support import call
from tests.daemon.io.held_input_support import run

AGENT = "fence_pcsx_redfish"


@pytest.fixture
def bmc(tmp_path: Path) -> Iterator[FakeBmc]:
    with FakeBmc(tmp_path) as made:
        yield made


def order(bmc: FakeBmc, action: str = "off", **more: str) -> Invocation:
    return call(AGENT, action, "n1", **{**bmc.options, **more})


def load(children: Children, off: Invocation) -> None:
    children.load(1, (off.argv, off.env), off.stdin)


async def until(holds: Callable[[], object]) -> None:
    while not holds():  # noqa: ASYNC110 (the BMC is a thread, and sets no event)
        await asyncio.sleep(0.01)


@pytest.mark.parametrize(
    ("before", "meanwhile", "action"),
    [("On", "On", "off"), ("Off", "On", "off"), ("On", "Off", "off"), ("Off", "Off", "on")],
)
def test_order_uses_the_session_that_was_opened_before(
    bmc: FakeBmc, before: str, meanwhile: str, action: str
):
    async def act(children: Children, exits: asyncio.Queue[Exit]) -> None:
        bmc.power = before
        load(children, order(bmc))
        await until(lambda: bmc.reads)
        await asyncio.sleep(0.1)
        assert bmc.power == before
        bmc.power = meanwhile
        children.spawn(1, order(bmc, action))
        assert (await exits.get()).code == 0

    run(act)
    assert (bmc.power.lower(), bmc.opened, bmc.sessions) == (action, 1, set())


def test_agent_that_is_not_needed_logs_out(bmc: FakeBmc):
    async def act(children: Children, exits: asyncio.Queue[Exit]) -> None:
        load(children, order(bmc))
        await until(lambda: bmc.sessions)
        children.kill(1)
        await until(lambda: not bmc.sessions)
        assert exits.empty()

    groups = run(act)
    assert bmc.power == "On" and [word for word, _ in groups] == ["+", "-"]


def test_agent_that_is_ended_at_work_logs_out(bmc: FakeBmc):
    async def act(children: Children, exits: asyncio.Queue[Exit]) -> None:
        children.spawn(1, order(bmc, "reboot", power_wait="60"))
        await until(lambda: bmc.power == "Off")
        children.kill(1)
        assert (await exits.get()).code == 1

    run(act)
    assert (bmc.power, bmc.sessions) == ("Off", set())


def test_failed_early_login_does_not_fail_the_order(bmc: FakeBmc):
    async def act(children: Children, exits: asyncio.Queue[Exit]) -> None:
        bmc.broken = True
        load(children, order(bmc))
        await until(lambda: bmc.opened and not bmc.sessions)
        bmc.broken = False
        children.spawn(1, order(bmc))
        assert (await exits.get()).code == 0

    run(act)
    assert (bmc.power, bmc.opened, bmc.sessions) == ("Off", 2, set())


def test_order_for_another_device_does_not_use_the_session(bmc: FakeBmc, tmp_path: Path):
    async def act(children: Children, exits: asyncio.Queue[Exit]) -> None:
        load(children, order(bmc))
        await until(lambda: bmc.reads)
        children.spawn(1, order(other))
        assert (await exits.get()).code == 0
        await until(lambda: not bmc.sessions)

    with FakeBmc(tmp_path) as other:
        run(act)
        assert (bmc.power, other.power) == ("On", "Off")


def test_login_is_never_taken_for_an_order(bmc: FakeBmc):
    login = replace(order(bmc), stdin=order(bmc).stdin + b"\0")
    ran = subprocess.run(login.argv, env=dict(login.env), input=login.stdin, capture_output=True)
    assert (ran.returncode, bmc.power, bmc.sessions) == (1, "On", set())
    assert b"no action was specified" in ran.stderr


@pytest.mark.parametrize("power", ["On", "Off"])
def test_session_that_has_expired_before_the_request_is_renewed(bmc: FakeBmc, power: str):
    async def act(children: Children, exits: asyncio.Queue[Exit]) -> None:
        bmc.power = power
        load(children, order(bmc))
        await until(lambda: bmc.reads)
        bmc.sessions.clear()
        children.spawn(1, order(bmc))
        assert (await exits.get()).code == 0

    run(act)
    assert (bmc.power, bmc.opened, bmc.sessions) == ("Off", 2, set())
