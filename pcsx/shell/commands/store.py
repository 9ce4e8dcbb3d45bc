"""`pcsx store`: an in-memory key-value store, shared by the nodes that can reach each other."""

import json

from pcsx.change.intent import Intent
from pcsx.errors import Failed, unknown
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.client import watch_store
lazy from pcsx.protocol import StoreGet, StoreSet

command = CommandGroup(
    "store",
    """Read and write the in-memory key-value store that connected nodes share.

    Keys under view.node.NAME. can be written only on that node, and keys under view.shared. can be
    written on any node. When partitions merge, view.shared. keeps the values from the side that had
    quorum. Keys under stats. and runtime. describe the local node. All values are lost when the
    whole cluster stops, so store permanent values in the configuration.

    \b
    Example:
        pcsx store set view.shared.release u32 12
    """,
    intent=Intent.WAITS_ITSELF,
)


@command.verb("get", usage="KEY", intent=Intent.READS)
def get(run: Run, words: list[str]) -> None:
    """Show the value of one key.

    \b
    Example:
        pcsx store get view.shared.release
    """
    run.live_only("it queries the cluster")
    entries = run.source.call(StoreGet(words[0]))["entries"]
    match = next((entry for entry in entries if entry[0] == words[0]), None)
    if match is None:
        raise Failed(*unknown("key", words[0], hint="To list all keys, run: pcsx store list"))
    run.give({"key": match[0], "type": match[1], "value": match[2]})
    run.print(match[2])


@command.verb("list", usage="[PREFIX]", intent=Intent.READS)
def show(run: Run, words: list[str]) -> None:
    """List keys with their types and values, optionally only those that begin with PREFIX.

    \b
    Example:
        pcsx store list stats.ring.drop.
    """
    run.live_only("it queries the cluster")
    entries = run.source.call(StoreGet(words[0] if words else ""))["entries"]
    run.give([{"key": key, "type": kind, "value": value} for key, kind, value in entries])
    for key, kind, value in entries:
        run.print(f"{key} ({kind}) = {_one_line(value)}")


def _one_line(value: str) -> str:
    """Return *value* with line ends and other control characters as escapes."""
    return "".join(c if c.isprintable() else c.encode("unicode_escape").decode() for c in value)


@command.verb("set", usage="KEY [TYPE] VALUE")
def put(run: Run, words: list[str]) -> None:
    """Set a key. TYPE is str (the default), i8 to u64, float, double, or bytes (in hex).

    \b
    Example:
        pcsx store set view.shared.release u32 12
    """
    run.live_only("it queries the cluster")
    kind = words[1] if len(words) == 3 else "str"
    run.source.call(StoreSet(words[0], words[-1], kind))
    run.mark_changed()


@command.verb("delete", usage="KEY", intent=Intent.DELETES)
def delete(run: Run, words: list[str]) -> None:
    """Remove a key.

    \b
    Example:
        pcsx store delete view.shared.release
    """
    run.live_only("it queries the cluster")
    run.source.call(StoreSet(words[0], "", ""))
    run.mark_changed()


@command.verb(
    "watch",
    usage="[PREFIX]",
    intent=Intent.READS,
    options={"revision": "Show changes after revision R."},
)
def watch(run: Run, words: list[str]) -> None:
    """Show the keys that begin with PREFIX, and then follow changes until you press Ctrl-C.

    --revision R resumes after that revision. If that revision is too old, the command prints
    `resync` and shows all keys again.

    \b
    Example:
        pcsx store watch view.shared.
    """
    run.live_only("it queries the cluster")
    with watch_store(words[0] if words else "", run.option("revision")) as changes:
        for line in changes:
            if run.as_json:
                print(json.dumps(line), flush=True)
                continue

            if "entries" in line:
                prefix = "resync " if line["resync"] else ""
                print(f"{prefix}revision {line['revision']}", flush=True)
            for key, kind, value in line.get("entries", ()):
                print(f"{key} ({kind}) = {_one_line(value)}", flush=True)
            if "key" in line:
                text = "was deleted"
                if line["type"]:
                    text = f"({line['type']}) = {_one_line(line['value'])}"
                print(f"{line['key']} {text}", flush=True)
