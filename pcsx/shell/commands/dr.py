"""`pcsx dr`: record on this node which site is the disaster recovery site.

The record is only informational. Tickets decide which site may run a resource.
"""

import json
import os
from pathlib import Path
from typing import Final

from pcsx.change.intent import Intent
from pcsx.errors import Failed
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.shell.commands.status import status as of_cluster

command = CommandGroup(
    "dr",
    """Record which cluster should take over if this site is lost.

    \b
    Example:
        pcsx dr set-recovery-site far1
        pcsx dr config
    """,
    default="config",
    intent=Intent.LOCAL,
)
PATH: Final = "/etc/pcsx/disaster-recovery.json"
SCHEMA: Final = "pcsx-dr/1"


def _path(run: Run) -> Path:
    return Path(run.option("dr-conf", PATH))


def _read(run: Run) -> tuple[str, str, list[str]]:
    """Return the roles of this site and of the other site, and the nodes of the other site."""
    path = _path(run)
    try:
        record = json.loads(path.read_text(encoding="utf-8"))
        return str(record["local"]), str(record["remote"]), [str(node) for node in record["nodes"]]
    except FileNotFoundError as error:
        raise Failed(
            "Disaster-recovery is not configured on this node", "pcsx dr set-recovery-site NODE..."
        ) from error
    except OSError as error:
        raise Failed(f"cannot read {path}: {error.strerror}") from error
    except (ValueError, KeyError, TypeError) as error:
        raise Failed(f"{path} is damaged", "To remove it, run: pcsx dr destroy") from error


@command.verb(
    "config",
    "show",
    usage="",
    intent=Intent.READS,
    options={"dr-conf": "The path to the file that records the recovery site."},
)
def config(run: Run, words: list[str]) -> None:
    """Show the role of this site, and the nodes of the other site.

    \b
    Example:
        pcsx dr config
    """
    local, remote, nodes = _read(run)
    run.give({"local": local, "remote": remote, "nodes": nodes})
    run.print("Local site:")
    run.print(f"  Role: {local.capitalize()}")
    run.print("Remote site:")
    run.print(f"  Role: {remote.capitalize()}")
    run.print("  Nodes:")
    for node in nodes:
        run.print(f"    {node}")


@command.verb(
    "set-recovery-site",
    usage="NODE...",
    options={"dr-conf": "The path to the file that records the recovery site."},
)
def set_recovery_site(run: Run, words: list[str]) -> None:
    """Record the nodes of the recovery site, which takes over if this site is lost.

    \b
    Example:
        pcsx dr set-recovery-site far1 far2 far3
    """
    path = _path(run)
    if path.exists():
        raise Failed(
            "Disaster-recovery is already configured", "To remove it, run: pcsx dr destroy"
        )

    run.mark_changed()
    value = {"schema": SCHEMA, "local": "primary", "remote": "recovery", "nodes": words}
    if not run.flag("dry-run"):
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            handle = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o644)
            with open(handle, "w", encoding="utf-8") as file:
                file.write(json.dumps(value, indent=2) + "\n")
        except OSError as error:
            raise Failed(f"cannot write {path}: {error.strerror}") from error
    run.done(
        "This setting is only informational. If a resource must run at only one site, bind it to "
        "a ticket: pcsx constraint ticket add TICKET RESOURCE"
    )


@command.verb(
    "status",
    usage="",
    intent=Intent.READS,
    options={
        "full": "Also show ids and other details.",
        "hide-inactive": "Hide resources that are not running.",
        "dr-conf": "The path to the file that records the recovery site.",
    },
)
def status(run: Run, words: list[str]) -> None:
    """Show the status of this site, and how to get the status of the other site.

    \b
    Example:
        pcsx dr status
    """
    _, _, nodes = _read(run)
    run.print("--- Local cluster - Primary site ---" if not run.as_json else "")
    of_cluster(run, [])
    run.warn(
        "The state of the recovery site is not shown, because it is a separate cluster",
        code="elsewhere",
        hint=f"ssh {nodes[0]} pcsx status" if nodes else "",
    )


@command.verb(
    "destroy",
    usage="",
    options={"dr-conf": "The path to the file that records the recovery site."},
)
def destroy(run: Run, words: list[str]) -> None:
    """Delete this node's record of the recovery site.

    \b
    Example:
        pcsx dr destroy
    """
    path = _path(run)
    run.mark_changed_if(path.exists())
    if run.changed and not run.flag("dry-run"):
        try:
            path.unlink()
        except OSError as error:
            raise Failed(f"cannot remove {path}: {error.strerror}") from error
