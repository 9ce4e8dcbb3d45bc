"""The steps of a takeover, which replaces Pacemaker without stopping services, and their undo.

A step is recorded before it begins, and doing or undoing it twice is harmless. So after an
interruption, the same command continues or undoes the takeover. A reader is pcsx's replacement for
sbd: the service that watches the SBD disks.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Final

from pcsx.cib import takeover
from pcsx.cib.sections import with_configuration
from pcsx.client import Client
from pcsx.common.lean import dataclass
from pcsx.errors import Failed, Finding, NoCluster, PcsxError
from pcsx.protocol import Destroy, GetStatus, NodeInfo, RunAgent, SetupNode, Tool, WaitIdle
from pcsx.shell import sbd_nodes
from pcsx.shell.takeover import compare, pacemaker

if TYPE_CHECKING:
    from pcsx.cib.document import Cib
    from pcsx.shell.core.run import Run
    from pcsx.shell.takeover.progress import TakeoverProgress

AGENT: Final = "ocf:pcsx:pacemaker"
SERVICE_TIMEOUT_S: Final = 120.0
"""Longest time to start or stop Pacemaker or Corosync on one node, in seconds."""
IDLE_TIMEOUT_S: Final = 120.0
_RC_UNKNOWN_SERVICE: Final = 6
"""The exit code with which the agent of release 0.2.0 rejects the service `tools`."""


@dataclass(frozen=True, slots=True)
class Context:
    """One call of the command: its invocation, the plan, and the progress so far."""

    run: Run
    progress: TakeoverProgress
    nodes: tuple[SetupNode, ...]
    create_cluster: Callable[[str], object]
    """Creates the new cluster with the given name from *nodes*, which are waiting to join one."""

    @property
    def client(self) -> Client:
        """Return a connection to the daemon on this node."""
        return Client(timeout_s=SERVICE_TIMEOUT_S + 10)


@dataclass(frozen=True, slots=True)
class TakeoverStep:
    """One step: its name in the record, its description, and the functions to do and undo it."""

    name: str
    text: str
    do: Callable[[Context], None]
    back: Callable[[Context], None]


# --- 1. Create the pcsx cluster beside Pacemaker --------------------------------------------------


def _create_cluster(context: Context) -> None:
    if _local_cluster_name(context.client) != context.progress.cluster:
        context.create_cluster(context.progress.cluster)


def _local_cluster_name(client: Client) -> str:
    return str(client.call(NodeInfo())["cluster"])


def _destroy_cluster(context: Context) -> None:
    """Remove every node from the new cluster, and leave the services running."""
    run, name, client = context.run, context.progress.cluster, context.client
    if _local_cluster_name(client) != name:
        return
    run.reread()
    run.change(lambda base: compare.with_maintenance(base, "true"))
    status = client.call(GetStatus())
    me = status["cluster"]["me"]
    for node in status["nodes"]:
        if node["name"] != me and node["online"]:
            client.call(Destroy(name, node["name"]))
    _wait_until(
        lambda: _is_alone(client), IDLE_TIMEOUT_S, "the other nodes to leave the new cluster"
    )
    client.call(Destroy(name))


def _is_alone(client: Client) -> bool:
    try:
        nodes = client.call(GetStatus())["nodes"]
    except NoCluster:
        return True
    return sum(bool(node["online"]) for node in nodes) <= 1


# --- 2. Put Pacemaker into maintenance ------------------------------------------------------------


def _enter_maintenance(context: Context) -> None:
    pacemaker.set_maintenance("true")
    pacemaker.wait_until_idle(IDLE_TIMEOUT_S)


def _leave_maintenance(context: Context) -> None:
    pacemaker.set_maintenance(context.progress.maintenance)


# --- 3. Import the configuration and find the running resources -----------------------------------


def _import(context: Context) -> None:
    run, old = context.run, pacemaker.configuration()
    imported, _ = takeover.take_over(old)
    run.reread()
    imported, _ = takeover.with_members(compare.with_maintenance(imported, "true"), run.cib())
    run.is_import = True
    run.change(lambda base: with_configuration(base, imported))
    client = context.client
    for node, name, value in compare.transient_attributes(old):
        words = ("--node", node, "--name", name, "--update", value, "--lifetime", "reboot")
        client.call(Tool("crm_attribute", words))
    _check_locations(context, compare.resource_locations(old))


def _check_locations(context: Context, wanted: compare.Locations) -> None:
    """Wait until the probes are done; raise if a resource is not where Pacemaker runs it."""
    deadline = time.monotonic() + IDLE_TIMEOUT_S
    while True:
        context.client.call(WaitIdle(int(IDLE_TIMEOUT_S * 1000)))
        context.run.reread()
        errors = list(
            compare.compare_locations(wanted, compare.resource_locations(context.run.cib()))
        )
        if not errors or time.monotonic() > deadline:
            break
        time.sleep(0.5)
    context.run.judge(errors)


def _undo_import(context: Context) -> None:
    """Do nothing: the configuration is removed together with the new cluster."""


# --- 4. Stop Pacemaker and Corosync ---------------------------------------------------------------


def _stop_old_stack(context: Context) -> None:
    """Stop Pacemaker on all nodes, and only then Corosync, or the last node could lose quorum.

    The readers replace sbd in between: Pacemaker's stop waits for sbd, and Corosync's would stop
    it.
    """
    names = [node.name for node in context.nodes]
    _run_on_sbd_readers(context, "check-takeover")
    _run_on_nodes(context, names, "stop", "pacemaker")
    _run_on_sbd_readers(context, "take-over")
    if context.progress.has_sbd:
        sbd_nodes.await_readers(context.run, names)
    _run_on_nodes(context, names, "stop", "corosync")


def _run_on_sbd_readers(context: Context, task: str) -> None:
    if context.progress.has_sbd:
        sbd_nodes.on_nodes(task, {node.name: {} for node in context.nodes})


def _start_old_stack(context: Context) -> None:
    _run_on_sbd_readers(context, "give-back")
    names = [node.name for node in context.nodes]
    _run_on_nodes(context, names, "start", "corosync")
    _run_on_nodes(context, names, "start", "pacemaker")
    pacemaker.wait_until_ready(SERVICE_TIMEOUT_S)


# --- 5. Redirect Pacemaker's tools to pcsx
# ---------------------------------------------------------


def _link_tools(context: Context) -> None:
    """Link the names in /usr/sbin to pcsx. A failure is no reason to leave services unmanaged."""
    try:
        _run_on_nodes(context, [node.name for node in context.nodes], "stop", "tools")
    except Failed as error:
        context.run.warn(
            f"hooks will still call Pacemaker's tools ({error}). On the affected nodes, run: pcsx "
            "--force compat install"
        )


def _restore_tools(context: Context) -> None:
    _run_on_nodes(context, [node.name for node in context.nodes], "start", "tools")


def _run_on_nodes(context: Context, nodes: Iterable[str], task: str, service: str) -> None:
    """Start or stop *service* on all *nodes* at the same time; raise if any of them fails."""
    params = (("service", service), ("sbd", "disks" if context.progress.has_sbd else ""))
    requests = [
        RunAgent(AGENT, task, "takeover", params, (), int(SERVICE_TIMEOUT_S * 1000), node)
        for node in nodes
    ]
    errors = []
    for request, response in context.client.calls(requests):
        assert isinstance(request, RunAgent)
        if isinstance(response, PcsxError):
            errors.append(f"{request.node}: {response}")
        elif (task, service, response["rc"]) == ("start", "tools", _RC_UNKNOWN_SERVICE):
            continue
        elif response["rc"] or response["status"]:
            errors.append(f"{request.node}: {response['reason'] or response['stderr']}")
    if errors:
        raise Failed(f"{service} did not {task} on {'; '.join(errors)}", ROLLBACK_HINT)


def _wait_until(condition: Callable[[], bool], limit_s: float, what: str) -> None:
    deadline = time.monotonic() + limit_s
    while not condition():
        if time.monotonic() > deadline:
            raise Failed(f"timed out after {limit_s:.0f} s waiting for {what}", ROLLBACK_HINT)
        time.sleep(0.2)


ROLLBACK_HINT: Final = "To hand all services back to Pacemaker, run: pcsx cluster takeover back"

STEPS: Final = (
    TakeoverStep(
        "found", "create the new cluster alongside Pacemaker", _create_cluster, _destroy_cluster
    ),
    TakeoverStep(
        "freeze", "put Pacemaker into maintenance mode", _enter_maintenance, _leave_maintenance
    ),
    TakeoverStep(
        "import", "import the configuration and detect the running resources", _import, _undo_import
    ),
    TakeoverStep(
        "stop",
        "stop Pacemaker and Corosync on all nodes; resources keep running",
        _stop_old_stack,
        _start_old_stack,
    ),
    TakeoverStep(
        "tools", "link Pacemaker's tools in /usr/sbin to pcsx", _link_tools, _restore_tools
    ),
)


def run_steps(context: Context, steps: Iterable[TakeoverStep]) -> None:
    """Do *steps* in order; each is recorded before it begins."""
    for step in steps:
        if step.name not in context.progress.done:
            context.progress.done.append(step.name)
            context.progress.write()
        began = time.monotonic()
        try:
            step.do(context)
        except PcsxError:
            context.run.note(f"This step failed: {step.text}. {ROLLBACK_HINT}")
            raise
        context.run.note(f"{time.monotonic() - began:5.1f} s  {step.text}")


def back(context: Context) -> None:
    """Undo the steps that have begun, the last one first."""
    for step in reversed(STEPS):
        if step.name in context.progress.done:
            context.run.note(f"Undoing: {step.text}")
            step.back(context)
            context.progress.done.remove(step.name)
            context.progress.write()
    context.progress.forget()


def hand_over(context: Context) -> None:
    """End maintenance in the new cluster, unless that would disturb a service."""
    run = context.run
    run.reread()
    steps = compare.disruptive_actions(run.cib())
    if steps and not run.force:
        listed = "; ".join(step.sentence for step in steps[:5])
        raise Failed(
            f"pcsx would take these actions on running services: {listed}",
            f"Use --force to accept this. {ROLLBACK_HINT}",
        )
    value = context.progress.maintenance
    run.change(lambda base: compare.with_maintenance(base, value))
    context.progress.forget()


def require_ready(
    cib: Cib, rows: Iterable[takeover.TakeoverRow], lost: Sequence[Finding], run: Run
) -> None:
    """Raise `Refused` with everything in Pacemaker's cluster that prevents a takeover.

    *rows* is the report on how each part of the configuration converts. *lost* are the errors from
    `fencing.py`, which replace the less detailed rows for the same devices.
    """
    reported = {f"{tag} {finding.subject}" for finding in lost for tag in ("primitive", "template")}
    errors = [
        Finding.error("takeover-lost", row.what, f"{row.what}: {row.why}", force="takeover-lost")
        for row in rows
        if row.verdict in (takeover.UNSUPPORTED, takeover.FAULT) and row.what not in reported
    ]
    run.judge([*compare.check_pacemaker_ready(cib), *lost, *errors])
