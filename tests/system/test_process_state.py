"""The state of real processes."""

import os
import subprocess
from pathlib import Path

from pcsx.system.process_state import is_alive, list_processes, parent_of, read_process


def test_name_with_parentheses_and_spaces_does_not_shift_the_fields(tmp_path: Path):
    program = tmp_path / "a) Z 1 (b"
    program.symlink_to("/bin/cat")
    with subprocess.Popen([program], stdin=subprocess.PIPE, start_new_session=True) as child:
        process = read_process(child.pid)

    assert process is not None and process.is_alive
    assert (process.name, process.parent) == (program.name, os.getpid())
    assert process.pid == process.group == process.session == child.pid


def test_zombie_is_not_alive_and_is_listed_only_on_request():
    with subprocess.Popen(["true"]) as child:
        os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
        assert not is_alive(child.pid)
        assert child.pid not in {process.pid for process in list_processes()}
        assert child.pid in {process.pid for process in list_processes(with_zombies=True)}

    assert (read_process(child.pid), parent_of(child.pid)) == (None, 0)


def test_zombie_with_a_running_thread_is_alive():
    process = read_process(os.getpid())
    assert process is not None and process._replace(state="Z", threads=2).is_alive


def test_empty_pid_is_no_process():
    assert read_process("") is None
