"""`stonith fence`, `confirm` and `history`."""

import sys
from datetime import datetime
from typing import Final

from pcsx.change.intent import Intent
from pcsx.errors import Failed
from pcsx.shell.base.asking import yes
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.nodes import lone_node
from pcsx.shell.output.dangers import OFF_WARNING
lazy from pcsx.common.status_model import FencingCase
lazy from pcsx.protocol import FenceHistory, ForgetFences
lazy from pcsx.shell.procedures.fencing import fence_node
lazy from pcsx.status.fencing_status import confirm_advice


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb(
        "fence",
        usage="NODE",
        intent=Intent.WAITS_ITSELF,
        options={"off": "Power the node off instead of rebooting it."},
    )(fence)
    level.verb("confirm", usage="NODE")(confirm)
    history = CommandGroup(
        "history", "Show which nodes have been fenced.", default="show", default_takes_words=True
    )
    history.verb("show", usage="[NODE]", intent=Intent.READS)(show)
    history.verb("cleanup", usage="[NODE]")(cleanup)
    history.verb("update")(update)
    level.add_command(history)


def fence(run: Run, words: list[str]) -> None:
    """Fence a node now, by rebooting it or powering it off.

    \b
    Example:
        pcsx stonith fence n2 --off
    """
    fence_node(run, words[0])


def confirm(run: Run, words: list[str]) -> None:
    """Confirm that a lost node is powered off, so that its resources start elsewhere.

    First make sure that the node is off. If it is still running, data will be corrupted.

    In a two-node cluster, if this node started without its partner, this command forces a new
    cluster, like pcsx cluster force-new. First verify that no other machine is running this
    cluster.

    \b
    Example:
        pcsx stonith confirm n2 --force
    """
    run.live_only("it applies to the running cluster")
    node = words[0]
    if not run.force and not sys.stdin.isatty():
        raise Failed(
            f"--force is required to confirm that '{node}' is off",
            "First make sure that it is off. If it is still running, data will be corrupted.",
        )
    solo = lone_node.solo_status(run)
    if solo and lone_node.has_started_without(solo, node):
        lone_node.warn_of_new_cluster(run, solo)
    question = f"{OFF_WARNING.format(node=node)}\nAre you sure that it is off? [y/N] "
    if not run.force and not yes(question):
        raise Failed("Canceled")
    run.give(lone_node.confirm_off(run, node, solo))


def show(run: Run, words: list[str]) -> None:
    """Show the fencing history, newest first.

    \b
    Example:
        pcsx stonith history n2
    """
    run.live_only("it queries the cluster")
    answer = run.source.call(FenceHistory(words[0] if words else ""))
    entries = answer["history"]
    run.give(entries)
    for entry in entries:
        run.print(record_text(entry))
    if not entries:
        run.print("The fencing history is empty.")
    for node in answer.get("unfenced", ()):
        if not words or node == words[0]:
            run.print(
                f"{node} has not been fenced yet. Repair the fence device, or "
                f"{confirm_advice(node)}"
            )


def cleanup(run: Run, words: list[str]) -> None:
    """Clear the fencing history of one or all nodes, except for operations in progress.

    \b
    Example:
        pcsx stonith history cleanup n2
    """
    run.live_only("it changes the cluster's fencing history")
    answer = run.source.call(ForgetFences(words[0] if words else ""))
    run.give(answer)
    run.mark_changed_if(bool(answer["forgotten"]))
    scope = f"node {words[0]}" if words else "all nodes"
    run.print(f"Removed {answer['forgotten']} entries from the fencing history of {scope}")


def update(run: Run, words: list[str]) -> None:
    """Show the size of the fencing history, which is already replicated to all nodes.

    \b
    Example:
        pcsx stonith history update
    """
    run.live_only("it queries the cluster")
    count = len(run.source.call(FenceHistory())["history"])
    run.give({"entries": count})
    run.print(f"The fencing history is replicated to all nodes: {count} entries")


PAST_TENSE: Final = {"reboot": "was rebooted", "off": "was powered off", "on": "was powered on"}
ACTION_NOUNS: Final = {"reboot": "a reboot", "off": "a power-off", "on": "a power-on"}
LEASE_TEXTS: Final = {
    "pending": "waiting for its lease to expire",
    "done": "its lease has expired, so its services have stopped",
}


def record_text(entry: FencingCase) -> str:
    """Return one fencing record as a sentence: time, node, result, and who asked for it."""
    moment = datetime.fromtimestamp(entry.get("ended_s") or entry["began_s"]).astimezone()
    action = entry["action"]
    verdict = entry["verdict"]
    noun = ACTION_NOUNS.get(action, action)

    if entry.get("is_lease_wait") and verdict in LEASE_TEXTS:
        return f"{moment:%Y-%m-%d %H:%M:%S}  {entry['target']}: {LEASE_TEXTS[verdict]}"

    if verdict == "done":
        text = f" {PAST_TENSE.get(action, action)}"
        if entry.get("delegate"):
            text += f" by {entry['delegate']}"
        if entry.get("device"):
            text += f" with {entry['device']} in {entry.get('took_ms', 0) / 1000:.1f} s"
    elif verdict == "pending":
        text = f": {noun} is in progress"
    elif verdict == "void":
        text = f": {noun} was cancelled"
    else:
        text = f": {noun} FAILED"

    if entry.get("reason"):
        text += f" ({entry['reason']})"
    return f"{moment:%Y-%m-%d %H:%M:%S}  {entry['target']}{text}, requested by {entry['origin']}"
