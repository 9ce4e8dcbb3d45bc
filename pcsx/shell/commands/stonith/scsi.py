"""`stonith update-scsi-devices`: change the disks of a fence device that uses SCSI reservations."""

from typing import Final

from pcsx.cib.edit import read, resources
from pcsx.errors import Finding, Refused
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup

AGENTS: Final = ("fence_scsi", "fence_mpath")


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb(
        "update-scsi-devices", usage="ID (set DISK... | add DISK... [delete|remove DISK...])"
    )(update)


def update(run: Run, words: list[str]) -> None:
    """Change the disks of a SCSI fence device. All nodes are then unfenced again.

    --dry-run shows which other resources would be restarted.

    \b
    Example:
        pcsx stonith update-scsi-devices scsi add /dev/disk/by-id/wwn-1 delete /dev/sdb
    """
    parts = args.sections(words[1:], ("set", "add", "delete", "remove")) if words else {}
    by_keyword = {name: args.flat(part) for name, part in parts.items()}
    replacement = by_keyword.get("set", [])
    added = by_keyword.get("add", [])
    removed = [*by_keyword.get("delete", []), *by_keyword.get("remove", [])]
    if not words or by_keyword.get("") or bool(replacement) == bool(added or removed):
        raise args.misused(run.usage)

    id = words[0]
    agent = read.agent_of(run.cib(), id)
    if agent is None or agent[0] != "stonith" or agent[2] not in AGENTS:
        text = f"'{id}' is not a storage fence device; its agent must be {' or '.join(AGENTS)}"
        raise Refused([Finding.error("not-scsi", id, text)])

    present = [
        disk for disk in read.parameters(run.cib(), id).get("devices", "").split(",") if disk
    ]
    missing = [disk for disk in removed if disk not in present]
    if missing:
        text = f"the fence device '{id}' does not use {', '.join(missing)}"
        hint = f"It uses these disks: {', '.join(present)}"
        raise Refused([Finding.error("not-there", id, text, hint=hint)])

    disks = replacement or [disk for disk in present if disk not in removed]
    disks = list(dict.fromkeys([*disks, *added]))
    if not disks:
        raise Refused([Finding.error("no-disk", id, f"'{id}' would have no disks left")])
    value = {"devices": ",".join(disks)}
    run.change(lambda base: resources.update(base, id, instance=value, meta={}))
