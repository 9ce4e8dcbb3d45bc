"""A container's first process runs the calls of its host, and cannot harm the host by that."""

import asyncio
import os
from collections.abc import Callable
from pathlib import Path

import pytest

from pcsx.agents import bundled
from pcsx.agents.types import Exit, Inside, Invocation
from pcsx.daemon.io import container_calls
from pcsx.daemon.io.containers import ContainerPipes

IDLE = Path(bundled.__file__).parent / bundled.CONTAINER_SCRIPTS["idle"]


def script(place: Path) -> str:
    """Return the init script for *place*, without its signal handler, which kills all processes."""
    head, _, rest = IDLE.read_text().partition("shut_down() {")
    text = head + rest.partition("\n}\n")[2].replace("trap shut_down TERM INT", "")
    # The script runs outside a container here, where `kill -1` would hit the whole machine.
    assert "kill" not in text and "trap" not in text
    return text.replace("/run/pcsx/io", f"{place}/c")


def call(shell: str, *names: str, timeout_ms: int = 20_000, **env: str) -> Invocation:
    inside = Inside("c", ("/bin/sh", "-c", shell), names)
    return Invocation(
        ("/bin/false",), tuple(env.items()), b"", timeout_ms, inside=inside, hidden=("geheim",)
    )


def ends(
    place: Path,
    monkeypatch: pytest.MonkeyPatch,
    *calls: Invocation,
    then: Callable[[ContainerPipes], None] = lambda doors: None,
) -> list[Exit]:
    """Return how *calls* end, which run at the same time."""
    monkeypatch.setattr(container_calls, "TOOLS", place)
    (place / "io").symlink_to("c")

    async def run() -> list[Exit]:
        found = [asyncio.get_running_loop().create_future() for _ in calls]
        doors = ContainerPipes(
            place / "tools",
            place,
            lambda _: None,
            lambda child, exit: found[child].set_result(exit),
        )
        await doors.open("c", "box-0", fresh=True)
        assert not doors.call(0, calls[0])  # its first process has not said that it is ready
        first = await asyncio.create_subprocess_exec(
            "/bin/sh", "-c", script(place), start_new_session=True
        )
        try:
            async with asyncio.timeout(20):
                for _ in range(1000):
                    if doors.call(0, calls[0]):
                        break
                    await asyncio.sleep(0.01)
                assert all(doors.call(n, each) for n, each in enumerate(calls) if n)
                then(doors)
                return [await each for each in found]
        finally:
            os.killpg(first.pid, 9)
            await first.wait()
            doors.close("c")
            assert not list((place / "c").glob("*.in"))  # it may have passwords

    return asyncio.run(run())


def test_calls_end_with_status_and_output_of_the_agent(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    value = 'it\'s "one"\n$HOME `two`'
    one = call('printf %s "$A"; echo geheim why >&2; exit 7', "A", A=value, B="not passed")
    two = call("echo ${B-none}; sleep 60 & exit 0", B="not passed")
    first, second = ends(tmp_path, monkeypatch, one, two)
    assert (first.code, first.stdout.decode()) == (7, value)
    assert b"why" in first.stderr and b"geheim" not in first.stderr
    assert (second.code, second.stdout) == (0, b"none\n")


def test_a_call_is_late_or_killed_by_its_host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    late = call("sleep 60", timeout_ms=50)
    killed = call("sleep 60")
    exits = ends(tmp_path, monkeypatch, late, killed, then=lambda doors: doors.kill(1))
    assert exits[0].timed_out and exits[1].signal == 9


def test_a_container_cannot_end_the_call_of_another(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    def lie(doors: ContainerPipes) -> None:
        (name,) = doors._calls._calls
        doors._calls.ended(name, "0", -1)

    (exit,) = ends(tmp_path, monkeypatch, call("sleep 0.1; exit 3"), then=lie)
    assert exit.code == 3
