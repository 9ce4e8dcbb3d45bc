"""A channel admits only a peer with the key, and carries messages, data and errors."""

import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from pcsx.common.file_access import GREETING
from pcsx.daemon.requests.table import TABLE
from pcsx.daemon.rights import WRITE
from pcsx.errors import Failed
from pcsx.files.channel import Channel, ConnectionLost
from pcsx.protocol import HEADER, FileAccess


def connect(callers_key=b"key"):
    ours, theirs = socket.socketpair()
    caller, service = Channel(ours, "n2"), Channel(theirs, "n1")

    def serve():
        theirs.recv(HEADER.size + len(GREETING), socket.MSG_WAITALL)
        try:
            service.open_as_service(lambda challenge: b"key" + challenge)
        except ConnectionLost:
            service.close()
            raise

    with ThreadPoolExecutor(1) as threads:
        served = threads.submit(serve)
        try:
            caller.open_as_caller(lambda challenge: callers_key + challenge)
        except ConnectionLost:
            caller.close()
        served.result()
    return caller, service


def test_caller_without_the_key_is_refused():
    with pytest.raises(ConnectionLost, match="does not have this cluster's key"):
        connect(b"guess")


def test_frames_arrive_in_order():
    caller, service = connect()
    progress = []
    caller.on_progress = progress.append

    with caller, service:
        service.send_progress("1 of 2 MiB")
        service.send({"size": 2})
        service.send_stream([b"a", b"", b"b"])
        service.send_error(Failed("the disk is full", "Free some space."))

        assert caller.receive(dict[str, int]) == {"size": 2}
        assert progress == ["1 of 2 MiB"]
        assert list(caller.receive_stream()) == [b"a", b"b"]
        with pytest.raises(Failed, match="the disk is full"):
            caller.receive(dict[str, int])


def test_stream_that_is_cut_short_is_an_error():
    caller, service = connect()
    with service:
        service.send_data(b"half")

    with caller, pytest.raises(ConnectionLost):
        list(caller.receive_stream())


def test_only_those_who_may_change_everything_get_the_key():
    _, right = TABLE[FileAccess]
    assert right is WRITE
