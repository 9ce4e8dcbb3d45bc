"""Calls alert agents for events, with the environment variables that Pacemaker sets.

One node sends the alerts for each event: for an operation, the node that ran it; otherwise the
member with the lowest id. Each recipient has its own queue, so a slow alert agent delays only its
own later events. If the queue overflows, the oldest events are dropped with a log message.
"""

import json
import os
import re
from collections import deque
from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Final

from pcsx.agents.bundled import ALERT_AGENT
from pcsx.agents.invoke import Host, base_environment, hidden_values
from pcsx.agents.outcome import last_words
from pcsx.agents.types import Exit, Invocation, OperationStatus
from pcsx.cib.alerting.alerts import AlertRecipient
from pcsx.cib.alerting.bundled_alerts import PREFIX
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Spawn
from pcsx.daemon.events import ChildExited
from pcsx.daemon.state.records import OpRecord
from pcsx.ring.port import Note
from pcsx.values import Now

VERSION: Final = "3.0.2"
"""The Pacemaker version that alert agents are given."""
PARALLEL: Final = 8
WAITING_MAX: Final = 256
"""Limits of the running and of the queued calls for one recipient."""

DELIVERED: Final = 0
UNREACHABLE: Final = 1
REJECTED: Final = os.EX_DATAERR
DEFERRED: Final = os.EX_TEMPFAIL
REFUSED: Final = os.EX_NOPERM
"""The exit statuses of the bundled agent, which `alert_agent.py` explains."""

Pairs = tuple[tuple[str, str], ...]
type AlertEffect = Spawn | Note


@dataclass(frozen=True, slots=True)
class AlertEvent:
    """An event for alert agents: its kind, its node, a description, and further variables."""

    kind: str
    node: str
    desc: str
    more: Pairs = ()
    attribute: str = ""


def operation_event(node: str, record: OpRecord) -> AlertEvent | None:
    """Return the event for *record*, or None for a probe that found the expected state."""
    if record.status in (OperationStatus.PENDING, OperationStatus.UNKNOWN):
        return None
    is_probe = record.task == "monitor" and record.interval_ms == 0
    if is_probe and record.rc == record.target_rc:
        return None

    descriptions: dict[int, str] = {
        OperationStatus.DONE: "ok",
        OperationStatus.TIMEOUT: "Timed Out",
        OperationStatus.NOT_INSTALLED: "Not installed",
    }
    desc = descriptions.get(record.status, "error")
    if record.status == OperationStatus.DONE and record.rc != record.target_rc:
        desc = record.reason or f"rc={record.rc}"

    return AlertEvent(
        "resource",
        node,
        desc,
        (
            ("rsc", record.resource),
            ("task", record.task),
            ("interval", str(record.interval_ms)),
            ("target_rc", str(record.target_rc)),
            ("rc", str(record.rc)),
            ("status", str(record.status)),
            ("exec_time", str(record.exec_ms)),
        ),
    )


def attribute_event(node: str, node_id: int, name: str, value: str) -> AlertEvent:
    """Return the event for a changed attribute of *node*."""
    more = (("nodeid", str(node_id)), ("attribute_name", name), ("attribute_value", value))
    return AlertEvent("attribute", node, f"{name}={value}", more, name)


def fence_event(
    target: str, action: str, *, by: str, origin: str, verdict: str, reason: str, case: int
) -> AlertEvent:
    """Return the event for a fencing of *target* that succeeded or failed."""
    result = "OK" if verdict == "done" else f"{verdict} {reason}".strip()
    actor = by or "nobody"
    desc = f"Operation {action} of {target} by {actor} for {origin}: {result} (ref={case})"
    more = (("task", f"st_notify_fence_{action}"), ("rc", "0" if verdict == "done" else "1"))
    return AlertEvent("fencing", target, desc, more)


def node_event(node: str, node_id: int, state: str) -> AlertEvent:
    """Return the event for *node* joining (`member`) or leaving (`lost`) the membership."""
    return AlertEvent("node", node, state, (("nodeid", str(node_id)),))


class Alerts:
    """Runs the alert agents for events. `recipients` may be replaced at any time."""

    def __init__(self, host: Host, *, children: Iterator[int]) -> None:
        self.host = host
        self._children = children
        self.recipients: tuple[AlertRecipient, ...] = ()
        self.wanted = False
        """Whether the CIB has alerts at all."""
        self._sequence = 0
        self._running: dict[int, AlertRecipient] = {}
        self._waiting: dict[str, deque[tuple[AlertRecipient, Invocation]]] = {}
        self.faults: dict[AlertRecipient, str] = {}
        """The recipients whose last call has failed, each with the reason."""

    def send(self, event: AlertEvent, now: Now) -> list[AlertEffect]:
        """Start the alert agents that want *event*."""
        interested = [
            recipient
            for recipient in self.recipients
            if recipient.wants(event.kind, event.attribute)
        ]
        if not interested:
            return []

        self._sequence += 1
        effects: list[AlertEffect] = []
        for config in interested:
            invocation = alert_invocation(
                config, event, self.host, now.wall, sequence=self._sequence
            )
            waiting = self._waiting.setdefault(config.key, deque())
            waiting.append((config, invocation))
            if len(waiting) > WAITING_MAX:
                waiting.popleft()
                effects.append(
                    Note("alerts", f"{config.id}: the queue is full, so an event was dropped")
                )
            effects += self._start_queued(config.key)
        return effects

    def step(self, event: ChildExited) -> list[AlertEffect]:
        """Handle the exit of an alert agent, and start the next."""
        config = self._running.pop(event.child, None)
        if config is None:
            return []
        return [*self.ended(config, event.exit), *self._start_queued(config.key)]

    def ended(self, config: AlertRecipient, exit: Exit) -> list[Note]:
        """Record whether a call for the recipient *config* has failed."""
        if has_succeeded(exit):
            self.faults.pop(config, None)
            return []
        self.faults[config] = _failure_reason(config, exit)
        return [Note("alerts", f"{config.id}: {self.faults[config]}")]

    def _start_queued(self, key: str) -> list[AlertEffect]:
        effects: list[AlertEffect] = []
        waiting = self._waiting.pop(key, deque())
        while waiting and sum(running.key == key for running in self._running.values()) < PARALLEL:
            config, invocation = waiting.popleft()
            child = next(self._children)
            self._running[child] = config
            effects.append(Spawn(child, invocation))
        if waiting:
            self._waiting[key] = waiting
        return effects


def has_succeeded(exit: Exit) -> bool:
    """Return whether an alert agent has succeeded."""
    return exit.code == 0 and not exit.timed_out


def _failure_reason(config: AlertRecipient, exit: Exit) -> str:
    if exit.timed_out:
        return f"did not finish within {config.timeout_ms / 1000:g} s"
    if exit.errno is not None:
        return f"cannot run {config.path}: {os.strerror(exit.errno)}"
    exit_text = f"signal {exit.signal}" if exit.code is None else f"exit status {exit.code}"
    return last_words(exit) or exit_text


def delivery_result(exit: Exit) -> tuple[int, tuple[str, ...]]:
    """Return the status of a bundled agent, and the mail addresses that need no further attempt."""
    is_known = not exit.timed_out and exit.code in (DELIVERED, REJECTED, DEFERRED, REFUSED)
    addresses = tuple(exit.stdout.decode(errors="replace").splitlines())
    status = exit.code if is_known and exit.code is not None else UNREACHABLE
    return status, addresses


def message_invocation(
    config: AlertRecipient,
    message: Mapping[str, object],
    host: Host,
    addresses_done: tuple[str, ...] = (),
) -> Invocation:
    """Return the invocation of a bundled agent. Secrets are passed only on standard input.

    *message* is an `IncidentMessage` of any release, and is passed on unchanged.
    """
    order = {
        "options": dict(config.params),
        "recipient": config.recipient,
        "message": message,
        "done": addresses_done,
    }
    argv = (*host.bundled(ALERT_AGENT), config.path.removeprefix(PREFIX))
    return Invocation(
        argv,
        tuple(sorted(base_environment(host).items())),
        json.dumps(order).encode(),
        config.timeout_ms,
        hidden=hidden_values(dict(config.params), host),
    )


def alert_invocation(
    config: AlertRecipient, event: AlertEvent, host: Host, wall: datetime, *, sequence: int
) -> Invocation:
    """Return the invocation of an alert agent, with Pacemaker's current and legacy variables."""
    local = wall.astimezone()
    variables = {
        "kind": event.kind,
        "version": VERSION,
        "recipient": config.recipient,
        "node_sequence": str(sequence),
        "node": event.node,
        "desc": event.desc,
        "timestamp": format_timestamp(config.stamp, local),
        "timestamp_epoch": str(int(wall.timestamp())),
        "timestamp_usec": f"{wall.microsecond:06d}",
        **dict(event.more),
    }

    env = base_environment(host)
    env.update((name, value) for name, value in config.params)
    for name, value in variables.items():
        env[f"CRM_alert_{name}"] = value
        env[f"CRM_notify_{name}"] = value
    pairs = tuple(
        (name, value)
        for name, value in sorted(env.items())
        if name and "=" not in name and "\0" not in name + value
    )

    hidden = hidden_values({**dict(config.params), "": config.recipient}, host)
    return Invocation((config.path,), pairs, b"", config.timeout_ms, hidden=hidden)


_NANOS: Final = re.compile(r"%0?(\d)?N")


def format_timestamp(pattern: str, moment: datetime) -> str:
    """Format *moment* with strftime's *pattern*, in which `%6N` is a fraction of a second."""

    def fraction(match: re.Match[str]) -> str:
        digits = f"{moment.microsecond:06d}000"
        return digits[: int(match[1] or "9")]

    return moment.strftime(_NANOS.sub(fraction, pattern))
