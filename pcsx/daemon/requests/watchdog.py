"""Handles the requests with which another node's shell tests this node's watchdog."""

from pcsx.common.fencing_hardware import ENABLE_COMMAND
from pcsx.daemon.effects import Effect
from pcsx.daemon.fencing.watchdog_policy import WatchdogPolicy
from pcsx.daemon.member.member import Member
from pcsx.daemon.requests.context import RequestContext
from pcsx.errors import Failed
from pcsx.protocol import CheckWatchdog, TestWatchdog
from pcsx.readiness.watchdogs import STATUS_COMMAND, describe_device_fault
from pcsx.replies import WatchdogTestReply
from pcsx.values import Now


def check(context: RequestContext, request: CheckWatchdog, now: Now) -> list[Effect]:
    """Reply with the state of the test."""

    def serve(member: Member) -> list[Effect]:
        if request.can_start:
            _require_testable(member)
        return context.ok(_describe_test(member.watchdog.policy, now))

    return context.on_node(request.node, serve, now)


def test(context: RequestContext, request: TestWatchdog, now: Now) -> list[Effect]:
    """Start or cancel a test, and reply with its state."""

    def serve(member: Member) -> list[Effect]:
        policy = member.watchdog.policy
        if request.cancel:
            policy.cancel_test()
        else:
            _require_testable(member)
            policy.start_test(now)

        effects = member.watchdog.update(now)
        return [*effects, *context.ok(_describe_test(policy, now))]

    return context.on_node(request.node, serve, now)


def _require_testable(member: Member) -> None:
    state = member.cluster_state
    policy = member.watchdog.policy

    if policy.is_paused:
        raise Failed(
            "watchdogs are disarmed while the cluster is in maintenance mode",
            "To end it, run: pcsx property set maintenance-mode=false",
        )
    if fault := describe_device_fault(policy.device_fault):
        raise Failed(f"the watchdog of {state.name} {fault}", STATUS_COMMAND)
    if not policy.timeout_ms:
        hint = STATUS_COMMAND if policy.search else f"To arm one, run: {ENABLE_COMMAND}"
        raise Failed(f"{state.name} has not armed a watchdog", hint)

    # With watchdog fencing, that would stop the services of all other nodes.
    if not state.quorum.quorate or state.is_needed_for_quorum(state.me):
        text = f"the other nodes would have no quorum while {state.name} restarts"
        raise Failed(text, "To see the votes, run: pcsx quorum status")


def _describe_test(policy: WatchdogPolicy, now: Now) -> WatchdogTestReply:
    reply: WatchdogTestReply = {
        "state": "idle",
        "unfed_ms": 0,
        "timeout_ms": policy.timeout_ms,
        "driver": policy.driver,
    }
    if policy.test_began_ms is not None:
        reply["state"] = "running"
        reply["unfed_ms"] = now.ms - policy.test_began_ms
    elif policy.survived_ms:
        reply["state"] = "survived"
        reply["unfed_ms"] = policy.survived_ms
    return reply
