"""`--dry-run` for commands that send the daemon a request instead of a new configuration.

In a dry run, the client raises `NotSent` for every request that would change something. That ends
the command, and this module prints what the request would do. It checks names and options, and
whether the work is already done; the daemon's other checks happen only in a real run.

`NodeInfo` returns this node's name, cluster and peers, and works even if the node is stopped.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final

from pcsx import protocol as ask
from pcsx.cib.edit import read
from pcsx.cib.properties.quorum_options import quorum_findings
from pcsx.client import NotSent
from pcsx.errors import Failed, Finding, NoCluster, PcsxError, Refused
from pcsx.shell.core.run import Run

ACTIONS: Final[Mapping[type[ask.Request], str]] = {
    ask.Accept: "wait for a cluster setup and show its confirmation code",
    ask.Cleanup: "clean up {resource} on {node}",
    ask.ClusterForceNew: "restart the cluster with only this node",
    ask.ClusterJoin: "join the cluster that issued the token",
    ask.CipherSet: "change the cipher suite to {suite}",
    ask.ClusterRejoin: "discard this node's log, and join its cluster again",
    ask.ClusterRename: "rename the cluster to {to}",
    ask.ClusterSetup: "create the cluster {name}",
    ask.ClusterToken: "create a join token for one node",
    ask.Confirm: "keep {change}",
    ask.ConfirmFence: "record that {node} is powered off",
    ask.ConfirmStopped: "record that {resource} is stopped on {node}",
    ask.Fence: "fence {node} ({action})",
    ask.ForgetFences: "delete the fencing records of {node}",
    ask.KeyRotate: "rotate the cluster key",
    ask.LinkChange: "{action} a link",
    ask.NodeKeyRotate: "rotate the key of {node}",
    ask.NodeRename: "rename the node {node} to {to}",
    ask.NodeStart: "start {nodes}",
    ask.QuorumExpect: "expect {votes} votes",
    ask.QuorumUnblock: "stop waiting for all voters",
    ask.QuorumUpdate: "set {options}",
    ask.RunAgent: "run {task} of {agent} on {node}",
    ask.StoreSet: "change {key} in the store",
    ask.TestAlert: "send a test event to the alert {alert} on {node}",
    ask.WitnessAdd: "add the witness that issued the token",
    ask.WitnessSet: "remove the witness",
}
"""A description of each request, as a format string over its fields."""


def preview_request(run: Run, error: PcsxError) -> bool:
    """If *error* is a request that the dry run held back, print its effect and return True.

    Raise an error if the daemon is certain to refuse the request.
    """
    if not isinstance(error, NotSent) or type(error.request) not in ACTIONS:
        return False
    request = error.request
    _validate_request(run, request)
    if is_done(run, request):
        run.mark_no_change()
        run.print("Nothing would change.")
    else:
        run.acts(ACTIONS[type(request)].format_map(_fields(request)))
    return True


def is_repeated(run: Run, request: ask.Request) -> bool:
    """Return whether `--idempotent` is set and *request* is already in effect; if so, say so."""
    if not (run.flag("idempotent") and is_done(run, request)):
        return False
    run.mark_no_change()
    run.note("Nothing to do, because this change has already been applied")
    return True


def require_nodes(run: Run, names: Iterable[str]) -> None:
    """Raise an error unless *names* are nodes of the cluster; works on a stopped node too."""
    info = run.source.call(ask.NodeInfo())
    if not info["cluster"]:
        raise NoCluster("this node is not in a cluster")
    known = list(info["nodes"])
    if missing := [name for name in names if name and name not in known]:
        known += read.node_names(run.cib())  # remote nodes
    if missing := [name for name in missing if name not in known]:
        raise Refused([Finding.no_such("no-such-node", "node", name, known) for name in missing])


def running_nodes(run: Run) -> set[str]:
    """Return the nodes that are online; none if this node is stopped, because it cannot know."""
    try:
        nodes = run.source.call(ask.GetStatus())["nodes"]
    except NoCluster:
        return set()
    return {node["name"] for node in nodes if node["online"]}


def _validate_request(run: Run, request: ask.Request) -> None:
    match request:
        case ask.ClusterSetup() | ask.ClusterJoin() | ask.Accept():
            cluster = run.source.call(ask.NodeInfo())["cluster"]
            if cluster and not (isinstance(request, ask.ClusterJoin) and run.flag("idempotent")):
                raise Failed(f"this node is already in the cluster {cluster}")
        case ask.QuorumUpdate(options):
            run.judge(quorum_findings(dict(options), ask.PROFILES))
            voters = (name for name, _ in options if name.startswith("votes."))
            require_nodes(run, (name.removeprefix("votes.") for name in voters))
        case ask.WitnessSet() if is_done(run, request):
            raise Failed("this cluster has no witness")
        case ask.ConfirmStopped():
            pass  # its node may have been removed
        case ask.NodeStart(nodes):
            require_nodes(run, nodes)
        case ask.LinkChange(addresses=addresses):
            require_nodes(run, (name for name, _ in addresses))
        case _:
            require_nodes(run, [getattr(request, "node", "")])


def is_done(run: Run, request: ask.Request) -> bool:
    """Return whether the cluster is known to be in the state that *request* asks for."""
    call = run.source.call
    match request:
        case ask.ClusterJoin():
            return bool(call(ask.NodeInfo())["cluster"])
        case ask.NodeStart(nodes):
            return set(nodes or [call(ask.NodeInfo())["name"]]) <= running_nodes(run)
        case ask.QuorumUpdate(options):
            info = call(ask.QuorumInfo())
            votes = {f"votes.{node['name']}": str(node["votes"]) for node in info["nodes"]}
            profile = call(ask.GetStatus())["cluster"]["profile"]
            present = {**info["options"], **votes, "profile": profile}
            return all(present.get(name, "") == value for name, value in options)
        case ask.QuorumExpect(votes=count):
            return bool(call(ask.QuorumInfo())["expected_votes"] == count)
        case ask.QuorumUnblock():
            return not call(ask.QuorumInfo())["blocked"]
        case ask.WitnessSet():
            return not call(ask.QuorumInfo())["witness"]
        case ask.ClusterRename(to):
            return bool(call(ask.NodeInfo())["cluster"] == to)
        case ask.NodeRename(node, to):
            names = call(ask.NodeInfo())["nodes"]
            return to in names and (node == to or node not in names)
        case ask.LinkChange("add", addresses=addresses) if addresses:
            known = {node["name"]: node["addresses"] for node in call(ask.GetStatus())["nodes"]}
            # A known address may have a port, which the request may omit.
            return all(
                any(address in (entry, entry.rpartition(":")[0]) for entry in known.get(name, ()))
                for name, address in addresses
            )
        case ask.ForgetFences(node):
            return not call(ask.FenceHistory(node))["history"]
    return False


def _fields(request: ask.Request) -> dict[str, str]:
    """Return the fields of *request* as text, with defaults such as "all nodes" for empty ones."""
    is_everywhere = isinstance(request, ask.Cleanup | ask.ForgetFences)
    defaults = {
        "node": "all nodes" if is_everywhere else "this node",
        "nodes": "this node",
        "resource": "all resources",
        "change": "all changes that are waiting for confirmation",
    }
    return {
        name: _format_field(value) or defaults.get(name, "")
        for name, value in request.to_json().items()
    }


def _format_field(value: Any) -> str:
    if isinstance(value, dict):
        return str(value["name"])
    if isinstance(value, tuple):
        return " ".join(
            "=".join(item) if isinstance(item, tuple) else _format_field(item) for item in value
        )
    return str(value)
