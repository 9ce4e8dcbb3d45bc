"""Workers that outlive their server and keep its port are ended; nothing else is."""

import json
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
server = socket.create_server((sys.argv[2], 0))
port = server.getsockname()[1]
if not os.fork():
    if sys.argv[1] == "closes":
        server.close()
    print(port, os.getpid(), flush=True)
os.read(0, 1)
"""


def write_record(path, *, busy, modified_s):
    fresh = path.with_suffix(".new")
    fresh.write_text(json.dumps({"busy": busy}))
    os.utime(fresh, (modified_s, modified_s))
    fresh.rename(path)


@pytest.mark.parametrize(
    ("worker", "bound", "host", "exits", "is_ended"),
    [
        ("keeps", "127.0.0.1", "127.0.0.1", "during", True),
        ("keeps", "127.0.0.1", "localhost", "during", True),
        ("closes", "127.0.0.1", "127.0.0.1", "during", False),
        ("keeps", "127.0.0.1", "192.0.2.1", "during", False),
        ("keeps", "127.0.0.2", "127.0.0.1", "during", False),
        ("keeps", "127.0.0.1", "127.0.0.1", "before", False),
        ("keeps", "127.0.0.1", "127.0.0.1", "after", False),
    ],
)
def test_only_an_orphan_of_the_stopped_service_is_killed(
    monkeypatch, tmp_path, worker, bound, host, exits, is_ended
):
    monkeypatch.setattr(orphans, "GRACE_S", 0)
    killed = []
    kill = os.kill
    monkeypatch.setattr(os, "kill", lambda pid, number: killed.append(pid) or kill(pid, number))
    record = tmp_path / "web.json"
    write_record(record, busy=False, modified_s=1)
    words = [sys.executable, "-SIc", SERVER, worker, bound]
    pipe = subprocess.PIPE
    with subprocess.Popen(words, stdin=pipe, stdout=pipe) as server:
        port, pid = map(int, server.stdout.readline().split())
        waiting = threading.Thread(target=orphans.Workers(host, port, record).end_when_orphaned)
        waiting.start()
        if exits == "during":
            write_record(record, busy=True, modified_s=2)
        elif exits == "after":
            record.unlink()
            waiting.join()
        waiting.join(0.1)
        assert is_alive(pid), "it has its parent"
        os.kill(server.pid, signal.SIGKILL)
        waiting.join()
        if is_ended:
            until(lambda: not is_alive(pid), 30, "the worker ends")
            # The kernel closes a process's sockets a moment after its files have left /proc.
            until(lambda: is_free(port), 30, "the port is free")
        assert (pid in killed) == is_ended


def is_alive(pid):
    return os.path.exists(f"/proc/{pid}/fd/0")


def is_free(port):
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True
