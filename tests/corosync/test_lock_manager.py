"""The programs that start the lock manager (DLM) and notify it of fencing."""

import io
import os
import socket
import stat

import pytest

from pcsx.corosync import dlm_controld, dlm_stonith, state_file
from pcsx.errors import Failed
from pcsx.protocol import Fence, FenceHistory, GetStatus
from pcsx.tools.local import directory as tool_directory


def node(**state):
    return {"id": 2, "name": "n2", "online": False, "pending": False, "clean": False} | state


def case(number, verdict="done", action="reboot"):
    return {"case": number, "verdict": verdict, "ok": verdict == "done", "action": action}


@pytest.mark.parametrize(
    ("state", "cases", "over"),
    [
        (node(), [], False),
        (node(), [case(7, "pending")], False),
        (node(), [case(7, "failed")], False),
        (node(clean=True), [], True),
        (node(clean=True, pending=True), [], False),
        (node(clean=True, online=True), [], False),
        (node(clean=True, online=True), [case(5)], False),
        (node(clean=True, online=True), [case(7), case(5)], True),
        (node(clean=True, online=True), [case(7, action="on")], False),
    ],
)
def test_lock_manager_waits_for_the_fencing_after_the_loss(state, cases, over):
    assert dlm_stonith.is_confirmed_down(state, cases, since=5) is over


class Daemon:
    """Answers as a daemon does that fences a node when it is asked."""

    def __init__(self, **state):
        self.node = node(**state)
        self.cases = []
        self.asked = 0

    def __enter__(self):
        return self

    def __exit__(self, *_):
        pass

    def call(self, request):
        match request:
            case GetStatus():
                return {"nodes": [self.node]}
            case FenceHistory("n2"):
                return {"history": self.cases}
            case Fence("n2"):
                self.asked += 1
                self.cases.append(case(9))
                return {}


def test_node_whose_lock_manager_died_is_fenced(monkeypatch, tmp_path):
    daemon = Daemon(online=True, clean=True)
    monkeypatch.setenv("PCSX_SOCKET", str(tmp_path / "pcsx.sock"))
    monkeypatch.setattr(dlm_stonith, "Client", lambda: daemon)
    monkeypatch.setattr(dlm_stonith, "POLL_S", 0)
    monkeypatch.setattr(dlm_stonith, "ONLINE_S", 0)
    assert dlm_stonith.main(io.StringIO("fail_time=5\nnode=2\n")) == 0
    assert daemon.asked == 1


def test_state_of_a_dead_bridge_is_not_believed(monkeypatch, tmp_path):
    monkeypatch.setenv("PCSX_SOCKET", str(tmp_path / "pcsx.sock"))
    assert state_file.read().pid == 0
    state_file.write(state_file.BridgeState(os.getpid(), ((2, 5),)))
    assert state_file.read().fenced_before(2) == 5
    assert state_file.read().fenced_before(3) is None
    state_file.write(state_file.BridgeState(2**22 + 1, ((2, 5),)))
    assert state_file.read() == state_file.BridgeState()


def test_lock_manager_is_not_started_beside_a_corosync(monkeypatch, tmp_path):
    monkeypatch.setenv("PCSX_SOCKET", str(tmp_path / "pcsx.sock"))
    row = "0000: 00000002 00000000 00010000 0001 01 5 @cpg" + "@" * 20
    monkeypatch.setattr(dlm_controld, "_list_unix_sockets", lambda: [row])
    with pytest.raises(Failed, match="a separate Corosync is running"):
        dlm_controld.ensure_bridge()


def test_sockets_of_a_running_corosync_are_seen():
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(f"\0pcsx-test-{os.getpid()}".ljust(100, "\0"))
        assert any(
            f"@pcsx-test-{os.getpid()}@" in line for line in dlm_controld._list_unix_sockets()
        )


def test_agents_find_the_bridge_before_the_real_lock_manager(monkeypatch, tmp_path):
    tool_directory.install(str(tmp_path / "compat"))
    real = tmp_path / "sbin" / "dlm_controld"
    real.parent.mkdir()
    real.write_text("#!/bin/sh\n")
    real.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}/compat:{tmp_path}/sbin")
    for name in ("dlm_controld", "dlm_stonith"):
        assert (tmp_path / "compat" / name).stat().st_mode & stat.S_IXUSR
    assert dlm_controld.find_real_program(str(tmp_path / "compat")) == str(real)
