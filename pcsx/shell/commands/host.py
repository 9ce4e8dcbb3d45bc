"""`pcsx host`: pcs's commands for trust between hosts. Nodes of pcsx trust the cluster's keys."""

from __future__ import annotations

from typing import Final

from pcsx.errors import NotSupported
from pcsx.protocol import GetStatus
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import IGNORED, CommandGroup

command = CommandGroup(
    "host",
    """Show which hosts trust each other. Nodes get keys when they join, and need no passwords.

    \b
    Example:
        pcsx host auth n2
    """,
)
HOW: Final = (
    "A new cluster: pcsx cluster setup NAME NODE...\n"
    "One more node: pcsx cluster token here, then on the node pcsx cluster join TOKEN"
)


@command.verb("auth", usage="[NODE [addr=ADDRESS]]...", options={"u": IGNORED, "p": IGNORED})
def auth(run: Run, words: list[str]) -> None:
    """Show whether nodes are trusted. All nodes of this cluster are, by its keys.

    \b
    Example:
        pcsx host auth n2
    """
    run.live_only("it is about the running cluster")
    known = [str(node["name"]) for node in run.source.call(GetStatus())["nodes"]]
    asked = [word for word in words if "=" not in word] or known
    strange = [name for name in asked if name not in known]
    if strange:
        raise NotSupported(
            f"not trusted, because they are not nodes of this cluster: {', '.join(strange)}", HOW
        )
    run.changed = False
    run.give(dict.fromkeys(asked, "trusted"))
    for name in asked:
        run.print(f"{name}: Already authorized by the cluster's keys")


@command.verb("deauth", usage="[NODE]...")
def deauth(run: Run, words: list[str]) -> None:
    """Explain that nodes of a cluster trust each other until a node is removed.

    \b
    Example:
        pcsx host deauth n2
    """
    auth(run, words)
    run.warn(
        "Nothing was changed: nodes trust each other until one is removed",
        code="elsewhere",
        hint="pcsx cluster node remove NODE",
    )
