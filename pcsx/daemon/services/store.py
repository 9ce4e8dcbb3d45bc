"""A key-value store like Corosync's cmap, with typed values that are replicated or node-local.

A write is multicast in total order (`Written`), and takes effect when it is delivered. An entry's
*kind* is its cmap type, such as `str` or `u8`; an empty kind marks a deletion.

Only node NAME writes `view.node.NAME.*`, and any node writes `view.shared.*`. The table in
`ring/services/store.py` holds both, and merges them after a partition. All other keys are local.
A *ticket* matches a write with its reply, and a *revision* is a position in this node's changes,
from which a watcher can resume.
"""

from collections.abc import Collection, Mapping
from typing import Any

from pcsx.daemon.effects import Effect
from pcsx.daemon.rights import READ_ANY, WRITE
from pcsx.daemon.services.interface import (
    Service,
    ServiceContext,
    ServiceReplyCallback,
    initial_updates,
)
from pcsx.errors import Failed, PcsxError
from pcsx.protocol import ProcessShow, Request, StoreSet, StoreWatch
from pcsx.ring.services import store
from pcsx.ring.services.notify import Feed
from pcsx.ring.services.service_messages import Process, ServiceState, Written
from pcsx.ring.services.store import Store, StoreEntry


def stats_to_entries(stats: Mapping[str, object], prefix: str = "") -> list[StoreEntry]:
    """Return counters as store entries, with nested names joined by dots."""
    entries: list[StoreEntry] = []
    for name, value in stats.items():
        match value:
            case dict():
                entries += stats_to_entries(value, f"{prefix}{name}.")
            case list():
                numbered = {str(number): item for number, item in enumerate(value)}
                entries += stats_to_entries(numbered, f"{prefix}{name}.")
            case bool():
                entries.append(StoreEntry(f"{prefix}{name}", "u8", str(int(value))))
            case int():
                entries.append(StoreEntry(f"{prefix}{name}", "i64", str(value)))
            case float():
                entries.append(StoreEntry(f"{prefix}{name}", "double", str(value)))
            case str():
                entries.append(StoreEntry(f"{prefix}{name}", "str", value))
    return entries


class StoreService(Service):
    """Serves the store."""

    MESSAGES = {5: Written}  # by wire id
    REQUESTS = {StoreSet: WRITE, StoreWatch: READ_ANY, ProcessShow: WRITE}

    def __init__(self, context: ServiceContext, boot: str) -> None:
        """Start empty. *boot* identifies this run of the daemon in revision ids."""
        super().__init__(context)
        self.table = Store()
        self.changes: Feed[dict[str, object]] = Feed(boot)
        self._local: dict[str, StoreEntry] = {}
        """Entries that only this node's clients see, such as `stats.*` and `runtime.*`."""
        self._watches: list[tuple[Process, str, ServiceReplyCallback]] = []
        self._in_flight_writes: dict[int, Written] = {}
        """Entries that this node has sent but not yet received back, by ticket."""

    @property
    def own_prefix(self) -> str:
        """Return the prefix of the keys that only this node writes."""
        return f"{store.NODE}{self._context.name_of(self._context.me)}."

    @property
    def own_state(self) -> tuple[store.Triple, ...]:
        """Return the entries that only this node writes, for its state message in a new membership.

        That message is ordered after those already sent, so it includes their entries too.
        """
        prefix = self.own_prefix
        entries = {key: (key, kind, value) for key, kind, value in self.table.triples(prefix)}
        for written in self._in_flight_writes.values():
            if written.key.startswith(prefix):
                entries[written.key] = written.key, written.kind, written.value
        return tuple((key, kind, value) for key, kind, value in sorted(entries.values()) if kind)

    def handle_request(
        self, client: Process, request: Request, answer: ServiceReplyCallback
    ) -> list[Effect]:
        """Serve a request to write or watch, or to publish the state of a `pcsx sam` process."""
        match request:
            case StoreSet(key, value, kind):
                return self._write(key, kind, value, answer)
            case StoreWatch(prefix, revision):
                return self._watch(client, prefix, revision, answer)
        assert isinstance(request, ProcessShow)
        effects: list[Effect] = []
        for name, value in request.pairs:
            effects += self.set_local(StoreEntry(f"{_process_prefix(client)}{name}", "str", value))
        return [*effects, *answer({}, True)]

    def read(self, prefix: str) -> list[StoreEntry]:
        """Return all entries whose keys begin with *prefix*."""
        local = [entry for key, entry in self._local.items() if key.startswith(prefix)]
        return sorted([*self.table.get(prefix), *local], key=lambda entry: entry.key)

    def set_local(self, entry: StoreEntry) -> list[Effect]:
        """Set an entry that only this node's clients see."""
        if self._local.get(entry.key) == entry:
            return []
        self._local[entry.key] = entry
        return self._report([entry])

    def view_changed(self, nodes: Collection[int]) -> list[Effect]:
        """Delete the values that lost nodes wrote about themselves."""
        return self._report(self.table.view_changed(nodes, [*map(self._context.name_of, nodes)]))

    def apply_message(self, sender: int, message: Any, sequence: int) -> list[Effect]:
        """Apply an ordered message to the table."""
        assert isinstance(message, Written | ServiceState)
        effects = self._report(self.table.hear(sender, self._context.name_of(sender), message))
        if isinstance(message, Written):
            if sender == self._context.me:
                self._in_flight_writes.pop(message.ticket, None)
            answer = self._context.pop_reply(sender, message.ticket)
            if answer is not None:
                # Writes that were ordered first may have used up the quota since `_write`.
                is_stored = self.table.holds(message)
                # `place` is the write's position in the total order.
                outcome = (
                    {"place": [self._context.epoch, sequence]}
                    if is_stored
                    else _full_error(message.key)
                )
                effects += answer(outcome, True)
        return effects

    def on_disconnect(self, client: Process) -> list[Effect]:
        """End the watches of *client*, and delete the state of its processes."""
        self._watches = [
            (watcher, prefix, answer)
            for watcher, prefix, answer in self._watches
            if watcher != client
        ]
        deleted = [key for key in self._local if key.startswith(_process_prefix(client))]
        for key in deleted:
            del self._local[key]
        return self._report([StoreEntry(key, "", "") for key in deleted])

    def fail_requests(self, error: PcsxError) -> list[Effect]:
        """End all watches."""
        watches = self._watches
        self._watches = []
        return [effect for _, _, answer in watches for effect in answer(error, True)]

    def _write(self, key: str, kind: str, value: str, answer: ServiceReplyCallback) -> list[Effect]:
        """Write an entry of the shared store, or delete it if *kind* is empty."""
        own = self.own_prefix
        prefix = own if key.startswith(own) else store.SHARED
        if not key.startswith(prefix):
            advice = f"This node can only write keys that begin with {own} or {store.SHARED}"
            raise Failed(f"{key} cannot be written on this node", advice)
        if prefix == own and not self.table.is_owner(self._context.name_of(self._context.me), key):
            raise Failed(f"{key} belongs to another node", "Write it on that node.")

        fault = store.entry_error(key, kind or "str", value)
        if fault:
            raise Failed(fault)
        if kind and not self.table.has_room(prefix, key, value):
            raise _full_error(prefix)
        self._context.check_capacity()
        ticket = self._context.register_reply(answer)
        self._in_flight_writes[ticket] = written = Written(key, kind, value, ticket)
        return self._context.multicast(written, False)

    def _watch(
        self, client: Process, prefix: str, revision: str, answer: ServiceReplyCallback
    ) -> list[Effect]:
        """Send changes under *prefix* to *answer*: those after *revision*, or first all entries."""
        self._watches.append((client, prefix, answer))
        updates = [
            update
            for update in initial_updates(self.changes, revision, lambda: self._entries(prefix))
            if "entries" in update or str(update["key"]).startswith(prefix)
        ]
        return [effect for update in updates for effect in answer({"progress": update}, False)]

    def _entries(self, prefix: str) -> dict[str, object]:
        return {"entries": [[entry.key, entry.kind, entry.value] for entry in self.read(prefix)]}

    def _report(self, pending: list[StoreEntry]) -> list[Effect]:
        """Report the *pending* entries to the clients that watch them."""
        effects: list[Effect] = []
        for entry in pending:
            update = {"key": entry.key, "type": entry.kind, "value": entry.value}
            update["revision"] = self.changes.add(dict(update))
            for _, prefix, answer in self._watches:
                if entry.key.startswith(prefix):
                    effects += answer({"progress": update}, False)
        return effects


def _process_prefix(client: Process) -> str:
    return f"runtime.process.{client.pid}."


def _full_error(what: str) -> Failed:
    text = f"{what}: the owner's quota in the store has been used up"
    return Failed(text, f"Each owner can store up to {store.SHARED_MAX} bytes of keys and values.")
