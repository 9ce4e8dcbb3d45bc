"""`stonith sbd`: pcs's commands for SBD, which fences with shared disks and watchdogs.

With disks, a reader service on each node (`pcsx/sbd`) polls them and feeds the watchdog. Without
disks, the daemon feeds it.
"""

import json
from pathlib import Path
from typing import Final

from pcsx.change.intent import Intent
from pcsx.errors import Failed, Finding, NotSupported, unknown
from pcsx.shell.commands.stonith import sbd_disks
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import IGNORED, CommandGroup
from pcsx.shell.foreign import unsupported
lazy from pcsx.cib.properties.attributes import property_of
lazy from pcsx.cib.properties.cluster_options import cluster_options
lazy from pcsx.cib.validation.unsupported_agents import reader_reports, sbd_devices
lazy from pcsx.protocol import GetStatus
lazy from pcsx.shell.nodes import sbd_nodes

DEVICES: Final = Path("/sys/class/watchdog")
_PATH_VARIABLES: Final = {"device": "SBD_DEVICE", "watchdog": "SBD_WATCHDOG_DEV"}
_VARIABLES: Final = (
    "SBD_DELAY_START",
    "SBD_STARTMODE",
    "SBD_TIMEOUT_ACTION",
    "SBD_WATCHDOG_TIMEOUT",
)


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    sbd = CommandGroup(
        "sbd", "Configure SBD, which fences nodes by using shared disks and watchdogs."
    )
    usage = "[device=PATH[@NODE]]... [watchdog=PATH[@NODE]]... [SBD_OPTION=VALUE]..."
    sbd.verb("enable", usage=usage, options={"no-watchdog-validation": IGNORED})(enable)
    sbd.verb("disable", usage="")(disable)
    sbd.verb("status", options={"full": "Also show the disk headers."}, intent=Intent.READS)(status)
    sbd.verb("config", intent=Intent.READS)(config)
    sbd_disks.register_disks(sbd)

    watchdog = CommandGroup(
        "watchdog", "Show the watchdog devices on this machine.", default="list"
    )
    watchdog.verb("list", intent=Intent.READS)(watchdogs)
    unsupported.register(
        watchdog,
        {
            "test": (
                "testing the watchdog would reset this machine",
                "On another node, run: pcsx stonith watchdog test NODE\n"
                "With SBD disks, test it manually: systemctl stop pcsx pcsx-sbd; echo 1 > "
                "/dev/watchdog",
            )
        },
    )
    sbd.add_command(watchdog)
    level.add_command(sbd)


def enable(run: Run, words: list[str]) -> None:
    """Start the SBD reader on each node, and enable it at boot. It watches one to three disks.

    The settings are stored in /etc/default/sbd or /etc/sysconfig/sbd on each node, and any that you
    do not specify are kept. The options are SBD_STARTMODE, SBD_DELAY_START, SBD_TIMEOUT_ACTION and
    SBD_WATCHDOG_TIMEOUT. The timeout stored on the disks overrides SBD_WATCHDOG_TIMEOUT. Nothing is
    changed unless every node can find its disks and its watchdog. No services are restarted.

    \b
    Example: enable SBD, before you create a fence_sbd device
        pcsx stonith sbd enable device=/dev/disk/by-id/scsi-sbd1 watchdog=/dev/watchdog
    """
    if not run.is_live and not any(word.startswith("device=") for word in words):
        raise _no_disks_error()

    nodes = _all_nodes(run)
    changed = _variables_by_node(words, nodes)
    if not any("SBD_DEVICE" in variables for variables in changed.values()):
        stored = _read_stored_variables(nodes)
        if not any(variables.get("SBD_DEVICE") for variables in stored.values()):
            raise _no_disks_error()

    sbd_nodes.on_nodes("check-enable", changed)
    if run.acts(f"start the SBD reader on {', '.join(nodes)}"):
        run.mark_changed()
        sbd_nodes.on_nodes("enable", changed)
        sbd_nodes.await_readers(run, nodes)
        run.print(f"The SBD readers are running on {', '.join(nodes)}.")
        run.note("To verify that the nodes can fence each other, run: pcsx stonith test")


def _no_disks_error() -> NotSupported:
    return NotSupported(
        "diskless SBD is not needed, because the pcsx daemon feeds the watchdog itself",
        "Specify a disk with device=PATH. Alternatively, with three nodes or a witness, run: "
        "pcsx stonith watchdog enable",
    )


def _all_nodes(run: Run) -> list[str]:
    """Return the online members; raise if others are offline, unless that is forced."""
    run.live_only("it changes settings on the nodes")
    nodes = run.source.call(GetStatus())["nodes"]
    hint = "Start the node first, or run this command again when it is back online."
    run.judge(
        Finding.error("not-asked", name, f"{name} is offline", hint=hint, force="not-asked")
        for name in (node["name"] for node in nodes if not node["online"])
    )
    return [node["name"] for node in nodes if node["online"]]


def _variables_by_node(words: list[str], nodes: list[str]) -> dict[str, dict[str, str]]:
    """Return the variables that *words* set on each node. PATH@NODE overrides a plain PATH."""
    paths: dict[tuple[str, str], list[str]] = {}
    others = []
    for word in words:
        name, _, value = word.partition("=")
        if name not in _PATH_VARIABLES:
            others.append(word)
            continue
        path, _, node = value.rpartition("@") if "@" in value else (value, "", "")
        if node and node not in nodes:
            raise Failed(*unknown("online node", node, nodes, "pcsx status"))
        if not path.startswith("/") or set(path) & set(",;\n"):
            raise args.wrong_words(f"{name} must be a single absolute path, not '{path}'")
        paths.setdefault((_PATH_VARIABLES[name], node), []).append(path)

    options = args.filled(others)
    for name, value in options.items():
        if name not in _VARIABLES or not value.isprintable():
            allowed = ", ".join((*_PATH_VARIABLES, *_VARIABLES))
            raise args.wrong_words(f"invalid SBD option '{name}', allowed options are: {allowed}")

    variables = {node: dict(options) for node in nodes}
    for node in nodes:
        for scope in ("", node):  # first the paths for all nodes, which a node's own then replace
            for (name, owner), values in paths.items():
                if owner == scope:
                    variables[node][name] = ";".join(values)
    return variables


def _read_stored_variables(nodes: list[str]) -> dict[str, dict[str, str]]:
    outputs = sbd_nodes.on_nodes("variables", {node: {} for node in nodes})
    return {node: json.loads(outputs[node]) for node in nodes}


def disable(run: Run, words: list[str]) -> None:
    """Stop the SBD readers. Their settings are kept, and no services are restarted.

    The command fails if a fence device needs the readers, or if fencing relies on watchdogs alone.

    \b
    Example:
        pcsx stonith sbd disable
    """
    if run.is_live and any(reader_reports(run.cib()).values()):
        code = "fence-device-unusable"
        run.judge(
            Finding.error(
                code,
                id,
                f"{id} would no longer be able to fence any node",
                hint=f"Delete it first: pcsx stonith delete {id}",
                force=code,
            )
            for id in sbd_devices(run.cib())
        )
        nodes = _all_nodes(run)
        if run.acts(f"stop the SBD reader on {', '.join(nodes)}"):
            run.mark_changed()
            sbd_nodes.on_nodes("disable", {node: {} for node in nodes})
            run.print(f"The SBD readers have been stopped on {', '.join(nodes)}.")
        return

    if cluster_options(run.cib()).watchdog_timeout_ms:
        value = property_of(run.cib(), "stonith-watchdog-timeout")
        raise NotSupported(
            f"fencing relies on watchdogs (stonith-watchdog-timeout={value})",
            "To turn that off, run: pcsx stonith watchdog disable",
        )
    run.mark_no_change()
    run.print("SBD is not in use, and fencing does not rely on watchdogs.")


def status(run: Run, words: list[str]) -> None:
    """Show the state of each node's SBD reader or watchdog, and the messages on the disks.

    \b
    Example:
        pcsx stonith sbd status
    """
    run.live_only("it queries the nodes")
    answer = run.source.call(GetStatus())
    reports = reader_reports(run.cib())
    rows = list[dict[str, object]]()
    uses_disks = any(reports.values()) or bool(sbd_devices(run.cib()))

    for node in answer["nodes"]:
        name = node["name"]
        timeout_ms = node.get("watchdog_ms", 0)
        rows.append({"name": name, "watchdog_ms": timeout_ms})

        text = "no watchdog is armed"
        if timeout_ms:
            text = f"watchdog armed, with a timeout of {timeout_ms / 1000:g} s"
        if report := reports.get(name):
            rows[-1]["reader"] = {"wait_s": report.wait_s, "fault": report.fault}
            text = f"SBD reader is running; {report.fault or 'all disks are readable'}"
        elif uses_disks:
            text = "SBD reader is not running" if node["online"] else "offline"
        run.print(f"{name}: {text}")

    run.give(rows)
    if reports.get(answer["cluster"]["me"]):
        sbd_disks.show(run)


def config(run: Run, words: list[str]) -> None:
    """Show whether fencing relies on watchdogs alone, and each node's SBD settings.

    \b
    Example:
        pcsx stonith sbd config
    """
    value = property_of(run.cib(), "stonith-watchdog-timeout") or "0"
    run.print(f"stonith-watchdog-timeout={value}")
    nodes = [name for name, report in reader_reports(run.cib()).items() if report and run.is_live]
    stored = _read_stored_variables(nodes) if nodes else {}
    run.give({"stonith-watchdog-timeout": value} | ({"nodes": stored} if stored else {}))
    for node, variables in stored.items():
        run.print(f"{node}:")
        for name, text in sorted(variables.items()):
            run.print(f"  {name}={text}")
    if not stored:
        run.note("To see each node's watchdog, run: pcsx stonith watchdog status")


def watchdogs(run: Run, words: list[str]) -> None:
    """List this machine's watchdogs, without opening them.

    \b
    Example:
        pcsx stonith sbd watchdog list
    """
    identities = {
        f"/dev/{path.name}": _identity(path) for path in sorted(DEVICES.glob("watchdog*"))
    }
    run.give(identities)
    for path, identity in identities.items():
        run.print(f"{path}: {identity}" if identity else path)
    if not identities:
        run.print(
            "This machine has no watchdog. To load a software watchdog, run: modprobe softdog"
        )


def _identity(path: Path) -> str:
    try:
        return (path / "identity").read_text().strip()
    except OSError:
        return ""
