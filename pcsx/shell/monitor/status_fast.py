"""The fast path of `pcsx status`, which prints the state that the daemon has already computed.

It must start quickly, so it never imports click, lxml or the scheduler; measure changes with
`python -X importtime`. For unknown options and on errors, the normal `status` command runs instead
and gives the same output.
"""

import os
import sys
from collections.abc import Sequence
lazy import json
lazy from typing import Final, TypeGuard

lazy from pcsx.common.status_model import StateReply
lazy from pcsx.shell.base.envelope import add_result, new_envelope
lazy from pcsx.shell.output.status import failed_units, is_brief, screen, signs, status_lines
lazy from pcsx.tools.local.launcher import answered

_FLAGS: Final = ("--json", "--full", "--hide-inactive")
_COPIES: Final = ("PCSX_SHADOW", "CIB_shadow", "CIB_file")
"""The environment variables of `sources/shadows.py`, which is too slow to import.

A test checks that the two lists agree.
"""


def main(words: Sequence[str]) -> int | None:
    """Run the command line *words* and return its exit status, or None to use the normal command.

    If None is returned, nothing was printed.
    """
    flags = [word for word in words if word != "status"]
    if len(words) - len(flags) != 1 or not set(flags) <= set(_FLAGS) or _may_use_file():
        return None
    if os.environ.get("CIB_user"):  # noqa: SIM112 (only the normal command lowers its rights)
        return None
    try:
        answer = _request_state(hide_inactive="--hide-inactive" in flags)
    except OSError, ValueError:
        return None
    if answer is None:
        return None

    if "--json" not in flags and failed_units(answer["state"]):
        return None  # the normal command also fetches their last output
    try:
        print(_text(answer, flags))
        sys.stdout.flush()
    except BrokenPipeError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
        return 141
    return 0


def _text(answer: StateReply, flags: Sequence[str]) -> str:
    state = answer["state"]
    if is_brief() and not flags:
        return "\n".join(screen(state, signs=signs()))
    lines = status_lines(state, answer["resources"], full="--full" in flags, signs=signs())
    text = "\n".join(lines)
    if "--json" not in flags:
        return text

    envelope = add_result(new_envelope(exit_status=0, changed=None), state, text)
    return json.dumps(envelope, ensure_ascii=False)


def _may_use_file() -> bool:
    """Return whether a file or shadow configuration may be in use instead of the cluster."""
    if any(map(os.environ.get, _COPIES)):
        return True
    base = os.environ.get("PCSX_STATE")
    if not base:
        home = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
        base = f"{home}/pcsx"
    return os.path.exists(f"{base}/copies/use-{os.getppid()}")


def _request_state(*, hide_inactive: bool) -> StateReply | None:
    """Return the local daemon's answer, or None if it is busy or from an older release."""
    answer = answered({"do": "state", "hide_inactive": hide_inactive}).get("ok")
    return answer if _has_status(answer) else None


def _has_status(answer: object) -> TypeGuard[StateReply]:
    return isinstance(answer, dict) and "waits" in answer.get("state", ())
