"""`pcsx quorum`: show and configure quorum, votes and the witness, and simulate node failures.

A witness is a voter outside the cluster. A *takeover wait* is the delay before this node may start
the resources of a lost node that was not fenced.
"""

import sys

from pcsx.change.intent import Intent
from pcsx.errors import Failed, NoQuorum
from pcsx.replies import QuorumReply, TakeoverDelay, VoterSummary, WitnessSummary
from pcsx.shell.base.asking import yes
from pcsx.shell.base.called import is_called
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.foreign import unsupported
from pcsx.shell.nodes import lone_node
lazy from pcsx.protocol import (
    QuorumExpect,
    QuorumInfo,
    QuorumUnblock,
    QuorumUpdate,
    WitnessAdd,
    WitnessSet,
)
lazy from pcsx.shell.change.dry_run import is_repeated
lazy from pcsx.shell.change.voter_guard import guard_voters
lazy from pcsx.shell.commands.cluster import config as file
lazy from pcsx.tools.local.corosync_quorumtool import state_now

command = CommandGroup(
    "quorum",
    """Show and configure quorum, and see the effect of losing nodes.

    \b
    Example:
        pcsx quorum status
    """,
    default="status",
)


def _quorum_info(run: Run, *lost: str) -> QuorumReply:
    run.live_only("it queries the cluster")
    return run.source.call(QuorumInfo(lost))


@command.verb("status", usage="", intent=Intent.READS)
def status(run: Run, words: list[str]) -> None:
    """Show whether this node has quorum and why, along with the votes and any pending takeovers.

    \b
    Example:
        pcsx quorum status
    """
    info = _quorum_info(run)
    run.give({name: value for name, value in info.items() if name != "sentences"})
    if is_called("pcs"):
        run.print(state_now("parsable"))
        return

    run.print(f"Quorate: {'yes' if info['quorate'] else 'no'}")
    run.print(f"Votes: {info['votes']} of {info['expected_votes']}")
    run.print(f"Needed: {info['needed_votes']}")
    if info["reason"]:
        run.print(f"Reason: {info['reason']}")
    if info["flags"]:
        run.print(f"Flags: {' '.join(info['flags'])}")

    if info["two_node"]:
        run.print("Two-node cluster: either node can continue alone once the other has been fenced")
    if info["changing"]:
        run.print(
            "The set of voters is changing: quorum requires a majority of both the old and the "
            "new voters"
        )
    for advice in info.get("address_advice", ()):
        run.print(f"Address: {advice}")
    if info["left_out"]:
        run.print(
            "Excluded: the other nodes have formed a membership without this one "
            f"({info['left_out']})"
        )
    if info["blocked"]:
        run.print(
            "Blocked: this node is waiting until every voter has been online at least once "
            "(wait_for_all)"
        )
    if info["newer_elsewhere"]:
        run.print(f"Configuration: {info['newer_elsewhere']}")
    if info["solo"]:
        run.print(f"Partner unreachable: {info['solo']}")

    if timeout_ms := info.get("failure_timeout_ms"):
        run.print(f"Failure timeout: {timeout_ms / 1000:g} s")
        if (longest_ms := info["longest_timeout_ms"]) > timeout_ms:
            run.print(
                f"Former timeout: {longest_ms / 1000:g} s, which applies to the waits for lost "
                "nodes until all nodes have been online for twice that long"
            )

    for wait in info["waits"]:
        run.print(_format_takeover_wait(wait))
    for name, value in sorted(info["options"].items()):
        run.print(f"Option: {name}={value}")
    for node in info["nodes"]:
        run.print(_format_voter(node))
    if info["witness"]:
        run.print("  " + _format_witness(info["witness"]))


def _format_takeover_wait(wait: TakeoverDelay) -> str:
    if wait["left_ms"] is None or wait["wait_ms"] is None:
        return (
            f"Takeover: resources cannot be taken over from {wait['node']}, because {wait['why']}"
        )
    return (
        f"Takeover: resources will be taken over from {wait['node']} in "
        f"{wait['left_ms'] / 1000:.1f} s. The full delay is {wait['wait_ms'] / 1000:.1f} s "
        f"(unfenced-takeover={wait['kind']}; basis: {wait['why']}; the node has {wait['row']})."
    )


def _format_voter(node: VoterSummary) -> str:
    notes = []
    if node.get("must_rejoin"):
        notes.append("excluded by force-new until it runs `pcsx cluster rejoin`")
    elif node["owed"]:
        notes.append(f"{node['owed']} more once the node has caught up")
    if node["tie_breaker"]:
        notes.append("tie-breaker")
    more = f" ({', '.join(notes)})" if notes else ""
    votes = "1 vote" if node["votes"] == 1 else f"{node['votes']} votes"
    return f"  {node['name']}: {'online' if node['present'] else 'offline'}, {votes}{more}"


@command.verb("explain", usage="", intent=Intent.READS)
def explain(run: Run, words: list[str]) -> None:
    """Explain the current quorum state, and the effect of losing each node.

    \b
    Example:
        pcsx quorum explain
    """
    info = _quorum_info(run)
    run.give(info)
    for sentence in info["sentences"]:
        run.print(sentence)
    for wait in info["waits"]:
        run.print(_format_takeover_wait(wait) + ".")


@command.verb("simulate", usage="NODE...", intent=Intent.READS)
def simulate(run: Run, words: list[str]) -> None:
    """Show what would happen if these nodes failed at the same time, without changing anything.

    \b
    Example:
        pcsx quorum simulate n2 n3
    """
    forecast = _quorum_info(run, *words)["foreseen"]
    run.give(forecast)
    run.print(forecast["sentence"])
    for step in forecast["then"]:
        run.print(f"Then {step}.")


@command.verb("update", usage="NAME=VALUE...")
def update(run: Run, words: list[str]) -> None:
    """Change quorum options on a running cluster. An empty value removes an option.

    `failure_timeout=TIME` is how long a node can miss heartbeats before it is considered lost. You
    can also set `votes.NODE=N` and `profile=NAME`. Each change needs a majority of both the old and
    the new voters, so it can never cause a split brain.

    \b
    Example:
        pcsx quorum update failure_timeout=30s
        pcsx quorum update last_man_standing=1 last_man_standing_window=5000
    """
    run.live_only("it changes the quorum of the running cluster")
    pairs = tuple(sorted(args.pairs(words).items()))
    guard_voters(run, options=pairs)
    answer = run.source.call(QuorumUpdate(pairs))
    run.give(answer)
    run.mark_changed_if(bool(answer["changed"]))
    names = ", ".join(name for name, _ in pairs)
    run.print(f"Changed: {names}" if answer["changed"] else "Nothing to change")


@command.verb("expected-votes", usage="VOTES")
def expected_votes(run: Run, words: list[str]) -> None:
    """Lower the expected votes to VOTES. Offline nodes are not counted until they return.

    Like any other change, this one requires quorum, so you cannot use it to regain quorum.

    \b
    Example:
        pcsx quorum expected-votes 3
    """
    if len(words) != 1 or not words[0].isdecimal() or not int(words[0]):
        raise args.misused(run.usage)
    run.live_only("it changes the quorum of the running cluster")
    nodes = _quorum_info(run)["nodes"]
    if int(words[0]) == sum(node["votes"] for node in nodes if node["present"]):
        guard_voters(run, removed=[node["name"] for node in nodes if not node["present"]])
    answer = run.source.call(QuorumExpect(int(words[0])))
    run.give(answer)
    run.mark_changed_if(bool(answer["changed"]))
    run.print(f"Expected votes: {words[0]}")


@command.verb("unblock", usage="")
def unblock(run: Run, words: list[str]) -> None:
    """Stop waiting for all voters (wait_for_all), and continue with the nodes that are online.

    This does not add votes. The online nodes might be unaware of decisions that the offline nodes
    made recently. If an offline node is still running a resource, that resource could be started a
    second time, so check those nodes first. The command is recorded in the history.

    If only one node of a two-node cluster is online, this is the same as running pcsx stonith
    confirm for the other node.

    \b
    Example:
        pcsx quorum unblock --force
    """
    run.live_only("it applies to the running cluster")
    if not run.force and not sys.stdin.isatty():
        raise Failed(
            "--force is required to stop waiting for all voters",
            "Offline nodes might still be running resources, so check them first.",
        )

    question = (
        "If offline nodes are still running resources, those resources could run twice and "
        "corrupt data.\nAre you sure that all offline nodes are powered off? [y/N] "
    )
    solo = lone_node.solo_status(run)
    if solo and lone_node.has_started_without(solo, solo["partner"]):
        lone_node.warn_of_new_cluster(run, solo)
    if not run.force and not yes(question):
        raise Failed("nothing was changed")

    if solo:
        run.give({"unblocked": True} | lone_node.confirm_off(run, solo["partner"], solo))
        return

    info = _quorum_info(run)
    if not info["blocked"] and info["votes"] < info["needed_votes"]:
        raise NoQuorum(
            f"unblocking does not add votes, and only {info['votes']} of the "
            f"{info['needed_votes']} votes needed for quorum are present. Start the missing "
            "nodes, or see pcsx quorum explain"
        )

    answer = run.source.call(QuorumUnblock())
    run.give(answer)
    run.mark_changed_if(bool(answer["unblocked"]))
    run.print("Unblocked" if answer["unblocked"] else "This node is not waiting for other nodes")


WITNESS = CommandGroup(
    "witness", "Add or remove a witness, which provides a tie-breaking vote.", default="status"
)


@WITNESS.verb("add", usage="TOKEN")
def witness_add(run: Run, words: list[str]) -> None:
    """Add a witness, whose vote lets one of two nodes continue without the other.

    The witness runs on a third machine (see pcsx witness). Run pcsx witness token there to get
    TOKEN.

    \b
    Example:
        pcsx quorum witness add afrgc2lc...
    """
    if words[:1] == ["model"] or any("=" in word for word in words):
        raise Failed(
            "adding a witness requires its token",
            "Run pcsx witness token on the witness, then pcsx quorum witness add TOKEN on a node.",
        )
    run.live_only("it changes the quorum of the running cluster")
    answer = run.source.call(WitnessAdd(words[0]))
    run.give(answer)
    run.mark_changed_if(bool(answer["changed"]))
    run.print(f"The witness at {answer['witness']} now has a vote in this cluster.")


@WITNESS.verb("remove", "delete", usage="", intent=Intent.DELETES)
def witness_remove(run: Run, words: list[str]) -> None:
    """Remove the witness. A two-node cluster then needs a fence device to fail over.

    \b
    Example:
        pcsx quorum witness remove
    """
    run.live_only("it changes the quorum of the running cluster")
    if is_repeated(run, WitnessSet()):
        return
    guard_voters(run, removes_witness=True)
    answer = run.source.call(WitnessSet())
    run.give(answer)
    run.mark_changed_if(bool(answer["changed"]))
    run.print("This cluster has no witness.")


@WITNESS.verb("status", usage="", intent=Intent.READS)
def witness_status(run: Run, words: list[str]) -> None:
    """Show the witness, and whether it is responding to this node.

    \b
    Example:
        pcsx quorum witness status
    """
    info = _quorum_info(run)["witness"]
    run.give({"witness": info})
    run.print(_format_witness(info) if info else "This cluster has no witness.")


def _format_witness(info: WitnessSummary) -> str:
    state = "is responding" if info["here"] else f"is unavailable to this node ({info['fault']})"
    votes = "1 vote" if info["votes"] == 1 else f"{info['votes']} votes"
    return f"Witness: {' '.join(info['addresses'])}, {votes}, {state}"


@command.verb("config", usage="", intent=Intent.READS)
def config(run: Run, words: list[str]) -> None:
    """Show the quorum options, the votes of each node, and the witness.

    \b
    Example:
        pcsx quorum config
    """
    info = _quorum_info(run)
    votes = {node["name"]: node["votes"] for node in info["nodes"]}
    run.give({"options": info["options"], "votes": votes, "witness": info["witness"]})
    run.print("Options:")
    for name, value in sorted(info["options"].items()):
        run.print(f"  {name}: {value}")
    for name, count in votes.items():
        run.print(f"  votes.{name}: {count}")
    run.print(
        _format_witness(info["witness"]) if info["witness"] else "This cluster has no witness."
    )


command.add_command(WITNESS)
DEVICE = CommandGroup("device", "An alias for witness.", default="status")
DEVICE.add_command(WITNESS.commands["status"], "status")
_COROSYNC_CONF_OPTION = {"corosync_conf": "Change this corosync.conf instead of the cluster."}


@DEVICE.verb(
    "add",
    usage="TOKEN | [OPTION=VALUE]... model net OPTION=VALUE... [heuristics OPTION=VALUE...]",
    options=_COROSYNC_CONF_OPTION,
)
def device_add(run: Run, words: list[str]) -> None:
    """Add a witness to this cluster, or a quorum device to a corosync.conf.

    \b
    Example:
        pcsx quorum device add afrgc2lc...
    """
    if run.option("corosync_conf"):
        return file.add_device(run, words)
    return witness_add(run, words)


@DEVICE.verb("remove", "delete", usage="", intent=Intent.DELETES, options=_COROSYNC_CONF_OPTION)
def device_remove(run: Run, words: list[str]) -> None:
    """Remove the witness from this cluster, or a quorum device from a corosync.conf.

    \b
    Example:
        pcsx quorum device remove
    """
    if run.option("corosync_conf"):
        return file.remove_device(run, words)
    return witness_remove(run, words)


_NO_WITNESS_OPTIONS = (
    "a witness does not support options or heuristics",
    "Run pcsx quorum witness remove, and then: pcsx quorum witness add TOKEN",
)
unsupported.register(DEVICE, {"update": _NO_WITNESS_OPTIONS, "heuristics": _NO_WITNESS_OPTIONS})
command.add_command(DEVICE)
