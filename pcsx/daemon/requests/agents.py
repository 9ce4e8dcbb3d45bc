"""Requests about agents: metadata, single calls, and test alerts."""

import os
from dataclasses import replace
from typing import Final

from pcsx.agents.invoke import Call, fence_invocation, invocation_of, metadata_invocation
from pcsx.agents.names import parse_agent
from pcsx.agents.outcome import agent_reply, outcome_of
from pcsx.agents.types import Exit
from pcsx.agents.types import Outcome as AgentOutcome
from pcsx.cib.alerting.alerts import KINDS, AlertRecipient, alert_recipients
from pcsx.daemon.alerts.incident_message import sample_message
from pcsx.daemon.effects import Effect
from pcsx.daemon.events import ChildExited
from pcsx.daemon.executor.alerts import (
    AlertEvent,
    alert_invocation,
    attribute_event,
    fence_event,
    has_succeeded,
    message_invocation,
    node_event,
)
from pcsx.daemon.history.node_events import wall_ms
from pcsx.daemon.member.member import Member
from pcsx.daemon.requests.context import RequestContext
from pcsx.daemon.requests.manual_actions import begin_manual_action, end_manual_action
from pcsx.errors import Failed, FailureCause, Finding, Refused
from pcsx.protocol import AgentMetadata, RunAgent, TestAlert
from pcsx.values import Now


def metadata(context: RequestContext, request: AgentMetadata, _now: Now) -> list[Effect]:
    """Run the agent's `meta-data` action, and reply with the XML."""
    name = parse_agent(request.agent)
    if name is None:
        text = f"{request.agent!r} is not a valid agent name"
        hint = "Use class:provider:type, as in ocf:heartbeat:IPaddr2."
        raise Refused([Finding.error("agent-name", request.agent, text, hint=hint)])
    call = metadata_invocation(name, context.life_cycle.host)
    if isinstance(call, AgentOutcome):
        raise Failed(
            f"{request.agent} is not installed on {context.life_cycle.own.me.name}: {call.reason}"
        )

    def on_exit(event: ChildExited) -> list[Effect]:
        if event.exit.code != 0:
            text = (
                f"{request.agent} did not return any metadata on {context.life_cycle.own.me.name}"
            )
            return context.fail(Failed(text, event.exit.stderr.decode(errors="replace")[-300:]))
        return context.ok({"xml": event.exit.stdout.decode(errors="replace")})

    return list(context.life_cycle.run_query(call, on_exit))


def run(context: RequestContext, request: RunAgent, now: Now) -> list[Effect]:
    """Run an agent outside of the cluster's own operations, and reply with its full output."""
    name = parse_agent(request.agent)
    if name is None:
        text = f"{request.agent!r} is not a valid agent name"
        raise Refused([Finding.error("agent-name", request.agent, text)])
    key = name.key

    def serve(member: Member) -> list[Effect]:
        call = Call(
            key,
            request.task,
            request.resource,
            request.params,
            request.meta,
            timeout_ms=request.timeout_ms,
            traced=request.traced,
        )
        description = context.life_cycle.metadata.get(key)
        invocation = invocation_of(call, context.life_cycle.host, description)
        if name.standard == "stonith":
            invocation = fence_invocation(
                name.type,
                request.task,
                dict(request.params),
                context.life_cycle.host,
                timeout_ms=request.timeout_ms,
                metadata=description,
                device=request.resource,
            )
        node_name = member.cluster_state.name
        if isinstance(invocation, AgentOutcome):
            text = f"{request.agent} cannot be run on {node_name}: {invocation.reason}"
            raise Failed(text, cause=FailureCause.AGENT_UNAVAILABLE)

        def on_exit(event: ChildExited) -> list[Effect]:
            outcome = outcome_of(name.standard, request.task, event.exit)
            ended = end_manual_action(member, request, outcome.rc, context.life_cycle.now)
            return ended + context.ok(agent_reply(node_name, outcome, event.exit))

        begun = begin_manual_action(member, request, now)
        return [*begun, *context.life_cycle.run_query(invocation, on_exit)]

    return context.on_node(request.node, serve, now)


def test_alert(context: RequestContext, request: TestAlert, now: Now) -> list[Effect]:
    """Call an alert agent with a sample event, and reply with the result."""

    def serve(member: Member) -> list[Effect]:
        recipients = alert_recipients(member.ledger.replica.cib, now.wall)
        matching = [recipient for recipient in recipients if recipient.id == request.alert]
        if not matching:
            raise Failed(f"alert '{request.alert}' does not exist, or is disabled", "pcsx alert")
        if request.kind not in KINDS:
            raise Failed(
                f"'{request.kind}' is not a valid event type", f"Valid types: {', '.join(KINDS)}."
            )

        name = member.cluster_state.name
        samples = {
            "node": node_event(name, member.me, "member"),
            "fencing": fence_event(
                name, "reboot", by=name, origin="a test", verdict="done", reason="", case=0
            ),
            "attribute": attribute_event(name, member.me, "test", "1"),
            "resource": AlertEvent("resource", name, "ok", _SAMPLE_RESOURCE_VARIABLES),
        }
        event = replace(samples[request.kind], desc=f"TEST: {samples[request.kind].desc}")

        deliveries: list[dict[str, object]] = []
        effects: list[Effect] = []
        for recipient in matching:

            def on_exit(exited: ChildExited, called: AlertRecipient = recipient) -> list[Effect]:
                deliveries.append(_delivery(called.recipient, called.path, exited.exit))
                exited_at = context.life_cycle.now
                is_last = len(deliveries) == len(matching)

                follow_ups: list[Effect] = []
                if not member.gone:
                    follow_ups += member.alert_events.on_delivery_exit(
                        called, exited.exit, exited_at
                    )
                if is_last:
                    follow_ups += context.ok({"node": name, "told": deliveries})
                return follow_ups

            host = context.life_cycle.host
            cluster = member.cluster_state.config.name
            invocation = (
                message_invocation(recipient, sample_message(cluster, name, wall_ms(now)), host)
                if recipient.is_bundled
                else alert_invocation(recipient, event, host, now.wall, sequence=0)
            )
            effects += context.life_cycle.run_query(invocation, on_exit)
        return effects

    return context.on_node(request.node, serve, now)


_SAMPLE_RESOURCE_VARIABLES: Final = (
    ("rsc", "test"),
    ("task", "start"),
    ("interval", "0"),
    ("target_rc", "0"),
    ("rc", "0"),
    ("status", "0"),
    ("exec_time", "12"),
)


def _delivery(recipient: str, path: str, exit: Exit) -> dict[str, object]:
    return {
        "recipient": recipient,
        "ok": has_succeeded(exit),
        "code": exit.code,
        "timed_out": exit.timed_out,
        "error": f"{path}: {os.strerror(exit.errno)}" if exit.errno is not None else "",
        "stdout": exit.stdout.decode(errors="replace"),
        "stderr": exit.stderr.decode(errors="replace"),
        "took_ms": exit.took_ms,
    }
