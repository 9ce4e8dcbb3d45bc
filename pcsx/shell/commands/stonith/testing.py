"""`stonith test` and `verify`: check whether fencing would work, without fencing a node."""

from typing import Final

lazy from tabulate import tabulate

from pcsx.change.intent import Intent
from pcsx.cib.edit import read
from pcsx.cib.nodes.remote import NodeKind, implied_nodes
from pcsx.cib.validation.unsupported_agents import unusable_findings
from pcsx.errors import Failed, FailureCause, NoCluster, PcsxError, unknown
from pcsx.replies import DeviceProbe
from pcsx.shell.commands.stonith import levels
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.protocol import GetStatus, ProbeDevices

SLOW: Final = 0.5
"""A device that needs more than this fraction of its timeout causes a warning."""
LIMIT_S: Final = 180.0
_FAILURE_LABELS: Final = {"error": "ERROR", "absent": "NOT RUN"}
"""The label for a device that reported no power state, by how its agent exited."""


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb("test", usage="[DEVICE] [node=NODE]", intent=Intent.READS)(test)
    level.verb("verify", intent=Intent.READS)(levels.verify)


def test(run: Run, words: list[str]) -> None:
    """Check that every node can query every fence device, without fencing any node.

    The command requests the power status from each device, and shows each response along with the
    response time and the timeout. The exit status is 1 if a device does not respond or reports an
    error, or if there is a node that no other node could fence.

    \b
    Example:
        pcsx stonith test
    """
    run.live_only("it queries the fence devices from each node")
    names, options = args.leading_and_pairs(words)
    if len(names) > 1 or set(options) - {"node"}:
        raise args.misused(run.usage)
    device = names[0] if names else ""
    devices = read.fence_devices(run.cib())
    if device and device not in devices:
        raise Failed(*unknown("fence device", device, devices, "pcsx stonith"))

    known = run.source.call(GetStatus())["nodes"]
    online = [str(node["name"]) for node in known if node["online"]]
    results: list[tuple[str, DeviceProbe]] = []
    askers = [options["node"]] if "node" in options else online
    for name in askers:
        try:
            answer = run.source.call(ProbeDevices(name, device), timeout_s=LIMIT_S)
        except NoCluster:
            raise
        except PcsxError as error:
            run.warn(f"{name} could not be queried: {error}", code="not-asked", subject=name)
            continue
        results += [(answer["node"], probe) for probe in answer["asked"]]

    run.give([{"from": node, **probe} for node, probe in results])
    unusable = [entry for entry in unusable_findings(run.cib()) if device in ("", entry.subject)]
    if not results:
        run.judge(unusable)
        if not devices and all(node["online"] and node["watchdog_bites"] for node in known):
            run.print("There is no fence device, but every node has armed a watchdog for fencing.")
            run.note("To test one, which resets its node, run: pcsx stonith watchdog test NODE")
            return
        hint = "pcsx stonith create NAME AGENT NAME=VALUE..."
        raise Failed("no fence device can be asked", hint, FailureCause.NO_FENCE_DEVICE)

    _print_results(run, results)
    targets = [str(node["name"]) for node in known]
    targets += [
        name for name, node in implied_nodes(run.cib()).items() if node.kind is NodeKind.REMOTE
    ]
    _evaluate_results(run, results, targets if not device and "node" not in options else [])
    run.judge(unusable)


def _print_results(run: Run, results: list[tuple[str, DeviceProbe]]) -> None:
    rows = [
        [
            result["device"],
            result["target"],
            node,
            result["state"]
            or (
                "answers"
                if result["ok"]
                else _FAILURE_LABELS.get(result.get("end", ""), "NO ANSWER")
            ),
            f"{result['took_ms'] / 1000:.2f} s",
            f"{result['timeout_ms'] / 1000:g} s",
            result["reason"],
        ]
        for node, result in sorted(
            results, key=lambda entry: (entry[1]["device"], entry[1]["target"], entry[0])
        )
    ]
    headers = ["device", "node", "queried from", "power", "took", "timeout", ""]
    run.print(tabulate(rows, headers, tablefmt="plain"))


def _evaluate_results(run: Run, results: list[tuple[str, DeviceProbe]], targets: list[str]) -> None:
    for node, result in results:
        subject = f"{result['device']}, queried from {node} for {result['target']},"
        if result["ok"] and result["took_ms"] > result["timeout_ms"] * SLOW:
            run.warn(
                f"{subject} took more than half of its timeout",
                code="slow",
                subject=result["device"],
            )
        if not result["ok"]:
            run.set_exit_status(1)

    # A node cannot be relied on to fence itself.
    for target in targets:
        if not any(
            entry["ok"] and entry["target"] == target and node != target for node, entry in results
        ):
            run.set_exit_status(1)
            run.warn(
                f"no other node can reach a fence device for {target}, so fencing that node would "
                "fail",
                code="cannot-fence",
                subject=target,
            )
