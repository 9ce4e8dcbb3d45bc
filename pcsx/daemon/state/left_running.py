"""The log's record of resources that keep running after their node's daemon was stopped.

A node that leaves in maintenance mode keeps its resources running. The record keeps the cluster
from starting them elsewhere, even under a new DC or after a restart of all nodes. It is deleted
when the node is admitted again or is known to be down.

For compatibility it is stored as the state of a ticket with a reserved name, which earlier releases
keep and ignore. Its attributes are `life` (the boot), `runs` (the resources, as JSON) and `since`.
"""

import json
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from pcsx.agents.outcome import DEGRADED_PROMOTED, FAILED_PROMOTED, OK, RUNNING_PROMOTED
from pcsx.common.lean import dataclass
from pcsx.daemon.state.ledger import TicketDecided
from pcsx.daemon.state.records import OpRecord
from pcsx.ring.transport.frames import Boot

_TICKET_PREFIX: Final = "#left-running:"
_FOUND_PROMOTED: Final = frozenset(
    ("monitor", rc) for rc in (RUNNING_PROMOTED, FAILED_PROMOTED, DEGRADED_PROMOTED)
)


@dataclass(frozen=True, slots=True)
class LeftRunning:
    """The resources that are still running on *node* since its daemon's run *boot* ended."""

    node: int
    boot: Boot
    since_s: int
    records: tuple[OpRecord, ...]


def is_record(ticket: str) -> bool:
    """Return whether *ticket* holds such a record and is not a real ticket."""
    return ticket.startswith(_TICKET_PREFIX)


def creation_entry(
    node: int, boot: Boot, records: Iterable[OpRecord], *, by: str, wall_s: int
) -> TicketDecided:
    """Return the log entry that records which resources *node* leaves running."""
    newest: dict[str, OpRecord] = {}
    for record in records:
        previous = newest.get(record.resource)
        if record.task != "notify" and (previous is None or previous.call <= record.call):
            newest[record.resource] = record
    resources = [[id, *record.agent, _role_after(record)] for id, record in sorted(newest.items())]
    attributes = (
        ("life", _encode_boot(boot)),
        ("runs", json.dumps(resources)),
        ("since", str(wall_s)),
    )
    return TicketDecided(
        f"{_TICKET_PREFIX}{node}", put=attributes, dropped=(), forgotten=False, by=by, wall_s=wall_s
    )


def deletion_entry(node: int, *, by: str, wall_s: int) -> TicketDecided:
    """Return the log entry that deletes the record of *node*."""
    return TicketDecided(
        f"{_TICKET_PREFIX}{node}", put=(), dropped=(), forgotten=True, by=by, wall_s=wall_s
    )


def journal_line(fact: TicketDecided) -> str:
    """Return a journal line for *fact*, which creates or deletes a record."""
    node = fact.ticket.removeprefix(_TICKET_PREFIX)
    if fact.forgotten:
        return f"cleared the record of services left running on node {node}"
    names = " ".join(entry[0] for entry in json.loads(dict(fact.put)["runs"]))
    return f"the daemon on node {node} was stopped, leaving these services running: {names}"


def covers(tickets: Mapping[str, Mapping[str, str]], node: int, boot: Boot) -> bool:
    """Return whether *tickets* hold a record for *boot* of *node*."""
    state = tickets.get(f"{_TICKET_PREFIX}{node}")
    return state is not None and state["life"] == _encode_boot(boot)


def _encode_boot(boot: Boot) -> str:
    return f"{boot.counter}:{boot.nonce}"


def read(tickets: Mapping[str, Mapping[str, str]]) -> Iterator[LeftRunning]:
    """Yield the records in *tickets*."""
    for name, state in sorted(tickets.items()):
        if not is_record(name):
            continue
        counter, _, nonce = state["life"].partition(":")
        since_s = int(state["since"])
        records = tuple(
            _probe_record(number, id, (kind, provider, type_), role, since_s)
            for number, (id, kind, provider, type_, role) in enumerate(json.loads(state["runs"]), 1)
        )
        node = int(name.removeprefix(_TICKET_PREFIX))
        yield LeftRunning(node, Boot(int(counter), int(nonce)), since_s, records)


def _role_after(record: OpRecord) -> str:
    promoted = record.task == "promote" or (record.task, record.rc) in _FOUND_PROMOTED
    return "Promoted" if promoted else "Started"


def _probe_record(
    number: int, id: str, agent: tuple[str, str, str], role: str, since_s: int
) -> OpRecord:
    """Return the record of a probe that found the resource *id* running in *role*."""
    code = RUNNING_PROMOTED if role == "Promoted" else OK
    return OpRecord(
        resource=id,
        agent=agent,
        key=f"{id}_monitor_0",
        task="monitor",
        interval_ms=0,
        call=number,
        rc=code,
        status=0,
        reason="",
        term=0,
        transition=0,
        action=0,
        target_rc=code,
        changed_s=since_s,
        exec_ms=0,
        queue_ms=0,
        digest="",
    )
