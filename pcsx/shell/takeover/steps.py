"""The steps of a takeover, which replaces Pacemaker without stopping services.

A step is recorded before it begins, and doing it twice is harmless. So after an interruption, the
same command continues the takeover, and `way_back.py` knows what to undo. A reader is pcsx's
replacement for sbd: the service that watches the SBD disks.
"""

import time
from collections.abc import Callable, Iterable
from typing import Final

from pcsx.cib.changes import running_state
from pcsx.cib.document import Cib
from pcsx.cib.pacemaker import takeover
from pcsx.cib.sections import with_configuration
from pcsx.common.lean import dataclass
from pcsx.errors import Failed, PcsxError
from pcsx.protocol import Cleanup, Tool, WaitIdle
from pcsx.shell.foreign.corosync_token import carry_over_timeout
from pcsx.shell.nodes import sbd_nodes
from pcsx.shell.procedures.setup import create_cluster
from pcsx.shell.takeover import carry, compare, pacemaker, preflight
from pcsx.shell.takeover.context import IDLE_TIMEOUT_S, ROLLBACK_HINT, Context
from pcsx.system.polling import wait_until
from pcsx.values import parse_bool

_SETTLE_S: Final = 30.0
"""How long the daemons may take to report what has already happened, in seconds."""
_HARMLESS_ACTIONS: Final = ("start", "promote", "reload")


@dataclass(frozen=True, slots=True)
class TakeoverStep:
    """One step: its name in the record, its description, and the function that does it."""

    name: str
    text: str
    do: Callable[[Context], None]


def _create_cluster(context: Context) -> None:
    if not context.has_cluster():
        create_cluster(context.run, context.progress.cluster, context.nodes, beside=True)
        context.run.judge(preflight.check_services(context, pacemaker.configuration()))
    carry_over_timeout(context.run, context.failure_timeout_ms)
    if context.progress.has_sbd:
        sbd_nodes.on_nodes("check-takeover", {name: {} for name in context.names})


def _enter_maintenance(context: Context) -> None:
    pacemaker.set_maintenance("true")
    pacemaker.wait_until_idle(IDLE_TIMEOUT_S)


def _import(context: Context) -> None:
    """Load Pacemaker's configuration and running state, and check what pcsx makes of them."""
    run = context.run
    client = context.client
    old = pacemaker.configuration()
    imported, _ = takeover.take_over(old)

    run.reread()
    is_repeated = run.cib().tree.find("status//lrm_resource") is not None
    imported, _ = takeover.with_members(compare.with_maintenance(imported, "true"), run.cib())
    run.treat_as_import()
    run.change(lambda base: with_configuration(base, imported))
    if is_repeated:
        # Pacemaker or an administrator may have moved services since the last probes.
        client.call(Cleanup(refresh=True))
        client.call(WaitIdle(int(IDLE_TIMEOUT_S * 1000)))

    _carry_state(context, old)
    _check_locations(context, compare.resource_locations(old))
    cib = context.cib()
    run.judge(preflight.check_actions(context, compare.disruptive_actions(cib)))
    context.progress.imported_epoch = cib.version.epoch
    context.progress.write()


def _carry_state(context: Context, old: Cib) -> None:
    state = running_state.read(old)
    present = running_state.read(context.cib())
    # Only what an earlier import has carried can be outdated. The rest was set by pcsx itself.
    earlier = running_state.read(context.progress.carried())
    context.progress.keep_carried(old)
    client = context.client
    for tool, words in (
        *carry.commands_to_delete(state, earlier, context.names),
        *carry.commands_to_set(state, present, context.names),
    ):
        result = client.call(Tool(tool, words))
        if result["status"]:
            raise Failed(f"{tool} {' '.join(words)} failed: {result['stderr'].strip()}")


def _check_locations(context: Context, wanted: compare.Locations) -> None:
    """Wait until the probes are done; raise if a resource is not where Pacemaker runs it."""

    def locations() -> compare.Locations:
        context.client.call(WaitIdle(int(IDLE_TIMEOUT_S * 1000)))
        return compare.resource_locations(context.cib())

    if not wait_until(lambda: locations() == wanted, _SETTLE_S):
        context.run.judge(compare.compare_locations(wanted, locations()))


def _stop_old_stack(context: Context) -> None:
    """Stop Pacemaker on all nodes, and only then Corosync, or the last node could lose quorum.

    The readers replace sbd in between: Pacemaker's stop waits for sbd, and Corosync's would stop
    it.
    """
    names = context.reachable()
    context.run_on_nodes(names, "stop", "pacemaker", ROLLBACK_HINT)
    if context.progress.has_sbd:
        sbd_nodes.on_nodes("take-over", {name: {} for name in names})
        sbd_nodes.await_readers(context.run, names)
    context.run_on_nodes(names, "stop", "corosync", ROLLBACK_HINT)


def _link_tools(context: Context) -> None:
    """Link the names in /usr/sbin to pcsx. A failure is no reason to leave services unmanaged."""
    try:
        context.run_on_nodes(context.reachable(), "stop", "tools")
    except Failed as error:
        context.run.warn(
            f"hooks will still call Pacemaker's tools ({error}). On the affected nodes, run: pcsx "
            "--force compat install"
        )


BESIDE_PACEMAKER: Final = (
    TakeoverStep("found", "create the new cluster alongside Pacemaker", _create_cluster),
    TakeoverStep("freeze", "put Pacemaker into maintenance mode", _enter_maintenance),
    TakeoverStep("import", "import the configuration and detect the running resources", _import),
)
"""The steps before the confirmation. Only these can refuse the takeover."""
REPLACING_PACEMAKER: Final = (
    TakeoverStep(
        "stop", "stop Pacemaker and Corosync on all nodes; resources keep running", _stop_old_stack
    ),
    TakeoverStep("tools", "link Pacemaker's tools in /usr/sbin to pcsx", _link_tools),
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


def report_actions(context: Context) -> bool:
    """Warn of what pcsx would do now; return whether it may do so.

    Something can have changed since the checks. Recovering a service is what any manager would do,
    but stopping one that is running needs the administrator's consent.
    """
    run = context.run
    actions = compare.disruptive_actions(context.cib())
    for action in actions:
        text = f"pcsx would {action.sentence}"
        if all(finding.text != text for finding in run.findings):
            run.warn(text, code="takeover-action", subject=action.resource)
    return context.accepts_actions() or all(action.do in _HARMLESS_ACTIONS for action in actions)


def hand_over(context: Context) -> bool:
    """Complete the takeover; return whether pcsx now manages, and is not in maintenance mode."""
    run = context.run
    value = context.progress.maintenance
    # The daemons refuse to manage until they have noticed that Pacemaker is gone.
    wait_until(lambda: not context.running_pacemaker(), _SETTLE_S)
    is_managing = report_actions(context) and not parse_bool(value)
    if is_managing:
        run.reread()
        run.change(lambda base: compare.with_maintenance(base, value))
    context.progress.forget()
    return is_managing
