"""The top-level command lists: the short one that `pcsx` prints, and `pcsx help --all`."""

from collections.abc import Iterator, Mapping
from functools import cache
from typing import Final

lazy from pcsx.catalog.tables import SERVICES

FIRST: Final[Mapping[str, Mapping[str, str]]] = {
    "Show": {
        "status": "Show problems, nodes, resources and failover readiness.",
        "web": "Open the web UI.",
        "why": "Explain why a resource is running on a node, or why it is stopped.",
        "logs": "Show the logs of a resource.",
        "history": "Show changes, failures, fencing events and moves.",
    },
    "Services": {
        "recipe": "Set up your own program, a web server or a database.",
        "resource": "Create, change, move and delete resources; add health checks.",
        "constraint": "Manage location, order and colocation constraints.",
        "drill": "Test failover: move each service to each node and back.",
    },
    "Cluster": {
        "cluster": "Set up, start and stop the cluster; add and remove nodes.",
        "node": "Drain nodes for maintenance; run rolling updates.",
        "stonith": "Configure fencing (STONITH); fence a node.",
        "property": "Show and set cluster-wide options.",
    },
    "Configuration": {
        "config": "Show, back up, load and compare the configuration.",
        "apply": "Make the configuration match a file.",
        "undo": "Undo a configuration change.",
    },
    "Get started": {
        "demo": "Start a demo cluster on this machine, and watch a failover.",
        "shell": "Open the interactive shell, with completion.",
    },
}
"""The commands of the first screen, in groups."""

MORE: Final[Mapping[str, Mapping[str, str]]] = {
    "More configuration": {
        "acl": "Control who can read and change the configuration.",
        "alert": "Send mail, call webhooks or run scripts on events.",
        "cib": "Work on shadow configurations.",
        "configure": "Edit the configuration in crm syntax.",
        "diff": "Compare two versions of the configuration.",
        "redo": "Reapply a change that was undone.",
        "rule": "Test rules, and show when their results change.",
        "simulate": "Show what the cluster would do.",
        "tag": "Tag sets of resources.",
    },
    "Operation": {
        "agent": "List and describe agents, and validate parameters.",
        "maintenance": "Put resources or nodes into maintenance mode.",
        "monitor": "Show the status, updated live.",
        "quorum": "Show and configure quorum and the witness.",
        "report": "Collect logs and state in one file.",
        "ring": "Show the connections between the nodes.",
        "transition": "Show, draw and replay past scheduler decisions.",
    },
    "Several sites": {
        "booth": "Configure the booth ticket manager.",
        "dr": "Record the disaster recovery site.",
        "ticket": "Grant and revoke tickets at this site.",
    },
    "Programs and services": {
        "compat": "Make pcsx available under the names of pcs, crm and Pacemaker's tools.",
        "completion": "Print the completion script for a shell.",
        "corosync": "Support programs that were built for Corosync.",
        "daemon": "Run the cluster daemon in the foreground.",
        "group": "Send messages to process groups.",
        "install-unit": "Install the standalone binary and the systemd units.",
        "lock": "Hold a cluster-wide lock while a command runs.",
        "metrics": "Print or serve Prometheus metrics.",
        "panic": "Report a kernel panic from the crash kernel.",
        "sam": "Run a program and restart it when it fails.",
        "store": "Read and write values in the cluster-wide key-value store.",
        "witness": "Run a witness, which provides a tie-breaking vote.",
    },
}
"""The commands that only `pcsx help --all` lists, except for those of services."""

_FIRST_CLUSTER: Final = (
    "Your first cluster, as root",
    "  on each node   ./pcsx install-unit --now    (package: systemctl enable --now pcsx)",
    "  on n1          pcsx cluster setup prod n1 n2 n3 --fencing watchdog",
    "  on n2 and n3   pcsx cluster accept          (while the setup is waiting)",
    "  on any node    pcsx recipe app shop command=/opt/shop/serve ip=192.0.2.9 port=8080",
)


def list_service_commands() -> dict[str, str]:
    """Return the short description of each service's own command."""
    return {
        folder.replace("_", "-"): service.command_summary
        for folder, service in SERVICES.items()
        if service.command_summary
    }


def further_groups() -> Mapping[str, Mapping[str, str]]:
    """Return `MORE`, with the commands of the services."""
    operation = {**MORE["Operation"], **list_service_commands()}
    return {**MORE, "Operation": dict(sorted(operation.items()))}


@cache
def summaries() -> Mapping[str, str]:
    """Return a short description of each listed command."""
    groups = (*FIRST.values(), *further_groups().values())
    return {word: text for group in groups for word, text in group.items()}


def first_screen() -> Iterator[str]:
    """Yield the lines that `pcsx` prints: the most important commands."""
    yield "pcsx is a high-availability cluster manager. Usage: pcsx COMMAND ..."
    yield from _groups(FIRST)
    yield ""
    yield from _FIRST_CLUSTER
    yield ""
    yield "Run pcsx COMMAND --help for details, or pcsx help --all for all commands and options."


def all_commands() -> Iterator[str]:
    """Yield the lines that list every command."""
    yield from _groups(FIRST)
    yield from _groups(further_groups())


def _groups(groups: Mapping[str, Mapping[str, str]]) -> Iterator[str]:
    for title, words in groups.items():
        yield ""
        yield title
        yield from (f"  {word:<13}{text.removesuffix('.')}" for word, text in words.items())
