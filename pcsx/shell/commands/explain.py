"""`pcsx explain`: what a code of a finding or an error means."""

from __future__ import annotations

from typing import Final

from pcsx.errors import Finding, Refused
from pcsx.shell.changes import changes_command
from pcsx.shell.core.codes import MEANINGS
from pcsx.shell.core.run import Run

TERMS: Final = {
    name: text
    for names, text in (
        ("node", "One machine of the cluster."),
        ("resource", "Something that the cluster runs: a service, an address, a file system."),
        ("agent", "The program that starts, stops and checks one kind of resource."),
        ("group", "Resources that run on one node, started in their order."),
        ("clone", "A resource that runs on several nodes at once."),
        ("constraint", "A rule about where resources run, and in which order they start."),
        ("fencing stonith fence", "Making sure that a lost node runs nothing, before other nodes "
         "take over. A fence device does it, usually a power switch. See pcsx stonith --help."),
        ("quorum quorate majority", "The majority of votes. Only nodes that have it may change "
         "the cluster, so that two halves never act at once. See pcsx quorum explain."),
        ("dc leader", "The node that decides for all. If it is lost, another one replaces it."),
        ("maintenance", "The cluster leaves resources alone: they run, but are neither checked "
         "nor restarted."),
        ("standby", "A node in standby runs nothing, on purpose."),
        ("unclean", "The state of this node is unknown, and it has to be fenced."),
        ("score infinity -infinity", "How much a resource prefers a node: INFINITY means always, "
         "-INFINITY never, and numbers compete."),
        ("stickiness", "How much a resource prefers to stay where it runs."),
        ("view", "The nodes that see each other now and agree on this."),
        ("ring", "The connections between the nodes. See pcsx ring links."),
        ("lobby", "The state of a node that waits for a cluster to add it."),
        ("witness", "A vote from a machine outside of the cluster."),
        ("ticket", "The right of one of several sites to run a service."),
    )
    for name in names.split()
}  # fmt: skip
"""Meanings of the words that the first screens of the help use."""


def explain(run: Run, words: list[str]) -> None:
    """Print the meaning of each code or term in *words*, or of all codes if there are none."""
    terms = [word for word in words if word.lower() in TERMS and word not in MEANINGS]
    if terms:
        run.give({word: TERMS[word.lower()] for word in terms})
        for word in terms:
            run.print(f"{word}: {TERMS[word.lower()]}")
        return
    unknown = [word for word in words if word not in MEANINGS]
    if unknown:
        hint = "pcsx explain lists all codes."
        raise Refused(
            [Finding.no_such("unknown", "code", word, MEANINGS, hint) for word in unknown]
        )
    wanted = words or list(MEANINGS)
    run.give({word: MEANINGS[word] for word in wanted})
    for word in wanted:
        run.print(f"{word}: {MEANINGS[word]}")


command = changes_command(
    "explain",
    """Explain the code of a message, and what to do about it.

    Every message of a command has a code, which --json prints. Without CODE, all codes are listed.

    \b
    Example:
        pcsx explain order-loop
    """,
    usage="[CODE]...",
    body=explain,
)
