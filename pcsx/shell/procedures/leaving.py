"""Checks around a node's stop or drain: remaining quorum, unmanaged resources, and fencing.

--force overrides those that come before it.
"""

from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.cib.resources.left_alone import instances_of, left_alone
from pcsx.cib.resources.stop_time import needed_by
from pcsx.client import Client
from pcsx.common.status_model import FencingCase, StatusReply, leaves, resets_without_quorum
from pcsx.errors import Failed, Finding, NoCluster, PcsxError
from pcsx.protocol import FenceHistory, GetStatus, QuorumInfo
from pcsx.shell.change.outage_guard import guard_departure
from pcsx.shell.change.voter_guard import guard_voters
from pcsx.shell.core.run import Run
from pcsx.shell.sources.source import Source
lazy from pcsx.shell.output.running import running_on
lazy from pcsx.status.build import status_object

QUORUM_LOST: Final = "quorum-lost"
"""The error code, which is also the code that --force overrides."""


@contextmanager
def reporting_fencings(run: Run) -> Iterator[None]:
    """Warn of the nodes that are fenced during the block, as after a failed stop."""
    known = {case["case"] for case in completed_fencings(run.source)} if run.is_live else None
    try:
        yield
    finally:
        if known is not None:
            cases = [
                case for case in completed_fencings(run.source) if not case.get("is_lease_wait")
            ]
            for name in sorted({case["target"] for case in cases if case["case"] not in known}):
                run.warn(f"{name} was fenced meanwhile. To see why, run pcsx why --fenced {name}")


def completed_fencings(client: Client | Source) -> list[FencingCase]:
    """Return the fencings that ended all services of a node; empty if this node is stopped."""
    try:
        history = client.call(FenceHistory())["history"]
    except NoCluster:
        return []
    return [case for case in history if case["ok"] and case["action"] != "on"]


def require_not_fenced(client: Client, name: str, earlier: list[FencingCase]) -> None:
    """Raise `Failed` if the node *name* has been fenced since the fencings *earlier*."""
    known = {case["case"] for case in earlier}
    for case in completed_fencings(client):
        if case["target"] == name and case["case"] not in known:
            if case.get("is_lease_wait"):
                raise Failed(
                    f"{name} was lost before it had stopped, and its lease has expired",
                    f"To see what happened, run: pcsx history {name}",
                )

            reboots = ", and can rejoin after it reboots" if case["action"] == "reboot" else ""
            raise Failed(
                f"{name} did not stop cleanly. It was fenced{reboots}",
                f"To see why, run: pcsx why --fenced {name}",
            )


def review_stop(run: Run, client: Client, names: Collection[str]) -> None:
    """Warn about the stop of the nodes *names*, or raise `Refused`."""
    if not run.flag("all"):
        _require_quorum(run, client, names)
    _require_stoppable(run, client, names)
    guard_departure(run, names)
    with suppress(PcsxError):  # a missing warning must not keep a node from stopping
        guard_voters(run, stopped=names)


def _require_quorum(run: Run, client: Client, names: Collection[str]) -> None:
    """Refuse to stop the nodes *names* if the other nodes would lose quorum.

    A cluster without quorum, or one that is stopped as a whole, is not checked.
    """
    status = client.call(GetStatus())
    remaining = staying(status, names)
    leaving = [node["name"] for node in status["nodes"] if node["online"] and node["name"] in names]
    if not (remaining and leaving and status["cluster"]["quorate"]):
        return
    forecast = client.call(QuorumInfo(tuple(leaving), "stopped"))["foreseen"]
    if forecast["quorate"]:
        return
    text = (
        f"without {' and '.join(leaving)}, the cluster would lose quorum ({forecast['reason']}), "
        f"and {_consequence(run, status, remaining)}"
    )
    hint = f"To proceed anyway, run: {run.command} --force"
    run.judge([Finding.error(QUORUM_LOST, leaving[0], text, hint=hint, force=QUORUM_LOST)])


def _require_stoppable(run: Run, client: Client, names: Collection[str]) -> None:
    """Refuse to stop a node on which an unmanaged resource depends on a managed one.

    The cluster could neither stop the managed resource nor leave it behind without fencing.
    """
    live = client.call(GetStatus())
    cib = Cib.from_bytes(live["cib"].encode())
    if not (configured := left_alone(cib)):
        return

    resources = list(leaves(status_object(cib, live, datetime.now(UTC))[0]["resources"]))
    online = [node["name"] for node in live["nodes"] if node["online"]]
    for name in (name for name in names if name in online):
        on_node = [rsc for rsc in resources if name in rsc["nodes"]]
        managed = [rsc["id"] for rsc in on_node if rsc["managed"]]
        unmanaged = instances_of(configured, (rsc["id"] for rsc in on_node if not rsc["managed"]))
        if needed := _primitives(needed_by(cib, unmanaged, managed)):
            dependents = _primitives([id for id in unmanaged if needed_by(cib, [id], managed)])
            text = (
                f"{needed} cannot be stopped on {name}, because it is required by {dependents}, "
                "which is unmanaged"
            )
            hint = (
                f"To move both, run pcsx resource manage {dependents}. To leave both running, run "
                f"pcsx resource unmanage {needed}. With --force, {name} might be fenced."
            )
            refusal = Finding.error(
                "needed-by-unmanaged", name, text, hint=hint, force="needed-by-unmanaged"
            )
            run.judge([refusal])


def _primitives(ids: Collection[str]) -> str:
    return " ".join(sorted({id.partition(":")[0] for id in ids}))


def staying(status: StatusReply, names: Collection[str]) -> list[str]:
    """Return the nodes of *status* that are online and not among *names*."""
    online = [node["name"] for node in status["nodes"] if node["online"]]
    return [name for name in online if name not in names]


def _consequence(run: Run, status: StatusReply, remaining: list[str]) -> str:
    """Describe what watchdogs or `no-quorum-policy` would do on the *remaining* nodes."""
    watched = {node["name"] for node in status["nodes"] if resets_without_quorum(node)}
    if stopped := [name for name in remaining if name in watched]:
        return f"watchdog fencing would stop all services on {' and '.join(stopped)}"

    cib = run.cib()
    who = " and ".join(remaining)
    policy = cluster_options(cib).no_quorum_policy.value
    running = sorted({id for name in remaining for id in running_on(cib, name)})
    match policy:
        case "ignore":
            return f"it would not be possible to change the configuration on {who}"
        case "freeze":
            return f"{who} would be unable to start or recover any resources"
        case "fence" | "suicide":
            return f"{who} would be fenced"
    what = ", ".join(running) if running else "everything"
    return f"{who} would stop {what}"
