"""Run one child process synchronously, for programs that have no event loop."""

import os
import signal
import subprocess
import time
from typing import BinaryIO, Final

from pcsx.agents.types import Exit, Invocation
from pcsx.system.memory_file import memory_file
from pcsx.text.redact import without_values

_OUTPUT_MAX: Final = 1 << 22


def run_here(child: Invocation) -> Exit:
    """Run *child* on this machine and return its exit. On timeout, kill its process group."""
    began = time.monotonic()
    # files, because a leftover process would keep a pipe open
    with _memory() as stdout, _memory() as stderr:
        try:
            process = subprocess.Popen(
                child.argv,
                env=dict(child.env),
                stdin=subprocess.PIPE,
                stdout=stdout,
                stderr=stderr,
                process_group=0,
            )
        except OSError as error:
            return Exit(errno=error.errno)

        try:
            process.communicate(child.stdin, timeout=child.timeout_ms / 1000)
        except subprocess.TimeoutExpired:
            return Exit(timed_out=True)
        finally:
            if process.returncode is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()

        out, err = (os.pread(file.fileno(), _OUTPUT_MAX, 0) for file in (stdout, stderr))

    code = process.returncode
    return Exit(
        code=None if code < 0 else code,
        signal=-code if code < 0 else None,
        stdout=without_values(out, child.hidden),
        stderr=without_values(err, child.hidden),
        took_ms=int((time.monotonic() - began) * 1000),
    )


def _memory() -> BinaryIO:
    return open(memory_file("output"), "r+b")
