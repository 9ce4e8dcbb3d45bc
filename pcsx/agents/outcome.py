"""Turn the exit of an agent's process into the outcome of the operation."""

import errno
import os
import re
from dataclasses import replace
from typing import Final

from pcsx.agents.types import Exit, OperationStatus, Outcome
from pcsx.common.signals import signal_name
lazy from pcsx.replies import AgentReply
lazy from pcsx.text.redact import redacted

OK: Final = 0
GENERIC: Final = 1
ARGS: Final = 2
UNIMPLEMENTED: Final = 3
PERM: Final = 4
INSTALLED: Final = 5
CONFIGURED: Final = 6
NOT_RUNNING: Final = 7
RUNNING_PROMOTED: Final = 8
FAILED_PROMOTED: Final = 9
DEGRADED: Final = 190
DEGRADED_PROMOTED: Final = 191
UNKNOWN: Final = 193
"""The result code that is recorded while an operation is running."""

RC_TEXT: Final = {
    OK: "ok",
    GENERIC: "error",
    ARGS: "invalid parameter",
    UNIMPLEMENTED: "unimplemented",
    PERM: "insufficient privileges",
    INSTALLED: "not installed",
    CONFIGURED: "not configured",
    NOT_RUNNING: "not running",
    RUNNING_PROMOTED: "promoted",
    FAILED_PROMOTED: "promoted and failed",
    DEGRADED: "degraded",
    DEGRADED_PROMOTED: "degraded promoted",
    UNKNOWN: "unknown",
}


def plain(rc: int) -> int:
    """Return *rc* as the scheduler uses it: "degraded" counts as running, not as a failure."""
    return {DEGRADED: OK, DEGRADED_PROMOTED: RUNNING_PROMOTED}.get(rc, rc)


_REASON_PREFIX: Final = b"ocf-exit-reason:"
REASON_MAX: Final = 500
_ABSENT: Final = frozenset(
    (errno.ENOENT, errno.EISDIR, errno.ENOTDIR, errno.EINVAL, errno.ENOEXEC, errno.ELIBBAD)
)
_FORBIDDEN: Final = frozenset((errno.EACCES, errno.EPERM))
_LSB_STATUS: Final = {
    0: OK,
    1: NOT_RUNNING,
    2: NOT_RUNNING,
    3: NOT_RUNNING,
    4: GENERIC,
    150: INSTALLED,
    151: PERM,
}


def agent_reply(node: str, outcome: Outcome, exit: Exit) -> AgentReply:
    """Return the reply to a request to run an agent on *node*."""
    return {
        "node": node,
        "rc": outcome.rc,
        "status": int(outcome.status),
        "reason": outcome.reason,
        "stdout": exit.stdout.decode(errors="replace"),
        "stderr": exit.stderr.decode(errors="replace"),
        "took_ms": exit.took_ms,
    }


def outcome_of(standard: str, task: str, exit: Exit) -> Outcome:
    """Return the outcome of *task*, from the *exit* of an agent of *standard*."""
    if exit.timed_out:
        return Outcome(
            GENERIC, OperationStatus.TIMEOUT, _exit_reason(exit) or _describe_timeout(exit)
        )
    if exit.secret:
        return Outcome(
            CONFIGURED, OperationStatus.NO_SECRETS, f"the secret in {exit.secret} cannot be read"
        )
    if exit.errno is not None:
        return _exec_failure_outcome(exit.errno)
    if exit.code is None:
        return Outcome(GENERIC, OperationStatus.ERROR, f"killed by {signal_name(exit.signal)}")

    if standard == "stonith":
        return _fence_outcome(exit)
    rc = exit.code
    if standard == "lsb":
        if task == "monitor":
            rc = _LSB_STATUS.get(rc, GENERIC)
        elif rc > NOT_RUNNING:
            rc = GENERIC
    return Outcome(rc, OperationStatus.DONE, _exit_reason(exit))


def _exec_failure_outcome(number: int) -> Outcome:
    text = os.strerror(number)
    if number in (errno.ENOENT, errno.ENOTDIR):
        return Outcome(INSTALLED, OperationStatus.NOT_INSTALLED, "the agent is not installed here")
    if number == errno.E2BIG:
        return Outcome(
            INSTALLED,
            OperationStatus.NOT_INSTALLED,
            "its parameters exceed the Linux limit on environment size",
        )
    if number in _ABSENT:
        return Outcome(INSTALLED, OperationStatus.NOT_INSTALLED, f"the agent cannot be run: {text}")
    if number in _FORBIDDEN:
        return Outcome(
            PERM,
            OperationStatus.ERROR,
            f"no permission to run the agent (is it executable?): {text}",
        )
    return Outcome(GENERIC, OperationStatus.ERROR, f"the agent could not be started: {text}")


def _fence_outcome(exit: Exit) -> Outcome:
    if exit.code == 0:
        return Outcome(OK, OperationStatus.DONE)
    cleaned = replace(exit, stderr=_FENCE_NOISE.sub(b"", exit.stderr))
    return Outcome(
        GENERIC, OperationStatus.ERROR, last_words(cleaned) or f"exit status {exit.code}"
    )


_FENCE_NOISE: Final = re.compile(
    rb"^[-\d]{10} [:\d]{8},\d{3} (?:ERROR: )?(?:Please use '-h' for usage$)?", re.MULTILINE
)
"""Matches the timestamp and usage hint that Debian's fence agents print around their reason."""


def _describe_timeout(exit: Exit) -> str:
    """Describe a timeout, including what the agent was doing, since its node may be fenced soon."""
    text = "did not finish in time"
    processes = _PROCESS.findall(exit.evidence)
    if not processes:
        return text
    command, state = processes[-1]  # the youngest process: the others wait for it
    return f"{text}, last seen: {command} ({state})"[:REASON_MAX]


_PROCESS: Final = re.compile(r"^ *\d+ (.+): ([^:\n]+)$", re.MULTILINE)


def _exit_reason(exit: Exit) -> str:
    """Return the agent's own reason: the last line of stderr that begins with `ocf-exit-reason`."""
    index = exit.stderr.rfind(_REASON_PREFIX)
    if index < 0:
        return ""
    line, _, _ = exit.stderr[index + len(_REASON_PREFIX) :].partition(b"\n")
    return _printable(line)


def last_words(exit: Exit) -> str:
    """Return the last line that the agent wrote to stderr, or else to stdout."""
    for output in (exit.stderr, exit.stdout):
        lines = [line for line in output.splitlines() if line.strip()]
        if lines:
            return _printable(lines[-1])
    return ""


def _printable(line: bytes) -> str:
    """Return *line* for a reason, which everybody who may read the status can see."""
    # The agent may quote a secret from a file of its own, which the daemon does not know.
    text = redacted(line.decode("utf-8", "replace").strip()[: 8 * REASON_MAX])
    return "".join(char if char.isprintable() else "?" for char in text)[:REASON_MAX]
