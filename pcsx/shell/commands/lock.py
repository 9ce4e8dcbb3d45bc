"""`pcsx lock`: cluster-wide exclusive locks with fencing tokens."""

import os
import signal
import sys
from typing import Final

from pcsx.change.intent import Intent
from pcsx.errors import Failed, NoQuorum
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.client import Lock
lazy from pcsx.protocol import GetStatus, LockList
lazy from pcsx.shell.locked_command import run_locked

command = CommandGroup(
    "lock",
    """Run commands under a cluster-wide lock.

    While it has quorum, the cluster grants a lock to one process at a time, together with an
    increasing fencing token. Send the token with every write to a shared service, so that the
    service can reject writes from a previous holder, whose token is lower.

    \b
    Example:
        pcsx lock run backup -- /usr/local/bin/backup
    """,
    default="list",
    intent=Intent.WAITS_ITSELF,
)
LOST: Final = 75
"""The exit status of `pcsx lock run` if the lock was lost and the command was killed."""


@command.verb("list", intent=Intent.READS)
def show(run: Run, words: list[str]) -> None:
    """List the locks with their holders, their tokens and the number of waiting processes.

    \b
    Example:
        pcsx lock list
    """
    run.live_only("it queries the cluster")
    locks = run.source.call(LockList())["locks"]
    run.give(locks)
    for lock in locks:
        holder = lock["holder"]
        text = f"{holder['node']}:{holder['pid']}" if holder else "free"
        token = ".".join(map(str, lock["token"]))
        run.print(f"{lock['name']}: {text}, token {token}, {len(lock['waiting'])} waiting")


@command.verb("acquire", usage="NAME")
def acquire(run: Run, words: list[str]) -> None:
    """Acquire a lock and print its token. The lock is held until it is lost or pcsx exits.

    Press Ctrl-C to release it. --wait=N waits at most N seconds for the lock.

    \b
    Example:
        pcsx lock acquire backup --wait=10
    """
    run.live_only("it queries the cluster")
    if not run.acts(f"hold the lock {words[0]}"):
        return
    with Lock(words[0], wait_s=run.wait_s) as lock:
        assert lock.token is not None
        print(".".join(map(str, lock.token)), flush=True)
        lock.lost(10 * 365 * 86400)
        raise NoQuorum(f"the lock {words[0]} was lost")


@command.verb("release", usage="NAME")
def release(run: Run, words: list[str]) -> None:
    """Release a lock that `pcsx lock acquire` holds on this node, by terminating that process.

    \b
    Example:
        pcsx lock release backup
    """
    run.live_only("it queries the cluster")
    locks = run.source.call(LockList())["locks"]
    me = run.source.call(GetStatus())["cluster"]["me"]
    holder = next((lock["holder"] for lock in locks if lock["name"] == words[0]), None)

    if holder is None:
        if run.is_settled(text := f"no process holds the lock {words[0]}"):
            return
        raise Failed(text)
    if holder["node"] != me:
        raise Failed(
            f"{words[0]} is held by process {holder['pid']} on {holder['node']}",
            f"Run this on {holder['node']}.",
        )

    if not run.acts(f"kill process {holder['pid']}, which holds the lock"):
        return
    try:
        os.kill(holder["pid"], signal.SIGTERM)
    except (ProcessLookupError, PermissionError) as error:
        raise Failed(
            f"cannot kill process {holder['pid']}, which holds the lock: {error.strerror}"
        ) from error
    run.mark_changed()


@command.verb("run", usage="NAME -- COMMAND...")
def hold(run: Run, words: list[str]) -> None:
    """Run a command while holding a lock.

    The command receives the fencing token in PCSX_LOCK_TOKEN, in the form EPOCH.SEQUENCE. pcsx
    exits with the command's exit status. The lock is held until the command and its background jobs
    have exited. Any daemons that the command started keep running. If the lock is lost, all of the
    command's processes receive SIGTERM, followed by SIGKILL after 0.1 s, and the exit status is 75.

    \b
    Example:
        pcsx lock run backup -- /usr/local/bin/backup
    """
    run.live_only("it queries the cluster")
    if not run.acts(f"hold the lock {words[0]}"):
        return
    with Lock(words[0], wait_s=run.wait_s) as lock:
        assert lock.token is not None
        environment = {**os.environ, "PCSX_LOCK_TOKEN": ".".join(map(str, lock.token))}
        status = run_locked(words[1:], environment, lock.lost)
    if status is None:
        print(f"The lock {words[0]} was lost, so {words[1]} was killed.", file=sys.stderr)
    run.set_exit_status(LOST if status is None else status)
