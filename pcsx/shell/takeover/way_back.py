"""Hand the services back to Pacemaker, from a finished takeover or from any of its steps.

Pacemaker starts in maintenance mode with today's configuration, gets the running state, and probes
the services. It manages only if it would stop none. The pcsx cluster is deleted last, so until then
the administrator can still go either way.

Each phase removes the steps that it has undone from the progress, so the command can be repeated.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from pcsx.cib.changes import running_state
from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.handover import for_pacemaker
from pcsx.errors import Failed, Finding, NoCluster, PcsxError
from pcsx.protocol import Destroy, GetStatus, NodeInfo, QuorumInfo, WaitIdle
from pcsx.shell.nodes import sbd_nodes
from pcsx.shell.pacemaker import tools
from pcsx.shell.takeover import carry, compare, export, pacemaker, units
from pcsx.shell.takeover.context import ACCEPT_ACTIONS, IDLE_TIMEOUT_S, SERVICE_TIMEOUT_S, Context
from pcsx.shell.takeover.prediction import as_probed
from pcsx.system.polling import wait_until
from pcsx.values import parse_bool

EITHER_WAY: Final = (
    "Nothing manages the services now. To try again, run: pcsx cluster takeover back\n"
    "To let pcsx manage them instead, run: pcsx cluster takeover"
)
_ATTRIBUTE_WAIT_S: Final = 15.0
"""How long Pacemaker may delay writing an attribute; `ocf:pacemaker:ping` asks for 5 s."""


# --- checks, before anything changes ---


def check(context: Context, *, is_finished: bool) -> None:
    """Raise `Refused` with everything that prevents the way back.

    *is_finished* means that pcsx is managing the services, so there is no hurry to leave it.
    """
    if not _must_start_pacemaker(context):
        return

    run = context.run
    cib = context.cib()
    reachable = context.reachable()
    findings = context.check_nodes(reachable, "start")
    findings += units.check_nodes(context, reachable, cib, units.PCSX)
    if is_finished or not parse_bool(compare.maintenance_of(cib)):
        findings += _check_cluster(context, reachable)
    if not _has_new_configuration(context, cib):
        run.judge(findings)
        return

    run.judge([*findings, *export.check_portable(cib, context.names)])
    stops = pacemaker.simulate_stops(as_probed(_exported(cib), cib), reachable)
    run.judge(_check_stops(context, stops, "Remove the cause"))


def _check_cluster(context: Context, reachable: Sequence[str]) -> Iterator[Finding]:
    for name in (name for name in context.names if name not in reachable):
        text = f"{name} is offline, so it would stay in the pcsx cluster and be fenced by Pacemaker"
        hint = f"Start it first: pcsx cluster start {name}"
        yield Finding.error("takeover-node", name, text, hint=hint, force="takeover-node")

    for timer in context.client.call(GetStatus())["cluster"]["unconfirmed"]:
        change = timer["change"]
        text = f"change {change} is due to be undone by a timer, which Pacemaker does not have"
        hint = f"Wait for the timer, or run: pcsx config keep {change}"
        yield Finding.error(export.CODE, change, text, hint=hint)

    if context.client.call(QuorumInfo(()))["witness"]:
        text = "the witness would stop voting, because it works only with pcsx"
        hint = "Remove it, and add a quorum device afterwards: pcsx quorum witness remove"
        yield Finding.error(export.CODE, "witness", text, hint=hint, force=export.CODE)


def _check_stops(
    context: Context, stops: Sequence[pacemaker.PlannedStop], advice: str
) -> Iterator[Finding]:
    run = context.run
    is_accepted = context.accepts_actions() or parse_bool(context.progress.maintenance)
    hint = f"{advice}, or allow these actions with --{ACCEPT_ACTIONS}."
    for stop in stops:
        text = f"Pacemaker would {stop.sentence}"
        subject = stop.resource or stop.node
        if not is_accepted:
            yield Finding.error("takeover-action", subject, text, hint=hint)
        elif all(finding.text != text for finding in run.findings):
            yield Finding.warning("takeover-action", subject, text)


def _must_start_pacemaker(context: Context) -> bool:
    """Return whether Pacemaker was stopped, and nobody has put it in charge again manually."""
    if "stop" not in context.progress.done:
        return False
    cib = pacemaker.configuration_if_whole()
    return cib is None or parse_bool(compare.maintenance_of(cib)) is True


def _has_new_configuration(context: Context, cib: Cib) -> bool:
    return cib.version.epoch != context.progress.imported_epoch


def _exported(cib: Cib) -> Cib:
    return for_pacemaker(cib, pacemaker.stored_configuration(), pacemaker.newest_schema())


# --- the phases ---


def _start_pacemaker(context: Context) -> None:
    """Start Pacemaker in maintenance mode, with the configuration and running state of pcsx."""
    if not _must_start_pacemaker(context):
        if context.has_cluster():
            context.run_on_nodes(context.reachable(), "start", "tools")
        return

    _freeze_pcsx(context)
    cib = context.cib()
    names = context.reachable()

    # Pacemaker's agents must report to Pacemaker.
    context.run_on_nodes(names, "start", "tools")
    if context.progress.has_sbd:
        sbd_nodes.on_nodes("give-back", {name: {} for name in names})
    if _has_new_configuration(context, cib):
        pacemaker.load(_exported(cib))

    context.run_on_nodes(names, "start", "corosync")
    # This node has the newest CIB. Without it, the others could act on their old one.
    context.run_on_nodes([context.client.call(NodeInfo())["name"]], "start", "pacemaker")
    pacemaker.wait_until_responding(SERVICE_TIMEOUT_S)
    context.run_on_nodes(names, "start", "pacemaker")
    pacemaker.wait_until_online(names, SERVICE_TIMEOUT_S)
    _carry_state(running_state.read(cib), names)


def _freeze_pcsx(context: Context) -> None:
    """Put pcsx into maintenance mode, in which a node that leaves the cluster stops nothing."""
    if not parse_bool(compare.maintenance_of(context.cib())):
        context.run.reread()
        context.run.change(lambda base: compare.with_maintenance(base, "true"))
        context.client.call(WaitIdle(int(IDLE_TIMEOUT_S * 1000)))


def _carry_state(state: running_state.RunningState, names: Sequence[str]) -> None:
    """Give Pacemaker the running *state*, and wait for its probes."""

    def present() -> running_state.RunningState:
        return running_state.read(pacemaker.configuration())

    def is_complete() -> bool:
        return not carry.lacks_attributes(present(), state, names)

    # A node's attributes are erased while it joins, which can overlap with the first attempt.
    for _ in range(2):
        for command in carry.commands_to_set(state, present(), names):
            tools.call(command.tool, *command.words)
        pacemaker.wait_until_idle(IDLE_TIMEOUT_S)
        if wait_until(is_complete, _ATTRIBUTE_WAIT_S):
            break
    # If an attribute is still missing, a probe has deleted it. The simulation shows the effect.


def _resume_pacemaker(context: Context) -> None:
    """End Pacemaker's maintenance, unless it would stop a service or start one a second time."""
    cib = pacemaker.configuration()
    if not parse_bool(compare.maintenance_of(cib)):
        return
    if context.progress.was_restarted:
        pacemaker.wait_until_idle(IDLE_TIMEOUT_S)
        cib = pacemaker.configuration()
        context.run.judge(_check_locations(context, cib))
    stops = pacemaker.simulate_stops(cib, compare.online_nodes(cib))
    advice = "Pacemaker stays in maintenance mode. Remove the cause there"
    context.run.judge(_check_stops(context, stops, advice))
    pacemaker.set_maintenance(context.progress.maintenance)


def _check_locations(context: Context, theirs: Cib) -> Iterator[Finding]:
    """Yield an error for each resource that pcsx runs, but that Pacemaker's probes have missed."""
    if not context.has_cluster():
        return
    online = compare.online_nodes(theirs)
    probed = compare.resource_locations(theirs, online)
    known = compare.resource_locations(context.cib(), online)
    ids = {element.get("id") for element in theirs.tree.iter("primitive")}
    missed = {id: nodes for id, nodes in known.items() if id in ids and id not in probed}
    yield from compare.compare_locations({}, missed)


def _destroy_cluster(context: Context) -> None:
    """Remove every node from the pcsx cluster, and leave the services running."""
    if not context.has_cluster():
        return

    name = context.progress.cluster
    client = context.client
    if context.cib().tree.find("configuration/resources/*") is not None:
        _freeze_pcsx(context)

    # This node goes last, because its daemon passes on the other requests.
    me = client.call(NodeInfo())["name"]
    reachable = context.reachable()
    for node in (node for node in reachable if node != me):
        try:
            client.call(Destroy(name, node))
        except PcsxError:
            reachable = [other for other in reachable if other != node]

    wait_until(lambda: _others(context, me) == [], IDLE_TIMEOUT_S)
    unreachable = {*context.names} - {*reachable}
    left_behind = unreachable | {*_others(context, me)}
    _warn_of_nodes(context, sorted(left_behind))
    client.call(Destroy(name))


def _others(context: Context, me: str) -> list[str]:
    try:
        return [name for name in context.reachable() if name != me]
    except NoCluster:
        return []


def _warn_of_nodes(context: Context, names: Sequence[str]) -> None:
    commands = "pcsx cluster destroy --force"
    if context.progress.was_restarted or "stop" in context.progress.done:
        commands += "; pcsx compat remove; systemctl enable --now corosync pacemaker"
    for name in names:
        text = (
            f"{name} cannot be reached, and still belongs to the pcsx cluster. When it is back, "
            f"run this on {name}: {commands}"
        )
        context.run.warn(text, code="takeover-unreachable", subject=name)


def preview(context: Context) -> None:
    """Report what the way back would leave to the administrator."""
    if context.has_cluster():
        reachable = context.reachable()
        _warn_of_nodes(context, [name for name in context.names if name not in reachable])


def give_back(context: Context) -> None:
    """Undo the steps that have begun, and forget the takeover."""
    progress = context.progress
    try:
        if "stop" in progress.done:
            progress.was_restarted = True
            progress.write()
            text = "start Corosync and Pacemaker, which probes the resources"
            _run_phase(context, _start_pacemaker, text, undone=("stop", "tools"))
        if "freeze" in progress.done:
            text = "restore Pacemaker's maintenance setting"
            _run_phase(context, _resume_pacemaker, text, undone=("freeze", "import"))
    except PcsxError:
        context.run.note(EITHER_WAY)
        raise

    try:
        _run_phase(context, _destroy_cluster, "delete the pcsx cluster", undone=())
    except PcsxError as error:
        hint = "Pacemaker has the services. To finish, run: pcsx cluster takeover back"
        raise Failed(f"the pcsx cluster was not deleted: {error}", hint) from error
    progress.forget()


def _run_phase(
    context: Context, phase: Callable[[Context], None], text: str, undone: Sequence[str]
) -> None:
    began = time.monotonic()
    progress = context.progress
    phase(context)
    progress.done = [name for name in progress.done if name not in undone]
    progress.write()
    context.run.note(f"{time.monotonic() - began:5.1f} s  {text}")
