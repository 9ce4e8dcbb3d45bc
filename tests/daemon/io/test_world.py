"""An exception of any type in the brain's event loop ends the process at once."""

import asyncio
import errno
import threading
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest

from pcsx.daemon import effects, events
from pcsx.daemon.io import faults
from pcsx.daemon.io.request_queue import RequestQueue
from pcsx.daemon.io.world import World
from pcsx.daemon.settings import Settings
from pcsx.daemon.state import crash_records


def failed(act: Callable[[World], Any]) -> list[BaseException]:
    """Return what ended a brain in which *act* was done on the loop."""
    found: list[BaseException] = []

    async def run() -> None:
        world = World.__new__(World)
        world._is_turn_scheduled, world._exit_status, world._node = False, None, object()  # type: ignore[assignment]
        world._fail = found.append
        world._background = set()
        loop = asyncio.get_running_loop()
        world._ended = loop.create_future()
        loop.set_exception_handler(world._callback_failed)
        async with asyncio.TaskGroup() as world._tasks:
            loop.call_soon(act, world)
            await asyncio.sleep(0.05)

    asyncio.run(run())
    return found


@pytest.mark.parametrize("kind", [StopIteration, KeyError, AssertionError, OSError, MemoryError])
def test_any_exception_of_a_step_ends_the_brain(kind: type[BaseException]):
    def act(world: World) -> None:
        def take(_: object) -> None:
            raise kind

        world._take_turn = take  # type: ignore[method-assign]
        world._turn()

    assert [type(fault) for fault in failed(act)] == [kind]


def test_an_exception_of_a_background_task_or_of_a_callback_ends_the_brain():
    async def work() -> None:
        raise KeyError("task")

    def act(world: World) -> None:
        world._spawn_task(work())
        world._heart = None  # type: ignore[assignment]
        asyncio.get_running_loop().call_soon(world._receive_from_heart)

    assert {type(fault) for fault in failed(act)} == {KeyError, AttributeError}


def test_a_fault_of_a_library_or_of_one_connection_does_not_end_the_brain():
    def act(world: World) -> None:
        loop = asyncio.get_running_loop()
        loop.call_soon(lambda: [][1])
        with pytest.raises(TypeError) as caught:
            crash_records.pause_s(None)  # type: ignore[arg-type]
        assert faults.is_ours(caught.value)
        world._callback_failed(loop, {"exception": caught.value, "transport": object()})

    assert failed(act) == []


def test_the_end_of_a_thread_ends_the_brain(monkeypatch: pytest.MonkeyPatch):
    found: list[BaseException] = []
    world = World.__new__(World)
    world._fail = found.append
    monkeypatch.setattr(threading, "excepthook", world._thread_failed)
    thread = threading.Thread(target=crash_records.pause_s, args=(None,))
    thread.start()
    thread.join()
    assert len(found) == 1


def test_a_request_beyond_the_bound_is_answered_as_busy_and_no_other_event_is_lost():
    reported: list[tuple[int, int, str]] = []
    listener = SimpleNamespace(
        reply=lambda client, id, reply: reported.append((client, id, reply["error"]["message"]))
    )
    world = World.__new__(World)
    world._settings, world._listener = Settings(requests_max=2), listener  # type: ignore[assignment]
    world._client_requests = RequestQueue(2)
    world._node = None
    world._refusing = False
    nobody = events.Caller(0, 0, 1, "root")
    for id in (1, 2, 3):
        world._feed_client_event(events.Requested(7, id, {"do": "status"}, nobody))
    world._feed_client_event(events.ClientGone(7))
    assert reported == [(7, 3, "this node is busy: 2 requests from root are already queued")]
    assert [getattr(world._client_requests.take(), "id", None) for _ in range(3)] == [1, 2, None]
    assert not world._client_requests


def test_start_waits_until_the_preceding_stop_is_stored():
    writes: list[bool] = []
    is_disk_ready = threading.Event()

    def set_stopped(_cluster: str, *, on: bool, lasting: bool = True) -> None:
        if on:
            is_disk_ready.wait(20)
        writes.append(on)

    def open_cluster(_cluster: str) -> None:
        raise OSError("only the marker matters here")

    async def run() -> None:
        world = World.__new__(World)
        world._state = SimpleNamespace(  # type: ignore[assignment]
            cluster=lambda: "c", set_stopped=set_stopped, open=open_cluster
        )
        world._state_lock = asyncio.Lock()
        world._disk = None
        world._background = set()
        world.feed = lambda _event: None  # type: ignore[assignment,method-assign]
        async with asyncio.TaskGroup() as world._tasks:
            world._perform_all([effects.RememberStopped(on=True), effects.StartNewBoot(1, "c")])
            # Give the start a chance to overtake the slow write.
            await asyncio.wait(world._background, timeout=0.1, return_when=asyncio.FIRST_COMPLETED)
            is_disk_ready.set()

    asyncio.run(run())
    assert writes == [True, False]


def test_a_stop_that_cannot_be_stored_does_not_end_the_daemon(monkeypatch):
    def set_stopped(*_, **__) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    logged = []
    monkeypatch.setattr("pcsx.daemon.io.world.log", lambda _, text, __: logged.append(text))
    world = World.__new__(World)
    world._state = SimpleNamespace(cluster=lambda: "c", set_stopped=set_stopped)
    world._state_lock = asyncio.Lock()
    asyncio.run(world._remember_stopped(effects.RememberStopped(on=True)))
    assert "No space left" in logged[0]
