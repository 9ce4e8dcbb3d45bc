"""`pcsx host`: pcs's host authentication commands. pcsx nodes authenticate with cluster keys."""

from typing import Final

from pcsx.change.intent import Intent
from pcsx.errors import NotSupported
from pcsx.protocol import GetStatus
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import IGNORED, CommandGroup

command = CommandGroup(
    "host",
    """Show which hosts are authenticated. Nodes authenticate with keys, not passwords.

    \b
    Example:
        pcsx host auth n2
    """,
    intent=Intent.LOCAL,
)
JOIN_HINT: Final = (
    "To create a cluster, run: pcsx cluster setup NAME NODE...\n"
    "To add a node, run pcsx cluster token here, then run this on the new node: "
    "pcsx cluster join TOKEN"
)


@command.verb("auth", usage="[NODE [addr=ADDRESS]]...", options={"u": IGNORED, "p": IGNORED})
def auth(run: Run, words: list[str]) -> None:
    """Show whether nodes are authenticated. Members of this cluster always are.

    \b
    Example:
        pcsx host auth n2
    """
    run.live_only("it applies to the running cluster")
    known = [str(node["name"]) for node in run.source.call(GetStatus())["nodes"]]
    names = [word for word in words if "=" not in word] or known
    unknown = [name for name in names if name not in known]
    if unknown:
        raise NotSupported(
            "these hosts are not trusted, because they are not nodes of this cluster: "
            f"{', '.join(unknown)}",
            JOIN_HINT,
        )
    run.mark_no_change()
    run.give(dict.fromkeys(names, "trusted"))
    for name in names:
        run.print(f"{name}: Already authorized by the cluster's keys")


@command.verb("deauth", usage="[NODE]...")
def deauth(run: Run, words: list[str]) -> None:
    """Explain that a node stays authenticated until it is removed from the cluster.

    \b
    Example:
        pcsx host deauth n2
    """
    auth(run, words)
    run.warn(
        "Nothing was changed, because a node stays authenticated until it is removed from the "
        "cluster",
        code="elsewhere",
        hint="pcsx cluster node remove NODE",
    )
