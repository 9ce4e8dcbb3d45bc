"""Helpers that `test_client.py` shares with other tests."""

import json
import socket
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

from pcsx.protocol import HEADER


def serve(path: Path, talk: Callable[[socket.socket], None]) -> threading.Thread:
    """Have *talk* hold the conversation with one client that comes to *path*."""
    listening = socket.socket(socket.AF_UNIX)
    listening.bind(str(path))
    listening.listen()

    def run() -> None:
        with listening, listening.accept()[0] as end:
            talk(end)

    thread = threading.Thread(target=run)
    thread.start()
    return thread


def heard(end: socket.socket) -> dict[str, Any]:
    (length,) = HEADER.unpack(end.recv(HEADER.size, socket.MSG_WAITALL))
    message: dict[str, Any] = json.loads(end.recv(length, socket.MSG_WAITALL))
    return message
