"""`pcsx explain`: look up an error code or a cluster term."""

from typing import Final

from pcsx.change.intent import Intent
from pcsx.errors import Finding, Refused
from pcsx.shell.core.codes import MEANINGS, all_meanings
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import top_level_command

TERMS: Final = {
    name: text
    for names, text in (
        ("node", "A machine in the cluster."),
        ("resource",
            "Anything that the cluster runs, such as a service, a virtual IP or a file system."),
        ("agent", "The program that starts, stops and monitors one type of resource."),
        ("group", "Resources that run on the same node and start in order."),
        ("clone", "A resource that runs on several nodes at once."),
        ("constraint", "A rule that controls where resources run, or in which order they start."),
        ("fencing stonith fence",
            "Powering off or isolating a failed node before other nodes take over its services. A "
            "fence device does this, usually a BMC or a switched PDU. See pcsx stonith --help."),
        ("quorum quorate majority",
            "A majority of the votes. Only the partition that has quorum can run services and "
            "change the configuration, which prevents a split brain. See pcsx quorum explain."),
        ("dc leader",
            "The node that schedules resources. If it fails, the other nodes elect a new one."),
        ("maintenance",
            "Resources keep running, but the cluster does not monitor, start or stop them."),
        ("standby",
            "A node in standby still counts toward quorum, but does not run any resources."),
        ("unclean", "A node whose state is unknown, and which must therefore be fenced."),
        ("score infinity -infinity",
            "How strongly a resource prefers a node. INFINITY means always, and -INFINITY means "
            "never."),
        ("stickiness", "How strongly a resource prefers to stay where it is running."),
        ("view",
            "The list of nodes that can currently reach each other, as agreed by those nodes."),
        ("ring", "The connections between the nodes. See pcsx ring links."),
        # This word survives in JSON, metrics and the logs of earlier releases.
        ("lobby", "The state of a node that is waiting to join a cluster."),
        ("witness",
            "A program on a machine outside the cluster that provides a tie-breaking vote."),
        ("ticket",
            "Permission for a site to run a service. Only one site can hold a ticket at a time."),
    )
    for name in names.split()
}  # fmt: skip
"""Definitions of the terms in the top-level help."""


def explain(run: Run, words: list[str]) -> None:
    """Print the meaning of each code or term in *words*, or of all codes if there are none."""
    meanings = all_meanings()
    for word in words:
        if word.lower() in TERMS and word not in MEANINGS:
            meanings[word] = "\n  ".join(filter(None, (TERMS[word.lower()], meanings.get(word))))
    unknown = [word for word in words if word not in meanings]
    if unknown:
        hint = "To list all codes, run: pcsx explain"
        raise Refused(
            [Finding.no_such("unknown", "code", word, meanings, hint) for word in unknown]
        )
    codes = words or list(meanings)
    run.give({word: meanings[word] for word in codes})
    for word in codes:
        run.print(f"{word}: {meanings[word]}")


command = top_level_command(
    "explain",
    """Explain an error or warning code, and how to fix the problem.

    Every message has a code, which is included in the --json output. Without CODE, this lists all
    codes.

    \b
    Example:
        pcsx explain order-loop
    """,
    usage="[CODE]...",
    intent=Intent.READS,
    body=explain,
)
