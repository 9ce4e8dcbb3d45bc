"""Runs the file service's background work, which follows the state of the cluster."""

import sys
import time
from collections.abc import Callable
from typing import Final, NoReturn

from pcsx.client import Client
from pcsx.errors import PcsxError
from pcsx.protocol import NextChange

RETRY_S: Final = 2.0
PAUSE_S: Final = 0.1
PAUSE_FACTOR: Final = 4
"""After a step, pause for this multiple of the processor time that it took."""

type Step = Callable[[Client], float]


def log(text: str) -> None:
    print(f"files: {text}", file=sys.stderr, flush=True)


def describe_error(error: PcsxError | OSError) -> str:
    if isinstance(error, PcsxError):
        return str(error)
    return f"{error.filename or 'a file'} cannot be accessed ({error.strerror or error})"


def run_on_changes(step: Step) -> NoReturn:
    """Call *step* after each change in the cluster, or after the seconds that it has returned."""
    while True:
        try:
            with Client() as client:
                _follow(client, step)
        except PcsxError:  # the node has no quorum, or is stopped
            time.sleep(RETRY_S)


def _follow(client: Client, step: Step) -> NoReturn:
    revision = ""
    wait_s = 0.0
    while True:
        request = NextChange(revision, timeout_ms=int(1000 * min(wait_s, 30)) + 1)
        revision = client.call(request)["revision"]

        began_s = time.thread_time()
        wait_s = step(client)
        time.sleep(PAUSE_S + PAUSE_FACTOR * (time.thread_time() - began_s))
