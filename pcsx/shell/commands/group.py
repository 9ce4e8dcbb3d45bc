"""`pcsx group`: process groups. All members see the same messages in the same order."""

import json
from base64 import b64encode

from pcsx.change.intent import Intent
from pcsx.replies import ClientProcess
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.client import Group, payload_of
lazy from pcsx.protocol import GroupList

command = CommandGroup(
    "group",
    """Send and watch totally ordered messages in process groups.

    \b
    Example:
        pcsx group watch builders
    """,
    default="list",
    intent=Intent.WAITS_ITSELF,
)


def format_members(members: list[ClientProcess]) -> str:
    """Return the member processes as `NODE:PID` words."""
    return " ".join(f"{member['node']}:{member['pid']}" for member in members) or "no members"


@command.verb("list", intent=Intent.READS)
def show(run: Run, words: list[str]) -> None:
    """List the groups and the processes in them.

    \b
    Example:
        pcsx group list
    """
    run.live_only("it queries the cluster")
    groups = run.source.call(GroupList())["groups"]
    run.give(groups)
    for name, members in groups.items():
        run.print(f"{name}: {format_members(members)}")


@command.verb(
    "send",
    usage="GROUP TEXT...",
    options={"safe": ("Wait until all members have received the message.")},
)
def send(run: Run, words: list[str]) -> None:
    """Join a group, send a message to its members, and leave the group.

    With --safe, the command succeeds only after all members have received the message.

    \b
    Example:
        pcsx group send builders "release 12 is out"
    """
    run.live_only("it queries the cluster")
    if not run.acts(f"send a message to {words[0]}"):
        return
    text = " ".join(words[1:]).encode()
    with Group(words[0]) as group:
        group.next(run.request_timeout_s)
        group.send(text, safe=run.flag("safe"))
        while (line := group.next(run.request_timeout_s)) is not None:
            if "message" in line and payload_of(line) == text:
                break
    run.mark_changed()
    run.print(f"Sent to {words[0]}.")


@command.verb("watch", usage="GROUP", intent=Intent.READS)
def watch(run: Run, words: list[str]) -> None:
    """Join a group, and show its messages and membership changes until you press Ctrl-C.

    With --json, each line is one JSON object.

    \b
    Example:
        pcsx group watch builders
    """
    run.live_only("it queries the cluster")
    if not run.acts(f"join the group {words[0]}"):
        return

    with Group(words[0]) as group:
        for line in group:
            if run.as_json:
                if "message" in line:
                    line["message"] = b64encode(payload_of(line)).decode()
                print(json.dumps(line), flush=True)
            elif "message" in line:
                sender = f"{line['from']['node']}:{line['from']['pid']}"
                print(f"{sender}: {payload_of(line).decode(errors='replace')}", flush=True)
            else:
                print(f"members ({line['reason']}): {format_members(line['members'])}", flush=True)
