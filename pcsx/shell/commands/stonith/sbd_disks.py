"""`stonith sbd device`: initialize SBD disks and write messages to them, using the sbd program."""

import errno
import os
import sys
from pathlib import Path
from typing import Final

from pcsx.errors import Failed, Finding
from pcsx.shell.base.asking import yes
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import UNLISTED, CommandGroup
from pcsx.shell.foreign import unsupported
from pcsx.values import parse_count
lazy from pcsx.sbd.disk import SbdDisk
lazy from pcsx.sbd.program import run_sbd
lazy from pcsx.sbd.settings import parse_settings, read_variables

_TIMEOUTS: Final = {
    "watchdog-timeout": "-1",
    "allocate-timeout": "-2",
    "loop-timeout": "-3",
    "msgwait-timeout": "-4",
}
_WATCHDOG_S: Final = 5
_MESSAGES: Final = ("test", "reset", "off", "crashdump", "exit", "clear")
_ALL_AT_ONCE: Final = (
    "SBD disks cannot be added or removed individually",
    "Specify the complete list of disks with pcsx stonith sbd enable device=PATH..., and then "
    "update the fence device.",
)


def register_disks(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    device = CommandGroup("device", "Set up shared disks, and write messages to them.")
    legacy_options = dict.fromkeys(unsupported.ANY, UNLISTED)
    options = {**legacy_options, "yes": "Do not ask for confirmation."}
    device.verb("setup", usage="device=PATH... [NAME=SECONDS]...", options=options)(setup)
    device.verb("message", usage="PATH NODE MESSAGE", options=legacy_options)(message)
    unsupported.register(device, {"add": _ALL_AT_ONCE, "remove": _ALL_AT_ONCE})
    level.add_command(device)


def setup(run: Run, words: list[str]) -> None:
    """Initialize shared disks for SBD. This overwrites their first few megabytes.

    You can set watchdog-timeout (default: 5 s), msgwait-timeout (default: twice watchdog-timeout),
    allocate-timeout and loop-timeout. If you are not running the command on a terminal, you need
    --yes or --force.

    \b
    Example:
        pcsx stonith sbd device setup device=/dev/disk/by-id/scsi-sbd1 watchdog-timeout=15
    """
    run.live_only("it writes to disks")
    disks = [word.removeprefix("device=") for word in words if word.startswith("device=")]
    if not disks:
        raise args.misused(run.usage)
    timeouts = _timeout_options([word for word in words if not word.startswith("device=")])

    for disk in disks:
        _require_unused(run, disk)
    if not run.acts(f"overwrite {', '.join(disks)}"):
        return
    question = f"Overwrite {', '.join(disks)}? [y/N] "
    if not (run.force or run.flag("yes") or (sys.stdin.isatty() and yes(question))):
        raise Failed(f"this would overwrite {', '.join(disks)}", "To proceed, add --yes.")

    run.mark_changed()
    run_sbd(disks, *timeouts, "create")
    run.print(f"Initialized for SBD: {', '.join(disks)}")


def _timeout_options(words: list[str]) -> list[str]:
    """Return sbd's options for the timeouts in *words*."""
    seconds = {}
    for name, text in args.filled(words).items():
        if name not in _TIMEOUTS:
            allowed = ", ".join(("device", *_TIMEOUTS))
            raise args.wrong_words(f"invalid option '{name}', allowed options are: {allowed}")
        if not (number := parse_count(text)) or number > 3600:
            raise args.wrong_words(f"{name} must be between 1 and 3600 seconds, not '{text}'")
        seconds[name] = number
    watchdog_s = seconds.setdefault("watchdog-timeout", _WATCHDOG_S)
    msgwait_s = seconds.setdefault("msgwait-timeout", 2 * watchdog_s)
    if msgwait_s <= watchdog_s:
        raise args.wrong_words(f"msgwait-timeout must exceed watchdog-timeout ({watchdog_s})")
    return [word for name, value in seconds.items() for word in (_TIMEOUTS[name], str(value))]


def _require_unused(run: Run, path: str) -> None:
    """Raise if the disk is mounted or otherwise in use, or if a reader may depend on it."""
    if not Path(path).is_block_device():
        raise Failed(f"{path} is not a block device", "To list the disks, run: lsblk")

    # The kernel refuses to open a mounted or claimed block device exclusively.
    try:
        os.close(os.open(path, os.O_RDONLY | os.O_EXCL))
    except OSError as error:
        raise Failed(f"cannot use {path}: {error.strerror}") from error

    try:
        with SbdDisk(path) as disk:
            readers = [name for name, slot in disk.slots().items() if disk.mark(slot)]
    except OSError as error:
        if error.errno != errno.EINVAL:  # only EINVAL proves that this is not an SBD disk
            text = f"cannot check whether any SBD reader is using {path} ({error.strerror})"
            run.judge([Finding.error("not-checked", path, text, force="not-checked")])
        return
    if readers:
        text = f"{path} is in use by the SBD readers on {', '.join(readers)}"
        hint = "Stop them first: pcsx stonith sbd disable"
        run.judge([Finding.error("sbd-lost", path, text, hint=hint, force="sbd-lost")])


def message(run: Run, words: list[str]) -> None:
    """Write a message into a node's slot: test, reset, off, crashdump, exit or clear.

    An SBD reader clears test and exit messages and keeps running. The cluster is not notified of a
    reset caused by this command, so to fence a node, use pcsx stonith fence instead.

    \b
    Example: with SBD_STARTMODE=clean, allow a fenced node to start again
        pcsx stonith sbd device message /dev/disk/by-id/scsi-sbd1 n1 clear
    """
    run.live_only("it writes to a disk")
    path, node, text = words
    if text not in _MESSAGES:
        raise args.wrong_words(
            f"'{text}' is not a valid message; use one of: {', '.join(_MESSAGES)}"
        )
    if not Path(path).is_block_device():
        raise Failed(f"{path} is not a block device", "To list the disks, run: lsblk")
    if run.acts(f"write {text} for {node} to {path}"):
        run.mark_changed()
        run_sbd([path], "--", "message", node, text)


def show(run: Run) -> None:
    """Print the slots of this node's disks; with --full, their headers too."""
    try:
        for disk in parse_settings(read_variables()).disks:
            run.print(f"\nMessages list on device '{disk}':")
            tasks = ("list", "dump") if run.flag("full") else ("list",)
            for task in tasks:
                run.print(run_sbd([disk], task).rstrip())
    except Failed as error:
        run.warn(str(error))
