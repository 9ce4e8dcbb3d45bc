"""The requests to check whether a node could start services, and whether they are still up."""

from functools import partial

from pcsx.cib.document import Cib
from pcsx.daemon.effects import Effect
from pcsx.daemon.events import StartsChecked
from pcsx.daemon.member.member import Member
from pcsx.daemon.requests.context import RequestContext
from pcsx.errors import PcsxError
from pcsx.protocol import CheckReadiness, RunMonitors
from pcsx.readiness.redaction import Redactor
from pcsx.values import Now, Tick


def check(context: RequestContext, request: CheckReadiness, now: Now) -> list[Effect]:
    """Reply with a node's start checks of the committed configuration, or of the given one."""

    def on_checked(member: Member, event: StartsChecked, later: Now) -> list[Effect]:
        result = event.result
        if isinstance(result, PcsxError):
            return context.fail(result)
        report = member.readiness_checks.with_differences(result.report)
        member.readiness_checks.recheck_if_outdated(report, request.resources, later)
        # `safeguards.py` has replaced the request of a limited user. Reasons can quote secrets.
        if request is not context.request:
            report = Redactor(request.resources).redact_report(report)
        return context.ok(report)

    def serve(member: Member) -> list[Effect]:
        if not request.cib:
            return member.readiness_checks.request_round(context.answer, now)
        read = partial(Cib.from_bytes, request.cib.encode())
        job = context.life_cycle.owners.number(partial(on_checked, member))
        return [member.readiness_checks.check_uncommitted(job, read, request.resources, now)]

    return context.on_node(request.node, serve, now)


def run_monitors(context: RequestContext, request: RunMonitors, now: Now) -> list[Effect]:
    """Run the monitors of some resources now, or report whether they have finished."""

    def serve(member: Member) -> list[Effect]:
        executor = member.local.executor
        is_busy = executor.hurry_monitors(request.resources, now, only_asks=request.only_asks)
        return [*member.run(Tick(), now), *context.ok({"busy": is_busy})]

    return context.on_node(request.node, serve, now)
