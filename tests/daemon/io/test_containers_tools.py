"""Tools in containers are answered by pipes, and nothing that is no pipe is read or written."""

import asyncio
import os
import shutil
import threading
from collections.abc import Callable
from pathlib import Path

import pytest

from pcsx.agents.types import Exit
from pcsx.daemon.events import Requested
from pcsx.daemon.io import containers
from pcsx.daemon.io.containers import ContainerPipes

SAID = {"ok": {"status": 3, "stdout": "one\ntwo", "stderr": "why\n"}}


def unasked(child: int, exit: Exit) -> None:
    raise AssertionError(f"{child} ended with {exit}")


def served(place: Path, act: Callable[[Path], None], words: str) -> list[Requested]:
    """Return what a line in the pipe `ask` asks for; each request is answered with `SAID`."""
    heard: list[Requested] = []

    async def run() -> None:
        doors = ContainerPipes(place / "tools", place, heard.append, unasked)
        await doors.open("c", "box-0", fresh=False)
        act(place / "c")
        with (place / "c/ask").open("wb", buffering=0) as ask:
            ask.write(f"{words}\n".encode())
        await asyncio.sleep(0.02)
        for request in heard:
            doors.reply(request.client, SAID)
        await asyncio.sleep(0.05)
        doors.close("c")

    asyncio.run(run())
    return heard


def test_a_tool_gets_status_output_and_errors(tmp_path: Path):
    pipes: list[int] = []

    def listen(directory: Path) -> None:
        os.mkfifo(directory / "r7")
        pipes.append(os.open(directory / "r7", os.O_RDONLY | os.O_NONBLOCK))

    line = "\x1f".join(("r7", "crm_attribute", "sql", "", "-n", "a b", "-G"))
    (request,) = served(tmp_path, listen, line)
    assert request.request["words"] == ("-n", "a b", "-G")
    assert dict(request.request["env"]) == {"OCF_RESOURCE_INSTANCE": "sql", "PCSX_NODE": "box-0"}
    assert request.caller.container == "box-0"
    assert os.read(pipes[0], 100) == b"3 2\none\ntwo\nwhy\n"


def called(place: Path, shell: str, *words: str) -> tuple[int | None, list[Requested]]:
    """Return the exit status of the real `crm_attribute` of a container, and its requests."""
    heard: list[Requested] = []

    async def run() -> int | None:
        def answer(request: Requested) -> None:
            heard.append(request)
            doors.reply(request.client, SAID)

        doors = ContainerPipes(place / "tools", place, answer, unasked)
        await doors.open("io", "box-0", fresh=False)
        tool = place / "tools/crm_attribute"
        tool.write_text(tool.read_text().replace("/run/pcsx", str(place)))
        child = await asyncio.create_subprocess_exec(*shell.split(), tool, *words)
        await asyncio.wait_for(child.wait(), 60)
        doors.close("io")
        return child.returncode

    return asyncio.run(run()), heard


NEEDS_BUSYBOX = pytest.mark.skipif(not shutil.which("busybox"), reason="needs busybox")
SHELLS = ["sh", "bash", pytest.param("busybox sh", marks=NEEDS_BUSYBOX)]


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize(
    "words",
    [(), ("",), ("-v", "one\ntwo\n", "-l", "reboot"), ("a\x1fb\x1en", "\n\x1e", "*[é]\\\n$x ", "")],
)
def test_arguments_arrive_as_they_were_given(tmp_path: Path, shell: str, words: tuple[str, ...]):
    status, (request,) = called(tmp_path, shell, *words)
    assert (status, request.request["words"]) == (3, words)


def test_a_call_that_is_too_long_is_refused_as_a_whole(tmp_path: Path):
    assert called(tmp_path, "sh", "-v", "x" * 70_000) == (64, [])


def test_a_link_in_place_of_a_pipe_is_not_followed(tmp_path: Path):
    secret = tmp_path / "secret"
    secret.write_text("r7\x1fcrm_node\x1f\x1f\x1f\n")
    (tmp_path / "c").mkdir()
    (tmp_path / "c/ask").symlink_to(secret)

    def lay_links(directory: Path) -> None:
        (directory / "r7").symlink_to(secret)

    heard = served(tmp_path, lay_links, "r7\x1fcrm_node\x1f\x1f\x1f-l")
    assert [request.request["words"] for request in heard] == [("-l",)]
    assert secret.read_text().startswith("r7")


def test_only_tools_of_agents_are_served(tmp_path: Path):
    for line in ("r7\x1fstonith_admin\x1f\x1f\x1f-F", "../r7\x1fcrm_node\x1f\x1f\x1f-l", "x"):
        assert served(tmp_path, lambda directory: None, line) == []


def test_a_disk_that_hangs_does_not_delay_the_daemon(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    answers = threading.Event()
    writes = []

    def hang(place: Path) -> None:
        writes.append(place)
        assert answers.wait(20)

    monkeypatch.setattr(containers, "install", hang)

    async def run() -> None:
        doors = ContainerPipes(tmp_path / "tools", tmp_path, lambda _: None, unasked)
        first = asyncio.create_task(doors.open("c", "box-0", fresh=True))
        second = asyncio.create_task(doors.open("d", "box-1", fresh=True))
        left = asyncio.create_task(doors.remove("c"))
        for _ in range(5):
            await asyncio.sleep(0.001)  # other work goes on
        assert not first.done() and not second.done()
        answers.set()
        await asyncio.gather(first, second, left)
        doors.close("d")

    asyncio.run(run())
    assert writes == [tmp_path / "tools"]
    assert not (tmp_path / "c").exists() and (tmp_path / "d/ask").is_fifo()


def test_scripts_that_cannot_be_written_are_tried_again(tmp_path: Path):
    async def run() -> None:
        doors = ContainerPipes(tmp_path / "file/tools", tmp_path, lambda _: None, unasked)
        (tmp_path / "file").write_text("")
        with pytest.raises(OSError):
            await doors.open("c", "box-0", fresh=True)
        (tmp_path / "file").unlink()
        await doors.open("c", "box-0", fresh=True)
        doors.close("c")

    asyncio.run(run())
    assert (tmp_path / "file/tools/crm_master").stat().st_mode & 0o777 == 0o755


def test_a_call_beyond_the_limit_is_refused(tmp_path: Path, monkeypatch, capfd):
    monkeypatch.setattr(containers, "OPEN_CALLS_MAX", 0)
    status, heard = called(tmp_path, "sh", "-G")
    assert status in (1, 102) and not heard
    assert "calls are pending" in capfd.readouterr().err
