"""Quick readers and the alarm hold up nothing else of the loop."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable

import pytest

from pcsx.daemon.io.children import boottime_ms
from pcsx.daemon.io.listener import Listener
from pcsx.daemon.io.quick_loop import Alarm, QuickLoop, read_quickly
from pcsx.group_wire import pack_send, read_send
from pcsx.protocol import HEADER, GroupSend


def run(work):
    with asyncio.Runner(loop_factory=QuickLoop) as runner:
        return runner.run(asyncio.wait_for(work, 60))


def always_readable(read: Callable[[int], None]) -> tuple[socket.socket, socket.socket]:
    near, far = socket.socketpair()
    far.send(b"x")
    read_quickly(near.fileno(), read)
    asyncio.get_running_loop().add_reader(near, lambda: None)
    return near, far


def test_timers_threads_and_other_sockets_are_served_beside_an_endless_reader():
    reads = []

    async def work():
        loop = asyncio.get_running_loop()
        near, far = always_readable(reads.append)
        one, other = socket.socketpair()
        with near, far, one, other:
            await asyncio.sleep(0.02)
            one.setblocking(False)
            loop.call_later(0.01, other.send, b"other")
            return await asyncio.to_thread(lambda: b"thread"), await loop.sock_recv(one, 9)

    assert run(work()) == (b"thread", b"other")
    assert reads


def test_what_a_reader_schedules_runs_before_its_next_call():
    story = []

    async def work():
        loop = asyncio.get_running_loop()
        done = loop.create_future()

        def read(_now_ms):
            story.append("read")
            if len(story) == 1:
                loop.call_soon(story.append, "soon")
            elif len(story) == 3:
                loop.call_later(0, story.append, "later")
            else:
                done.set_result(None)

        near, far = always_readable(read)
        with near, far:
            await done
            read_quickly(near.fileno(), None)

    run(work())
    assert story == ["read", "soon", "read", "later", "read"]


@pytest.mark.parametrize("load", ["none", "reader", "callbacks"])
def test_the_alarm_rings_once_for_each_time_and_never_early(load):
    rung = []

    async def work():
        loop = asyncio.get_running_loop()
        done = loop.create_future()

        def ring(now_ms):
            assert alarm.due_ms is None
            rung.append(now_ms)
            if len(rung) < 3:
                alarm.due_ms = now_ms + 5
            else:
                done.set_result(None)

        def spin():
            if not done.done():
                loop.call_soon(spin)

        alarm = Alarm(ring, boottime_ms())
        loop.use_alarm(alarm)
        near, far = always_readable(lambda _: None) if load == "reader" else socket.socketpair()
        with near, far:
            if load == "callbacks":
                spin()
            await done
            await asyncio.sleep(0.02)
            read_quickly(near.fileno(), None)

    run(work())
    first, second, third = rung
    assert second >= first + 5 and third >= second + 5


def test_an_alarm_that_is_always_due_holds_up_no_timer():
    rung = []

    async def work():
        def ring(now_ms):
            rung.append(now_ms)
            alarm.due_ms = now_ms

        alarm = Alarm(ring, 0)
        asyncio.get_running_loop().use_alarm(alarm)
        await asyncio.sleep(0.02)

    run(work())
    assert rung


def test_the_fault_of_a_reader_goes_to_the_handler_of_the_loop():
    async def work():
        loop = asyncio.get_running_loop()
        failed = loop.create_future()
        loop.set_exception_handler(lambda _, context: failed.set_result(context["exception"]))
        near, far = always_readable(lambda _: {}["key"])
        with near, far:
            fault = await failed
            read_quickly(near.fileno(), None)
        return fault

    assert isinstance(run(work()), KeyError)


def test_a_sender_that_reads_late_gets_its_replies_in_order_and_its_end_is_seen(tmp_path):
    texts = [bytes([number]) * 100_000 for number in range(20)]

    async def work():
        gone = asyncio.Event()

        def hear(event):
            if not hasattr(event, "request"):
                gone.set()
                return
            listener.write(event.client, event.request.message)
            listener.flush()

        def client() -> bytes:
            with socket.socket(socket.AF_UNIX) as end, end.makefile("rb") as replies:
                end.connect(str(tmp_path / "s"))
                heard = b""
                for _ in range(2):
                    for text in texts:
                        end.sendall(pack_send(1, GroupSend("g", text)))
                    heard += replies.read(sum(map(len, texts)))
                end.shutdown(socket.SHUT_WR)
                return heard + replies.read()

        listener = Listener(str(tmp_path / "s"), "", hear)
        await listener.start()
        heard = await asyncio.to_thread(client)
        await gone.wait()
        await listener.stop()
        assert not asyncio.get_running_loop()._waiter.readers
        return heard

    assert run(work()) == b"".join(texts) * 2


def test_only_whole_requests_are_hurried_and_all_keep_their_order(tmp_path):
    texts = [b"%d " % number * (1 + number % 7 * 3000) for number in range(200)]
    heard, hurried = [], []

    def hurry(_client, _caller, data, _now_ms):
        """Take the first request, unless it is incomplete."""
        end = HEADER.size + HEADER.unpack_from(data)[0] if len(data) >= HEADER.size else 1 << 30
        if end > len(data):
            return data
        hurried.append(read_send(data[HEADER.size : end])[1].message)
        heard.append(hurried[-1])
        return data[end:]

    async def work():
        gone = asyncio.Event()

        def hear(event):
            heard.append(event.request.message) if hasattr(event, "request") else gone.set()

        listener = Listener(str(tmp_path / "s"), "", hear, hurry=hurry)
        await listener.start()
        _, writer = await asyncio.open_unix_connection(str(tmp_path / "s"))
        for number, text in enumerate(texts):
            data = pack_send(0, GroupSend("g", text))
            for part in (data[: number % 9], data[number % 9 :]):
                writer.write(part)
                await asyncio.sleep(0.001 * (number % 2))
        writer.close()
        await gone.wait()
        await listener.stop()

    run(work())
    assert heard == texts and hurried
