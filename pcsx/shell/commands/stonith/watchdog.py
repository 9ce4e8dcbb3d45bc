"""`stonith watchdog`: fencing without a fence device."""

import time

from pcsx.change.intent import Intent
from pcsx.common.fencing_hardware import ENABLE_COMMAND, FencingHardware, WatchdogSearch
from pcsx.readiness.watchdogs import (
    advise_on_fault,
    check_watchdog,
    describe_device_fault,
    uses_softdog,
)
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.cib.edit.procedures import watchdog_tests
lazy from pcsx.cib.properties.cluster_options import cluster_options
lazy from pcsx.common.status_model import DaemonNode
lazy from pcsx.protocol import GetStatus
lazy from pcsx.shell.procedures.watchdog_reset import WatchdogReset
lazy from pcsx.shell.procedures.watchdogs import (
    disable_watchdog_fencing,
    enable_watchdog_fencing,
    read_hardware,
)


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    group = CommandGroup(
        "watchdog", "Fence nodes with their own watchdogs, without a BMC.", default="status"
    )
    options = {"softdog": "Use the kernel's software watchdog on nodes that have no other."}
    group.verb("enable", usage="", options=options)(enable)
    group.verb("disable", usage="")(disable)
    group.verb("status", usage="", intent=Intent.READS)(status)
    group.verb("test", usage="NODE", intent=Intent.WAITS_ITSELF)(test)
    level.add_command(group)


def enable(run: Run, words: list[str]) -> None:
    """Find and arm the watchdog of each node, and use it for fencing.

    From then on, a node that loses quorum stops its services. It is reset if that fails, or if its
    daemon hangs. Nodes that join later arm their watchdogs too. A two-node cluster needs a witness.
    Nothing is changed unless every node can take part, and no service is restarted.

    softdog cannot reset a locked-up kernel or a paused virtual machine, so it is used only if you
    specify --softdog.

    \b
    Example:
        pcsx stonith watchdog enable
    """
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
    run.live_only("it disarms the watchdogs of the nodes")
    disable_watchdog_fencing(run)


def test(run: Run, words: list[str]) -> None:
    """Drain a node, let its watchdog reset it, and record how long that took.

    The machine is reset without a shutdown. Run this on another node. The command waits until the
    node has rejoined (10 minutes, or the time in --wait), and then ends its standby.

    The watchdog passes if it fires between 0.75 and 1.25 times its timeout. Failover readiness then
    shows the node's fencing as tested. Otherwise, the exit status is 1, and the watchdog is not
    used for fencing until it passes a test.

    \b
    Example:
        pcsx stonith watchdog test n3
    """
    run.live_only("it resets a node")
    WatchdogReset(run, words[0]).carry_out()


def status(run: Run, words: list[str]) -> None:
    """Show each node's watchdog, and whether it is used for fencing. This arms nothing.

    \b
    Example:
        pcsx stonith watchdog status
    """
    run.live_only("it queries the nodes")
    options = cluster_options(run.cib())
    live = run.source.call(GetStatus())
    all_hardware = read_hardware(run, live["nodes"])

    is_enabled = options.fencing_enabled and bool(options.watchdog_timeout_ms)
    run.print(f"Watchdog fencing is {'enabled' if is_enabled else 'disabled'}.")
    hints = [] if is_enabled else [f"To enable it, run: {ENABLE_COMMAND}"]
    if live["cluster"].get("freezes_alone"):
        hints.insert(0, "Two nodes need a witness for watchdog fencing: pcsx quorum witness add")

    rows = []
    for node in live["nodes"]:
        name = node["name"]
        hardware = all_hardware.get(name, {})
        last_test = watchdog_tests(run.cib()).get(name)
        rows.append(
            {
                "name": name,
                "watchdog_ms": node["watchdog_ms"],
                "watchdog_bites": node["watchdog_bites"],
                "watchdog_fault": node.get("watchdog_fault", ""),
                "last_test": last_test._asdict() if last_test else None,
                **hardware,
            }
        )

        is_waiting = is_enabled and not live["cluster"]["quorate"]
        text, hint = _describe_node(node, hardware, options.watchdog_search, is_waiting=is_waiting)
        run.print(f"  {text}")
        hints.append(hint)
        if last_test:
            day = time.strftime("%Y-%m-%d", time.localtime(last_test.at_s))
            run.print(f"    In its test on {day}, it {last_test.describe()}.")

    run.give({"enabled": is_enabled, "nodes": rows})
    for hint in filter(None, dict.fromkeys(hints)):
        run.note(hint)


def _describe_node(
    node: DaemonNode, hardware: FencingHardware, search: WatchdogSearch, *, is_waiting: bool
) -> tuple[str, str]:
    """Return the state of a node's watchdog and a hint. *is_waiting* means waiting for quorum."""
    name = node["name"]
    if not node["online"]:
        return f"{name} is offline", ""

    device = "softdog"
    if hardware.get("watchdog") and not uses_softdog(hardware, search):
        driver = hardware.get("driver")
        device = f"{hardware['watchdog']} ({driver})" if driver else hardware["watchdog"]

    fault = node.get("watchdog_fault", "")
    if failure := describe_device_fault(fault):
        text = f"{name} cannot be fenced by {device}, which {failure}"
        return text, advise_on_fault(name, fault)

    if timeout_ms := node["watchdog_ms"]:
        use = "" if node["watchdog_bites"] else ", but it is not used for fencing"
        return f"{name} has armed {device}, timeout {timeout_ms / 1000:g} s{use}", ""

    if finding := next(check_watchdog(name, hardware, search), None):
        return finding.text, finding.hint
    if node.get("watchdog_paused"):
        return f"{name} has disarmed {device} until maintenance mode ends", ""

    why = ", because it is waiting for quorum" if is_waiting else ""
    hint = advise_on_fault(name, fault) if fault else ""
    return f"{name} has not armed {device}{why}", hint
