"""The cluster is followed through the local daemon."""

import socket
import threading
from pathlib import Path

from pcsx.protocol import pack
from pcsx.shell.web.watcher import Watcher
from tests.loopback.client_support import heard, serve


def test_each_change_is_seen(tmp_path: Path):
    states = [{"turn": turn, "waits": []} for turn in range(3)]
    seen = []
    done = threading.Event()

    def talk(end: socket.socket) -> None:
        revision = 0
        while revision < len(states):
            asked = heard(end)
            if asked["do"] == "state":
                answer = {"ok": {"state": states[revision]}}
                revision += 1
            else:
                assert asked["revision"] == (str(revision) if revision else "")
                answer = {"ok": {"revision": str(revision + 1)}}
            end.sendall(pack({"id": asked["id"], **answer}))
        done.wait(20)

    def take(_at_s: float, state: dict) -> None:
        seen.append(state)
        if len(seen) == len(states):
            watcher.end()
            done.set()

    daemon = serve(tmp_path / "socket", talk)
    watcher = Watcher(str(tmp_path / "socket"), take, lambda reason: None)
    watcher.start()
    watcher.join(20)
    daemon.join(20)
    assert seen == states


def test_daemon_that_does_not_answer_is_reported(tmp_path: Path):
    is_reported = threading.Event()
    watcher = Watcher(
        str(tmp_path / "none"), lambda at_s, state: None, lambda reason: is_reported.set()
    )
    watcher.start()
    assert is_reported.wait(20)
    watcher.end()
    watcher.join(20)
