"""Queues requests while a child process evaluates the XPath in their user's ACL roles.

The requests of one subject (a user, possibly on a remote node) are served in the order of their
arrival. Each is checked against the state at some moment between its arrival and its execution.
"""

from collections.abc import Callable
from functools import partial
from typing import Final

from pcsx.cib.security.subject import Subject
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect, Search
from pcsx.daemon.events import Searched
from pcsx.daemon.owners import Owners
from pcsx.daemon.rights import Right
from pcsx.errors import ErrorJson, Failed, PcsxError, from_json
from pcsx.values import Now

WAITING_MAX: Final = 4096
"""Limit of one subject's requests that wait for the next check."""


@dataclass(frozen=True, slots=True)
class UncheckedRequest:
    """A request of *client*, named *do*, that needs *right*. Either *serve* or *fail* is called."""

    client: int
    right: Right
    do: str
    serve: Callable[[Now], list[Effect]]
    fail: Callable[[PcsxError], list[Effect]]


class RightsQueue:
    """The queued requests. *require* raises if a subject lacks a right; a child process runs it."""

    def __init__(self, owners: Owners, require: Callable[[Right, str, Subject], None]) -> None:
        self._owners = owners
        self._require = require
        self._being_checked: dict[Subject, list[UncheckedRequest]] = {}
        """The requests whose rights a child is checking now."""
        self._queued: dict[Subject, list[UncheckedRequest]] = {}

    @property
    def is_empty(self) -> bool:
        """Return whether no request waits."""
        return not self._being_checked

    def has(self, subject: Subject) -> bool:
        """Return whether requests of *subject* wait."""
        return subject in self._being_checked

    def add(self, subject: Subject, request: UncheckedRequest) -> list[Effect]:
        """Serve or fail *request* after the earlier ones of *subject*."""
        queued = self._queued.setdefault(subject, [])
        if len(queued) >= WAITING_MAX:
            text = f"this node is busy: {subject.name} already has {WAITING_MAX} requests waiting"
            return request.fail(Failed(text, "Try again in a moment."))
        queued.append(request)
        return self._check_next(subject)

    def client_gone(self, client: int) -> None:
        """Drop the requests of *client*, so that it gets no lock or membership after it is gone."""
        for requests in (*self._being_checked.values(), *self._queued.values()):
            requests[:] = [request for request in requests if request.client != client]

    def _check_next(self, subject: Subject) -> list[Effect]:
        if self.has(subject) or not (requests := self._queued.pop(subject, None)):
            return []
        self._being_checked[subject] = requests
        wanted = {(request.right, request.do) for request in requests}
        job = self._owners.number(partial(self._on_checked, subject))
        return [Search(job, subject.name, partial(self._refusals, subject, wanted))]

    def _refusals(
        self, subject: Subject, wanted: set[tuple[Right, str]]
    ) -> dict[tuple[str, str], ErrorJson]:
        refusals = {}
        for right, do in wanted:
            try:
                self._require(right, do, subject)
            except PcsxError as error:
                refusals[right.what, do] = error.to_json()
        return refusals

    def _on_checked(self, subject: Subject, event: Searched, now: Now) -> list[Effect]:
        effects: list[Effect] = []
        for request in self._being_checked.pop(subject):
            if isinstance(event.result, PcsxError):
                effects += request.fail(event.result)
            elif refusal := event.result.get((request.right.what, request.do)):
                effects += request.fail(from_json(refusal))
            else:
                effects += request.serve(now)
        return effects + self._check_next(subject)
