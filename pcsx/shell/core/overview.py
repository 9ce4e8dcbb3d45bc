"""The list of commands: the first screen, `pcsx help --all`, and aliases that are not listed."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

FIRST: Final[Mapping[str, Mapping[str, str]]] = {
    "Show": {
        "status": "Show problems, nodes and resources.",
        "monitor": "Show the status, updated live.",
        "web": "Show the status on a page in the browser.",
        "why": "Explain why a resource runs where it does, or does not run.",
        "history": "Show changes, failures, fencing and moves.",
    },
    "Resources": {
        "resource": "Create, change, move and delete resources.",
        "constraint": "Set location, order and colocation of resources.",
        "stonith": "Configure fence devices; fence a node.",
    },
    "Cluster": {
        "cluster": "Set up, start, stop and extend the cluster.",
        "node": "Set standby, maintenance and attributes of nodes.",
        "property": "Show and set cluster-wide options.",
        "quorum": "Show and configure quorum and the witness.",
    },
    "Change safely": {
        "config": "Show, save, load and compare the configuration.",
        "simulate": "Show what the cluster would do.",
        "undo": "Undo a change of the configuration.",
    },
    "Begin": {
        "demo": "Try a cluster on this machine, and see a node fail.",
        "shell": "Open the interactive shell, with completion.",
    },
}
"""The commands of the first screen, in groups."""

MORE: Final[Mapping[str, Mapping[str, str]]] = {
    "Configuration": {
        "acl": "Set who may read and change the configuration.",
        "alert": "Run programs when something happens.",
        "apply": "Change the configuration to that of a file.",
        "cib": "Work on shadow configurations.",
        "configure": "Edit the configuration in crm's language.",
        "diff": "Compare two versions of the configuration.",
        "recipe": "Create common services from a few values.",
        "redo": "Repeat a change that was undone.",
        "rule": "Test rules, and show when they change.",
        "tag": "Name sets of resources.",
    },
    "Operation": {
        "agent": "List and describe agents, and validate parameters.",
        "drill": "Move each service to each node and back; measure the outages.",
        "maintenance": "Pause the management of resources or nodes.",
        "postgresql": "Configure, restart and repair a PostgreSQL database.",
        "report": "Collect logs and state in one file.",
        "ring": "Show the connections between the nodes.",
        "transition": "Show, draw and replay past decisions.",
    },
    "Several sites": {
        "booth": "Write the configuration of the ticket manager booth.",
        "dr": "Record the cluster that takes over a lost site.",
        "ticket": "Grant and revoke tickets of this site.",
    },
    "Programs and services": {
        "compat": "Let scripts call pcsx by the names of pcs, crmsh and Pacemaker.",
        "completion": "Print the completion script of a shell.",
        "corosync": "Serve programs that were built for Corosync.",
        "daemon": "Run the cluster daemon in the foreground.",
        "group": "Send messages to groups of processes.",
        "install-unit": "Install the systemd units.",
        "lock": "Hold a cluster-wide lock while a command runs.",
        "metrics": "Print the state for Prometheus.",
        "panic": "Report the crash of this machine from its crash kernel.",
        "sam": "Run a program and restart it when it fails.",
        "store": "Read and write values that all nodes share.",
        "witness": "Run a witness: vote in clusters without being a node.",
    },
}
"""The commands that only `pcsx help --all` lists."""


SUMMARY: Final = {
    word: text for groups in (FIRST, MORE) for group in groups.values()
    for word, text in group.items()
}  # fmt: skip
"""A short description of each listed command."""


def first_screen() -> Iterator[str]:
    """Yield the lines that `pcsx` prints: the most important commands."""
    yield "pcsx keeps services running when machines die. Usage: pcsx COMMAND ..."
    yield from _groups(FIRST)
    yield ""
    yield "pcsx COMMAND --help explains a command, pcsx help --all lists all commands and options."


def all_commands() -> Iterator[str]:
    """Yield the lines that list every command."""
    yield from _groups(FIRST)
    yield from _groups(MORE)


def _groups(groups: Mapping[str, Mapping[str, str]]) -> Iterator[str]:
    for title, words in groups.items():
        yield ""
        yield title
        yield from (f"  {word:<13}{text.removesuffix('.')}" for word, text in words.items())
