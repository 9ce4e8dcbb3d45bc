"""The format of log lines on a terminal and in the systemd journal."""

import os
import pty
import re
import select
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from pcsx.daemon.io.journal import BUFFER_MAX, BufferedLog, line
from pcsx.ring.port import Priority

WORDS = "line('ring', 'a\\nb', 4)"
SAY = f"import sys; from pcsx.daemon.io.journal import line; sys.stderr.write({WORDS})"


def test_a_terminal_gets_the_time():
    assert re.fullmatch(
        r"\d\d:\d\d:\d\d\.\d{3} ring n2 is lost\n", line("ring", "n2 is lost", Priority.WARNING)
    )


def test_the_journal_gets_the_priority_of_each_line(tmp_path: Path):
    with (tmp_path / "stderr").open("wb") as file:
        found = os.fstat(file.fileno())
        stream = {"JOURNAL_STREAM": f"{found.st_dev}:{found.st_ino}"}
        subprocess.run(
            [sys.executable, "-c", SAY], stderr=file, env=os.environ | stream, check=True
        )
    assert (tmp_path / "stderr").read_text() == "<4>ring a\n<4>| b\n"


def test_another_stream_than_the_journal_gets_the_time():
    done = subprocess.run(
        [sys.executable, "-c", SAY],
        capture_output=True,
        text=True,
        check=True,
        env=os.environ | {"JOURNAL_STREAM": "1:2"},
    )
    assert re.fullmatch(r"[\d:.]{12} ring a\n\| b\n", done.stderr)


def _sockets() -> tuple[int, int]:
    one, other = socket.socketpair()
    return one.detach(), other.detach()


@pytest.mark.parametrize("ends", [os.pipe, _sockets, pty.openpty])
def test_a_journal_that_does_not_read_blocks_nobody_and_learns_what_it_missed(ends):
    reader, writer = ends()
    stream = BufferedLog(writer)
    count = 4 * BUFFER_MAX // 1000
    for number in range(count):
        stream.write(f"{number} {'x' * 1000}\n")
    got = b""
    while not got.rstrip().endswith(b"was not accepting them"):
        stream.flush()
        assert select.select((reader,), (), (), 30)[0]
        got += os.read(reader, 1 << 16)
    *lines, last = got.decode().splitlines()
    assert lines == [f"{number} {'x' * 1000}" for number in range(len(lines))]
    assert f" {count - len(lines)} log lines were dropped" in last and os.get_blocking(writer)
    os.close(reader)
    stream.write("without a reader\n")
    os.close(writer)


def test_forks_of_the_daemon_do_not_wait_for_the_journal():
    program = (
        "import os, sys; from pcsx.daemon.io import journal; journal.make_nonblocking(); "
        "child = os.fork(); print('x' * 200_000, file=sys.stderr, flush=True); "
        "child and os.waitpid(child, 0); os._exit(0)"
    )
    with subprocess.Popen([sys.executable, "-c", program], stderr=subprocess.PIPE) as daemon:
        assert daemon.wait(60) == 0
