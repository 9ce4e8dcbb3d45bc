"""Helpers that `test_launcher.py` shares with other tests."""

import json
import socket
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from pcsx.protocol import HEADER, pack


class Daemon(threading.Thread):
    """Answers one request after another with *reply*."""

    def __init__(self, path: Path) -> None:
        super().__init__(daemon=True)
        self.listening = socket.socket(socket.AF_UNIX)
        self.listening.bind(str(path))
        self.listening.listen()
        self.asked: list[dict[str, Any]] = []
        self.reply: dict[str, Any] = {}

    def run(self) -> None:
        while True:
            try:
                client, _ = self.listening.accept()
            except OSError:
                return
            with client:
                (length,) = HEADER.unpack(client.recv(4))
                self.asked.append(json.loads(client.recv(length)))
                client.sendall(pack({"id": 1, **self.reply}))


@pytest.fixture
def daemon(tmp_path: Path) -> Iterator[Daemon]:
    server = Daemon(tmp_path / "pcsx.sock")
    server.start()
    yield server
    server.listening.shutdown(socket.SHUT_RDWR)
    server.listening.close()
