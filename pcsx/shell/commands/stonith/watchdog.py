"""`stonith watchdog`: fencing without a fence device."""

from __future__ import annotations

from pcsx.change.intent import Intent
from pcsx.common.fencing_hardware import ENABLE_COMMAND, WatchdogSearch
from pcsx.readiness.watchdogs import check_watchdog
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    group = CommandGroup(
        "watchdog", "Fence nodes with their own watchdogs, without a BMC.", default="status"
    )
    options = {"softdog": "Use the kernel's software watchdog on nodes that have no other."}
    group.verb("enable", usage="", options=options)(enable)
    group.verb("disable", usage="")(disable)
    group.verb("status", usage="", intent=Intent.READS)(status)
    level.add_command(group)


def enable(run: Run, words: list[str]) -> None:
    """Find and arm the watchdog of each node, and use it for fencing.

    From then on, a node is reset if it loses quorum or its daemon hangs. Nodes that join later arm
    their watchdogs too. A two-node cluster needs a witness. Nothing is changed unless every node
    can take part, and no service is restarted.

    softdog cannot reset a locked-up kernel or a paused virtual machine, so it is used only if you
    specify --softdog.

    \b
    Example:
        pcsx stonith watchdog enable
    """
    from pcsx.shell.procedures.watchdogs import enable_watchdog_fencing

    run.live_only("it arms the watchdogs of the nodes")
    search = WatchdogSearch.SOFTDOG if run.flag("softdog") else WatchdogSearch.HARDWARE
    enable_watchdog_fencing(run, search)


def disable(run: Run, words: list[str]) -> None:
    """Stop using watchdogs for fencing, and disarm them.

    If there is no fence device, this turns fencing off (stonith-enabled=false). A watchdog that is
    configured in pcsx.toml stays armed.

    \b
    Example:
        pcsx stonith watchdog disable
    """
    from pcsx.shell.procedures.watchdogs import disable_watchdog_fencing

    run.live_only("it disarms the watchdogs of the nodes")
    disable_watchdog_fencing(run)


def status(run: Run, words: list[str]) -> None:
    """Show each node's watchdog, and whether it is used for fencing. This arms nothing.

    \b
    Example:
        pcsx stonith watchdog status
    """
    from pcsx.cib.properties.cluster_options import cluster_options
    from pcsx.protocol import GetStatus
    from pcsx.shell.procedures.watchdogs import read_hardware

    run.live_only("it queries the nodes")
    options = cluster_options(run.cib())
    live = run.source.call(GetStatus())
    nodes = live["nodes"]
    is_enabled = options.fencing_enabled and bool(options.watchdog_timeout_ms)
    all_hardware = read_hardware(run, nodes)
    rows = []
    run.print(f"Watchdog fencing is {'enabled' if is_enabled else 'disabled'}.")
    hints = [] if is_enabled else [f"To enable it, run: {ENABLE_COMMAND}"]
    if live["cluster"].get("freezes_alone"):
        hints.insert(0, "Two nodes need a witness for watchdog fencing: pcsx quorum witness add")
    for node in nodes:
        name = node["name"]
        timeout_ms = node["watchdog_ms"]
        fences = node["watchdog_bites"]
        hardware = all_hardware.get(name, {})
        rows.append({"name": name, "watchdog_ms": timeout_ms, "watchdog_bites": fences, **hardware})
        device = hardware.get("watchdog") or "softdog"
        if driver := hardware.get("driver"):
            device += f" ({driver})"
        if not node["online"]:
            run.print(f"  {name} is offline")
        elif timeout_ms:
            use = "" if fences else ", but it is not used for fencing"
            run.print(f"  {name} has armed {device}, timeout {timeout_ms / 1000:g} s{use}")
        elif fault := next(check_watchdog(name, hardware, options.watchdog_search), None):
            run.print(f"  {fault.text}")
            hints.append(fault.hint)
        else:
            is_waiting = is_enabled and not live["cluster"]["quorate"]
            why = ", because it is waiting for quorum" if is_waiting else ""
            run.print(f"  {name} has not armed {device}{why}")
    run.give({"enabled": is_enabled, "nodes": rows})
    for hint in dict.fromkeys(hints):
        run.note(hint)
