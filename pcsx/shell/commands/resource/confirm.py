"""`resource confirm-stopped`, which ends a hold of the ownership record."""

import sys

from pcsx.errors import Failed
from pcsx.shell.base.asking import yes
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.protocol import ConfirmStopped


def register(level: CommandGroup) -> None:
    """Add this module's subcommand to the command group *level*."""
    level.verb("confirm-stopped", usage="ID NODE")(confirm_stopped)


def confirm_stopped(run: Run, words: list[str]) -> None:
    """Confirm that a resource is not running on a node, so that it can start elsewhere.

    Use this when pcsx status reports that the resource might still be running on a node that was
    removed, or that cannot probe it. First make sure that it is stopped there. If it is still
    running, data will be corrupted.

    \b
    Example:
        pcsx resource confirm-stopped nginx n3 --force
    """
    run.live_only("it applies to the running cluster")
    resource, node = words
    warning = f"If {resource} is still running on {node}, it will run twice and can corrupt data."

    if not run.force:
        if not sys.stdin.isatty():
            raise Failed(
                f"--force is required to confirm that '{resource}' is stopped on '{node}'",
                f"First make sure that it is stopped. {warning}",
            )
        if not yes(f"{warning}\nAre you sure that it is stopped? [y/N] "):
            raise Failed("Canceled")

    run.give(run.source.call(ConfirmStopped(resource, node)))
    run.mark_changed()
    run.print(f"Confirmed that {resource} is stopped on {node}.")
