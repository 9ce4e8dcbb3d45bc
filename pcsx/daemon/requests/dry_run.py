"""Runs the scheduler on a change before the leader commits it, and rejects it if that fails.

Otherwise a configuration that triggers a scheduler bug would stop all failovers.
"""

from collections.abc import Callable

from pcsx.cib.document import Cib
from pcsx.daemon.effects import Effect, TryPlan
from pcsx.daemon.events import PlanTried
from pcsx.daemon.ports.member import NotLeading
from pcsx.daemon.requests.context import RequestContext
from pcsx.errors import Failed, Finding, PcsxError, Refused
from pcsx.pe.simulation.trial import needs_trial
from pcsx.values import Now


def needs_dry_run(context: RequestContext, old: Cib, new: Cib) -> bool:
    """Return whether the change needs a dry run of the scheduler.

    It does not if the scheduler is already failing, because the change may be the fix.
    """
    return not context.member.controller.faults.failure and needs_trial(old, new)


def after_dry_run(
    context: RequestContext, old: Cib, new: Cib, callback: Callable[[Now], list[Effect]], now: Now
) -> list[Effect]:
    """Call *callback* once the scheduler has accepted the change from *old* to *new*, or fail."""
    member = context.member

    def on_result(event: PlanTried, later: Now) -> list[Effect]:
        if event.is_busy:
            text = "the DC is processing too many changes; nothing was saved"
            return context.fail(Failed(text, "Try again in a moment."))
        if event.failure:
            text = f"The scheduler cannot plan this change, so it was not saved: {event.failure}"
            hint = "This is a bug in pcsx. For details, see the journal on the DC."
            return context.fail(Refused([Finding.error("cannot-plan", "cluster", text, hint=hint)]))
        if context.life_cycle.member is not member or not member.cluster_state.leading:
            return context.fail(NotLeading(f"{member.cluster_state.name} is no longer the leader"))
        try:
            return callback(later)
        except PcsxError as error:
            return context.fail(error)

    return [TryPlan(context.life_cycle.owners.number(on_result), new, old, now.wall)]
