"""`pcsx pcsd`: pcs's commands for its daemon pcsd, which pcsx does not have."""

from typing import Final

from pcsx.change.intent import Intent
from pcsx.errors import Failed, NoCluster
from pcsx.protocol import GetStatus
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.foreign import unsupported

command = CommandGroup(
    "pcsd",
    """Show which nodes are online. pcsx does not need pcsd.

    \b
    Example:
        pcsx pcsd status
    """,
    intent=Intent.LOCAL,
)
unsupported.register_no_ops(
    command,
    {
        "certkey": "There are no certificates, because nodes authenticate with the cluster's keys.",
        "sync-certificates": (
            "There are no certificates to synchronize, because nodes authenticate with the "
            "cluster's keys."
        ),
        "deauth": (
            "There are no tokens, because the daemon authenticates users through its local socket."
        ),
    },
)
NOT_ALL_ONLINE: Final = 2
"""Exit status if any node is offline or unknown."""


@command.verb("status", usage="[NODE]...", intent=Intent.READS)
def status(run: Run, words: list[str]) -> None:
    """Show which nodes are online. The exit status is 2 if any node is not online.

    \b
    Example:
        pcsx pcsd status n2
    """
    run.live_only("it applies to the running cluster")
    try:
        nodes = run.source.call(GetStatus())["nodes"]
    except NoCluster:
        if not words:
            raise
        nodes = []
    online = {str(node["name"]): bool(node["online"]) for node in nodes}
    if not (words or online):
        raise Failed("no nodes are known")

    states = {name: "Online" if is_online else "Offline" for name, is_online in online.items()}
    shown = {name: states.get(name, "Not in this cluster") for name in words or online}

    run.give(shown)
    for name, state in shown.items():
        run.print(f"  {name}: {state}")
    if set(shown.values()) != {"Online"}:
        run.set_exit_status(NOT_ALL_ONLINE)
