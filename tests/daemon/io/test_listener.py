"""The local socket identifies callers by kernel credentials, and accepts only complete requests."""

import asyncio
import grp
import os
import pwd
import socket
import subprocess
import sys
import time
from itertools import pairwise
from pathlib import Path
from random import Random
from threading import Event

import pytest

from pcsx.daemon.events import Caller, ClientGone, Requested
from pcsx.daemon.io import listener
from pcsx.daemon.io.listener import Listener, caller_of
from pcsx.group_wire import pack_send
from pcsx.protocol import HEADER, GroupSend, pack
from tests.waiting import in_time

_CONNECT = "import socket, sys; s = socket.socket(socket.AF_UNIX); s.connect(sys.argv[1]); input()"
STATUS = pack({"id": 1, "do": "status"})


def test_a_caller_is_the_process_and_the_user_at_the_other_end(tmp_path: Path) -> None:
    with socket.socket(socket.AF_UNIX) as listening:
        listening.bind(str(tmp_path / "s"))
        listening.listen()
        with subprocess.Popen(
            [sys.executable, "-I", "-S", "-c", _CONNECT, str(tmp_path / "s")], stdin=subprocess.PIPE
        ) as other:
            accepted, _ = listening.accept()
            with accepted:
                peer = listener._peer_credentials(accepted)
            other.communicate(b"\n")
    assert peer == (other.pid, os.geteuid(), os.getegid())
    caller = caller_of(*peer, with_groups=True)
    assert caller.user == pwd.getpwuid(os.geteuid()).pw_name
    assert grp.getgrgid(os.getegid()).gr_name in caller.groups


def asked_by(
    monkeypatch: pytest.MonkeyPatch, path: Path, uid: int, *, needs_groups: bool = True
) -> tuple[list[Requested], Event]:
    """Return what is asked within 0.2 s by the user *uid*, while a directory service hangs.

    The second value ends the service's silence, and is set when the groups were asked for.
    """
    asked = Event()
    answers = Event()

    def hang(user: str, gid: int) -> list[int]:
        asked.set()
        answers.wait(10)
        return [gid]

    monkeypatch.setattr(listener.os, "getgrouplist", hang)
    monkeypatch.setattr(listener, "_peer_credentials", lambda sock: (1, uid, uid))
    found: list[Requested] = []

    async def ask() -> None:
        server = Listener(str(path), "nobody", found.append, lambda: needs_groups)
        await server.start()
        _, writer = await asyncio.open_unix_connection(str(path))
        writer.write(STATUS)
        began = time.monotonic()
        await asyncio.sleep(0.2)
        in_time(began, 5, "the loop goes on")
        before = len(found)
        answers.set()
        for _ in range(1000):
            if not found:
                await asyncio.sleep(0.01)
        assert before == (0 if asked.is_set() else 1)
        writer.close()
        await server.stop()

    asyncio.run(ask())
    return [event for event in found if isinstance(event, Requested)], asked


def test_root_is_answered_while_a_directory_service_hangs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    [request], asked = asked_by(monkeypatch, tmp_path / "s", 0)
    assert (request.caller.user, request.caller.groups) == ("root", ())
    assert not asked.is_set()


def test_groups_are_not_asked_for_while_access_lists_are_off(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    [request], asked = asked_by(monkeypatch, tmp_path / "s", 65534, needs_groups=False)
    assert (request.caller.uid, request.caller.groups) == (65534, ())
    assert not asked.is_set()


def test_a_user_whose_groups_are_looked_up_holds_up_nobody_else(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    [request], asked = asked_by(monkeypatch, tmp_path / "s", 65534)
    assert request.caller.groups == (grp.getgrgid(65534).gr_name,)
    assert asked.is_set()


def test_groups_of_a_connected_client_are_found_once_access_lists_are_on(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(listener, "_peer_credentials", lambda sock: (1, 65534, 65534))
    requests: list[Requested] = []

    async def ask() -> None:
        found: asyncio.Queue[Requested] = asyncio.Queue()
        server = Listener(str(tmp_path / "s"), "nobody", found.put_nowait, lambda: bool(requests))
        await server.start()
        _, writer = await asyncio.open_unix_connection(str(tmp_path / "s"))
        for _ in range(3):
            writer.write(STATUS)
            requests.append(await asyncio.wait_for(found.get(), 60))
        writer.close()
        await server.stop()

    asyncio.run(ask())
    group = grp.getgrgid(65534).gr_name
    assert [each.caller.groups for each in requests] == [(), (group,), (group,)]


def test_a_request_counts_though_its_client_has_gone_before_the_caller_was_known(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def slow(pid: int, uid: int, gid: int, *, with_groups: bool) -> Caller:
        time.sleep(0.1)
        return Caller(uid, gid, pid, "somebody")

    monkeypatch.setattr(listener, "_peer_credentials", lambda sock: (1, 65534, 65534))
    monkeypatch.setattr(listener, "caller_of", slow)
    assert [event.id for event in asyncio.run(_taken(str(tmp_path / "s"), [STATUS]))] == [1]


def test_requests_are_taken_whole_however_they_are_cut(tmp_path: Path) -> None:
    requests = [
        pack({"id": 1, "do": "status"}),
        *(pack_send(n, GroupSend("g", bytes(n))) for n in (2, 300, 4000)),
        pack({"id": 5000, "do": "store-get", "prefix": "x" * 300}),
    ]
    sent = b"".join(requests)
    chance = Random(1)
    for _ in range(20):
        cuts = sorted(chance.sample(range(len(sent)), 5))
        parts = [sent[a:b] for a, b in pairwise((0, *cuts, len(sent)))]
        found = asyncio.run(_taken(str(tmp_path / "s"), parts))
        assert [event.id for event in found] == [1, 2, 300, 4000, 5000]
        assert [event.request for event in found[1:4]] == [
            GroupSend("g", bytes(n)) for n in (2, 300, 4000)
        ]
        assert found[0].request == {"do": "status"}


@pytest.mark.parametrize(
    "body", (b"", b"[]", b"{}", b"\x01", b"\x01" + bytes(9) + b"\xff", b"\xc1")
)
def test_whoever_sends_no_request_is_cut_off(tmp_path: Path, body: bytes) -> None:
    wrong = HEADER.pack(len(body)) + body
    assert asyncio.run(_taken(str(tmp_path / "s"), [wrong, pack({"id": 1, "do": "status"})])) == []


async def _taken(path: str, parts: list[bytes]) -> list[Requested]:
    """Return the requests that a daemon takes in where a client sends *parts*, one at a time."""
    received: list[Requested] = []
    gone = asyncio.Event()

    def hear(event: Requested | ClientGone) -> None:
        if isinstance(event, Requested):
            received.append(event)
        else:
            gone.set()

    listener = Listener(path, "", hear)
    await listener.start()
    _, writer = await asyncio.open_unix_connection(path)
    for part in parts:
        writer.write(part)
        await asyncio.sleep(0.001)
    writer.close()
    await gone.wait()
    await listener.stop()
    return received


def test_the_log_says_once_that_clients_are_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(listener, "MAX_CLIENTS", 1)

    async def connect() -> None:
        path = str(tmp_path / "s")
        server = Listener(path, "nobody", lambda event: None)
        await server.start()
        _, first = await asyncio.open_unix_connection(path)
        for _ in range(2):
            reader, refused = await asyncio.open_unix_connection(path)
            assert b"the limit of 1 client connections" in await reader.read()
            refused.close()
        first.close()
        await server.stop()

    asyncio.run(connect())
    assert capsys.readouterr().err.count("the limit of 1 client connections has been reached") == 1


def test_the_socket_opens_though_a_directory_service_hangs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The group that may use the socket is not one of this machine."""
    answers = Event()

    def hang(name: str) -> None:
        answers.wait(10)
        raise KeyError(name)

    monkeypatch.setattr(listener.grp, "getgrnam", hang)

    async def start(group: str) -> int:
        server = Listener(str(tmp_path / "s"), group, lambda event: None)
        async with asyncio.timeout(5):
            await server.start()
        mode = (tmp_path / "s").stat().st_mode & 0o777
        await server.stop()
        return mode

    assert asyncio.run(start("in-the-directory")) == 0o600
    own = listener.grp.getgrgid(os.getgid()).gr_name  # only root may give a file to another
    assert asyncio.run(start(own)) == 0o660
    answers.set()


def test_one_user_uses_up_only_their_own_connections_and_memory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(listener, "USER_CLIENTS_MAX", 2)
    path = str(tmp_path / "s")
    unfinished = HEADER.pack(listener.USER_UNFINISHED_MAX) + b'{"id":7,"do":"' + b"x" * 1000

    async def act() -> None:
        received: asyncio.Queue[Requested | ClientGone] = asyncio.Queue()
        server = Listener(path, "nobody", received.put_nowait, lambda: False)
        await server.start()
        kept = []

        async def ask(uid: int, data: bytes) -> asyncio.StreamReader:
            monkeypatch.setattr(listener, "_peer_credentials", lambda sock: (1, uid, uid))
            reader, writer = await asyncio.open_unix_connection(path)
            kept.append(writer)
            writer.write(data)
            return reader

        async def is_served(uid: int, data: bytes) -> bool:
            await ask(uid, data)
            while not isinstance(event := await received.get(), Requested):
                pass
            return event.caller.uid == uid

        assert await is_served(61001, STATUS + unfinished)
        refusal = await (await ask(61001, unfinished)).read(1000)
        assert b'"id":7' in refusal
        assert b"other large requests" in refusal
        assert isinstance(await received.get(), ClientGone)
        assert await is_served(61001, STATUS)
        assert b"user 61001 has reached the limit of 2 connections" in await (
            await ask(61001, b"")
        ).read(1000)
        large = pack({"id": 1, "do": "x" * (1 << 20)})
        for uid in (0, 0, 0, 61002):
            assert await is_served(uid, large)
        deep = b'{"id":3,"do":' + b"[" * 100 + b"]" * 100 + b"}"
        assert b"nested" in await (await ask(0, HEADER.pack(len(deep)) + deep)).read(1000)
        for writer in kept:
            writer.close()
        await server.stop()

    asyncio.run(asyncio.wait_for(act(), 60))


def test_request_is_charged_for_the_memory_that_it_takes_when_parsed(tmp_path: Path) -> None:
    body = b'{"id":1,"do":"ring","x":[' + b"[]," * 10_000 + b"1]}"
    [request] = asyncio.run(_taken(str(tmp_path / "s"), [HEADER.pack(len(body)) + body]))
    assert request.size > 15 * len(body)
