"""Workers that outlive their server and keep its port are ended; nothing else is."""

import os
import signal
import socket
import subprocess
import sys
import threading

import pytest

from pcsx.checker import orphans
from tests.waiting import until

SERVER = """
import os, socket, sys
server = socket.create_server(("127.0.0.1", 0))
port = server.getsockname()[1]
if not os.fork():
    if sys.argv[1] == "closes":
        server.close()
    print(port, os.getpid(), flush=True)
os.read(0, 1)
"""


@pytest.mark.parametrize(
    ("worker", "host", "is_ended"),
    [("keeps", "127.0.0.1", True), ("closes", "127.0.0.1", False), ("keeps", "192.0.2.1", False)],
)
def test_only_an_orphan_with_the_local_port_is_killed(monkeypatch, worker, host, is_ended):
    monkeypatch.setattr(orphans, "GRACE_S", 0)
    words, pipe = [sys.executable, "-SIc", SERVER, worker], subprocess.PIPE
    with subprocess.Popen(words, stdin=pipe, stdout=pipe) as server:
        port, pid = map(int, server.stdout.readline().split())
        waiting = threading.Thread(target=orphans.Workers(host, port).end_when_orphaned)
        waiting.start()
        waiting.join(0.15)
        assert is_alive(pid), "it has its parent"
        os.kill(server.pid, signal.SIGKILL)
        waiting.join()
        if is_ended:
            until(lambda: not is_alive(pid), 30, "the worker ends")
            # The kernel closes a process's sockets a moment after its files have left /proc.
            until(lambda: is_free(port), 30, "the port is free")
        assert is_alive(pid) != is_ended


def is_alive(pid):
    return os.path.exists(f"/proc/{pid}/fd/0")


def is_free(port):
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True
