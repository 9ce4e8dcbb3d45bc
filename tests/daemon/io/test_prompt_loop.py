"""Prompt readers hold up nothing else of the loop."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable

from pcsx.daemon.io.listener import Listener
from pcsx.daemon.io.prompt_loop import PromptLoop, read_promptly
from pcsx.group_wire import pack_send
from pcsx.protocol import GroupSend


def run(work):
    with asyncio.Runner(loop_factory=PromptLoop) as runner:
        return runner.run(asyncio.wait_for(work, 60))


def always_readable(read: Callable[[], None]) -> tuple[socket.socket, socket.socket]:
    near, far = socket.socketpair()
    far.send(b"x")
    read_promptly(near.fileno(), read)
    asyncio.get_running_loop().add_reader(near, lambda: None)
    return near, far


def test_timers_threads_and_other_sockets_are_served_beside_an_endless_reader():
    reads = []

    async def work():
        loop = asyncio.get_running_loop()
        near, far = always_readable(lambda: reads.append(1))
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

        def read():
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
            read_promptly(near.fileno(), None)

    run(work())
    assert story == ["read", "soon", "read", "later", "read"]


def test_the_fault_of_a_reader_goes_to_the_handler_of_the_loop():
    async def work():
        loop = asyncio.get_running_loop()
        failed = loop.create_future()
        loop.set_exception_handler(lambda _, context: failed.set_result(context["exception"]))
        near, far = always_readable(lambda: {}["key"])
        with near, far:
            fault = await failed
            read_promptly(near.fileno(), None)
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
