"""`stonith sbd`: pcs's commands for watchdogs and shared disks.

The daemon feeds the node's watchdog itself. Poison pills on a shared disk are not supported.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any, Final

from pcsx.errors import NotSupported
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import IGNORED, CommandGroup
from pcsx.shell.foreign import unsupported

DEVICES: Final = Path("/sys/class/watchdog")
_DISK: Final = (
    "pcsx does not fence by messages on a shared disk: sbd, which reads them, does not run without "
    "Corosync, so fence_sbd is never believed",
    "Use a device that cuts power (pcsx stonith list), fence_scsi for the shared disk, or "
    "watchdogs: pcsx stonith sbd enable tells how.",
)


def register(level: CommandGroup) -> None:
    """Add the level of this file to *level*."""
    sbd = CommandGroup("sbd", "Show the nodes' watchdogs, which the daemon feeds itself.")
    sbd.verb("enable", usage="[NAME=VALUE]...")(enable)
    sbd.verb("disable", usage="")(disable)
    sbd.verb("status", options={"full": IGNORED})(status)
    sbd.verb("config")(config)
    sbd.commands["enable"].hidden = sbd.commands["disable"].hidden = True
    device = CommandGroup("device", "Explain what replaces fencing by a shared disk.")
    unsupported.register(device, {"setup": _DISK, "message": _DISK, "add": _DISK, "remove": _DISK})
    device.hidden = True
    sbd.add_command(device)
    watchdog = CommandGroup("watchdog", "Show the watchdogs of this machine.", default="list")
    watchdog.verb("list")(watchdogs)
    unsupported.register(
        watchdog,
        {
            "test": (
                "a test of the watchdog would reset this machine",
                "To do it yourself: systemctl stop pcsx, then: wdctl; echo 1 > /dev/watchdog",
            )
        },
    )
    sbd.add_command(watchdog)
    level.add_command(sbd)


def enable(run: Run, words: list[str]) -> None:
    """Explain how to arm a watchdog: by the settings of each node.

    \b
    Example:
        pcsx stonith sbd enable
    """
    if any(word.startswith("device=") for word in words):
        raise NotSupported(*_DISK)
    raise NotSupported(
        "the daemon feeds the watchdog itself, without sbd",
        "This needs three nodes, or two and a witness. "
        'On each node, in pcsx.toml: watchdog = "/dev/watchdog"; then restart the daemon, and: '
        "pcsx property set stonith-watchdog-timeout=-1",
    )


def disable(run: Run, words: list[str]) -> None:
    """Report that sbd is not used. The exit status is 1 if fencing relies on watchdogs.

    \b
    Example:
        pcsx stonith sbd disable
    """
    from pcsx.cib.attributes import property_of
    from pcsx.cib.cluster_options import cluster_options

    if cluster_options(run.cib()).watchdog_timeout_ms:
        value = property_of(run.cib(), "stonith-watchdog-timeout")
        raise NotSupported(
            f"fencing relies on watchdogs (stonith-watchdog-timeout={value})",
            "pcsx property unset stonith-watchdog-timeout; then delete watchdog in each pcsx.toml",
        )
    run.changed = False
    run.print("sbd is not used, and fencing does not rely on watchdogs.")


def status(run: Run, words: list[str]) -> None:
    """Show for each node whether its watchdog is armed, and its timeout.

    \b
    Example:
        pcsx stonith sbd status
    """
    from pcsx.protocol import GetStatus

    run.live_only("it asks the nodes")
    nodes: list[dict[str, Any]] = run.source.call(GetStatus())["nodes"]
    run.give([{"name": one["name"], "watchdog_ms": one.get("watchdog_ms", 0)} for one in nodes])
    for one in nodes:
        timeout_ms = one.get("watchdog_ms", 0)
        text = f"resets it after {timeout_ms / 1000:g} s" if timeout_ms else "no watchdog is armed"
        run.print(f"{one['name']}: {text}")


def config(run: Run, words: list[str]) -> None:
    """Show whether fencing relies on watchdogs, and how long it waits for them.

    \b
    Example:
        pcsx stonith sbd config
    """
    from pcsx.cib.attributes import property_of

    value = property_of(run.cib(), "stonith-watchdog-timeout") or "0"
    run.give({"stonith-watchdog-timeout": value})
    run.print(f"stonith-watchdog-timeout={value}")
    run.note("The watchdog of each node is set in its pcsx.toml: watchdog")


def watchdogs(run: Run, words: list[str]) -> None:
    """List the watchdogs of this machine that the kernel reports, without opening them.

    \b
    Example:
        pcsx stonith sbd watchdog list
    """
    found = {f"/dev/{path.name}": _identity(path) for path in sorted(DEVICES.glob("watchdog*"))}
    run.give(found)
    for path, identity in found.items():
        run.print(f"{path}: {identity}" if identity else path)
    if not found:
        run.print("This machine has no watchdog. To load one in software: modprobe softdog")


def _identity(path: Path) -> str:
    try:
        return (path / "identity").read_text().strip()
    except OSError:
        return ""
