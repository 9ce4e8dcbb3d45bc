"""Commands of pcs that `pcsx cluster` does not need, or does in another way."""

from __future__ import annotations

from typing import Final

from pcsx.cib.edit import nodes
from pcsx.errors import Failed, Finding
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import IGNORED, CommandGroup
from pcsx.shell.foreign import unsupported

_RENAME: Final = (
    "a node has the same name everywhere, and one command changes it",
    "pcsx cluster node rename NODE NEW_NAME",
)
ELSEWHERE: Final = {
    "authkey corosync": (
        "the cluster creates its own key and sends it to every node",
        "To create a new key: pcsx cluster authkey rotate",
    ),
    "kill": (
        "if the daemon is killed, the other nodes fence this node",
        "In good order: pcsx cluster stop. By force: systemctl kill -s KILL pcsx",
    ),
    "corosync": (
        "pcsx has no corosync.conf: nodes and links are in the log of the cluster",
        "pcsx cluster config show; pcsx cluster setup --corosync_conf FILE writes such a file",
    ),
    "uidgid": (
        "the daemon accepts root and the members of the group pcsx, not a list in a file",
        "To limit what a user may do: pcsx acl user create NAME ROLE...",
    ),
    "run": (
        "pcsx does not run commands on other nodes",
        "Use ssh: for n in NODE...; do ssh $n COMMAND; done",
    ),
    "node rename-cib": _RENAME,
    "node rename-corosync": _RENAME,
}
SYNC: Final = "Nothing to do: the configuration is always the same on every node."


def register(level: CommandGroup, node: CommandGroup) -> None:
    """Add the commands of this file to *level*, and those for nodes to *node*."""
    unsupported.register(level, ELSEWHERE)
    unsupported.register_settled(
        level,
        {
            "sync": SYNC,
            "reload": "Nothing to do: changes of the configuration take effect at once.",
        },
    )
    level.verb("restart", usage="[NODE]...")(restart)
    node.verb("clear", usage="NODE")(clear)
    level.verb("auth", usage="", options={"u": IGNORED, "p": IGNORED})(auth)
    level.verb("pcsd-status", usage="[NODE]...")(pcsd_status)
    level.verb(
        "report",
        usage="FILE",
        options={"from": "Include events since TIME.", "to": "Include events until TIME."},
    )(report)
    for name in ("auth", "pcsd-status", "report"):
        level.commands[name].hidden = True


def restart(run: Run, words: list[str]) -> None:
    """Stop this node, or the named nodes, in good order, and start them again.

    \b
    Example:
        pcsx cluster restart --wait
    """
    from pcsx.shell.commands.cluster_live import VERBS, wait_online

    wait_s = run.wait_s
    run.given.pop("wait", None)
    VERBS["stop"](run, words)
    if not run.acts("start the stopped nodes again"):
        return
    VERBS["start"](run, words)
    run.changed = True
    if wait_s is not None:
        wait_online(run, wait_s, words)


def clear(run: Run, words: list[str]) -> None:
    """Delete what the configuration still has about a former node: entry, attributes, capacity.

    \b
    Example:
        pcsx cluster node clear n4
    """
    name = words[0]
    if run.is_live and name in _members(run):
        raise Failed(
            f"{name} is a node of this cluster",
            f"To remove it: pcsx cluster node remove {name}",
        )
    if name in nodes.remote_names(run.cib()):
        text = f"a resource still uses {name} as a remote or guest node"
        hint = f"To remove it: pcsx cluster node delete-remote {name} (or delete-guest)"
        run.judge([Finding.error("in-use", name, text, hint=hint)])
    if not run.change(lambda base: nodes.forget(base, name)):
        run.note(f"The configuration has no entry of a node {name}", code="none", subject=name)


def _members(run: Run) -> list[str]:
    from pcsx.protocol import GetStatus

    return [str(node["name"]) for node in run.source.call(GetStatus())["nodes"]]


def auth(run: Run, words: list[str]) -> None:
    """Show whether nodes trust each other. They use the cluster's keys, and need no passwords.

    \b
    Example:
        pcsx cluster auth
    """
    from pcsx.shell.commands.host import auth as of_hosts

    of_hosts(run, [])


def pcsd_status(run: Run, words: list[str]) -> None:
    """Show which nodes are online; the exit status is 2 if any of them is not.

    \b
    Example:
        pcsx cluster pcsd-status
    """
    from pcsx.shell.commands.pcsd import status

    status(run, [word for word in words if word != "all"])


def report(run: Run, words: list[str]) -> None:
    """Write everything that helps to find a fault into one file, as pcsx report does.

    \b
    Example:
        pcsx cluster report fault.tar.gz
    """
    from pcsx.shell.commands.report import write

    write(run, words)
