"""Lines of a request that stays open, for programs with a loop of their own."""

import socket
from pathlib import Path

import pytest

from pcsx.client import Group, payload_of
from pcsx.errors import NoCluster
from pcsx.group_wire import Arrived, pack_reply


def test_lines_that_have_come_are_yielded_without_waiting(tmp_path: Path):
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(f"{tmp_path}/socket")
        server.listen()
        with Group("workers", f"{tmp_path}/socket") as group:
            daemon, _ = server.accept()
            assert list(group.here()) == []

            words = [b"one", b"two", b"three"]
            sent = b"".join(pack_reply(1, Arrived("n1", 1, 1, word)) for word in words)
            daemon.sendall(sent[:-1])
            assert [payload_of(line) for line in group.here()] == words[:2]
            daemon.sendall(sent[-1:])
            assert [payload_of(line) for line in group.here()] == words[2:]

            daemon.close()
            with pytest.raises(NoCluster):
                list(group.here())
