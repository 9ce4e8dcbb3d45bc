"""`cluster force-new` and `rejoin`: disaster recovery after most voters are permanently lost.

force-new gives the cluster a new *lineage* id, so that nodes with the old history are rejected
until they rejoin.
"""

import sys

from pcsx.change.intent import Intent
from pcsx.client import Client
from pcsx.errors import Failed
from pcsx.protocol import ClusterForceNew, ClusterRejoin, GetStatus
from pcsx.shell.base.asking import typed, yes
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.text.split_brain import SPLIT_BRAIN_WARNING, force_new_advice
lazy from pcsx.shell.procedures.watchdogs import warn_if_unarmed

REJOIN_S = 60.0


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb(
        "force-new",
        usage="[NODE]...",
        intent=Intent.WAITS_ITSELF,
        options={
            "accept-loss": "Discard any changes that exist only on the lost nodes.",
            "yes": "Do not ask for confirmation.",
        },
    )(force_new)
    level.verb(
        "rejoin", options={"yes": "Do not ask for confirmation."}, intent=Intent.WAITS_ITSELF
    )(rejoin)


def force_new(run: Run, words: list[str]) -> None:
    """Restart the cluster with only this node, after most nodes are permanently lost.

    This overrides quorum. If another partition still has quorum, resources will run in both
    partitions and corrupt their data (split brain). That partition could even include nodes that
    joined while this node was offline, and that this node does not know about. First verify that no
    other machine is running this cluster, and then list every other node on the command line.
    Changes that exist only on the lost nodes are discarded. Each listed node is recorded as
    manually fenced by you, and is rejected until you run pcsx cluster rejoin on it.

    \b
    Example:
        pcsx cluster force-new --accept-loss n2 n3 --yes
    """
    run.live_only("pcsx cluster force-new")
    client = Client(timeout_s=run.request_timeout_s, only_asks=run.flag("dry-run"))
    status = client.call(GetStatus())
    me = status["cluster"]["me"]
    name = status["cluster"]["name"]
    others = [node["name"] for node in status["nodes"] if node["name"] != me]
    advice = f"{force_new_advice(others)}."

    if not run.flag("accept-loss"):
        raise Failed(
            "changes that exist only on the lost nodes will be discarded, and any services that "
            "are still running on those nodes will be active in two places at once",
            advice,
        )
    run.note(f"{SPLIT_BRAIN_WARNING}.")

    lost = list(dict.fromkeys(words))
    if sys.stdin.isatty() and not run.force:
        lost += [node for node in others if node not in lost and _confirm_off(node)]
    is_confirmed = run.force or run.flag("yes")
    if (
        not is_confirmed
        and set(others) <= set(lost)
        and not typed(name, "to restart the cluster without the lost nodes")
    ):
        raise Failed("nothing was changed", advice)

    answer = client.call(ClusterForceNew(tuple(lost)))
    run.mark_changed()
    run.give(answer)
    run.print(
        f"The cluster {name} is restarting with {me} as its only node (new history ID "
        f"{answer['lineage']})."
    )
    if others:
        run.print(
            f"After you have repaired {' '.join(others)}, run this on each of them: pcsx cluster "
            "rejoin"
        )


def rejoin(run: Run, words: list[str]) -> None:
    """Rejoin a cluster after force-new was used to restart it without this node.

    This node's copy of the configuration is moved to the `forgotten` subdirectory of the state
    directory, and replaced with the cluster's configuration. The node then regains its vote.

    \b
    Example:
        pcsx cluster rejoin --yes
    """
    run.live_only("pcsx cluster rejoin")
    if not (run.force or run.flag("yes") or _confirm_discard()):
        raise Failed(
            "nothing was changed", "To skip the confirmation, run: pcsx cluster rejoin --yes"
        )
    wait_s = run.wait_s or REJOIN_S
    client = Client(timeout_s=run.request_timeout_s, only_asks=run.flag("dry-run"))
    request = ClusterRejoin(int(wait_s * 1000))
    answer = client.call(
        request, lambda line: run.note(str(line.get("text", ""))), timeout_s=wait_s + 30
    )
    run.mark_changed()
    run.give(answer)
    run.print(f"This node has rejoined the cluster {answer['cluster']}.")
    warn_if_unarmed(run)


def _confirm_off(node: str) -> bool:
    return yes(f"Are you sure that {node} is powered off or permanently lost? [y/N] ")


def _confirm_discard() -> bool:
    return sys.stdin.isatty() and yes("Discard any changes that exist only on this node? [y/N] ")
