"""The notifications that follow operations which a change of the view took from their transition.

The next transition does not wait for these operations, because it may have to fence a node. It
would not contain their notifications either, so they are sent from here.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import replace

from pcsx.pe.run import URGENT, Perform, RunBegins, RunEvent, TransitionRun
from pcsx.pe.transition import ActionKind, GraphAction
from pcsx.values import Now

Office = tuple[int, int]
"""The term and the number of a transition."""


class OwedNotifications:
    """The rest of each such transition: operations under way, and the notifications after them."""

    def __init__(self) -> None:
        self._rests: dict[Office, TransitionRun] = {}

    def add(self, office: Office, run: TransitionRun, ordered: Collection[int], now: Now) -> None:
        """Keep the notifications of *run*. Its actions *ordered* were given to nodes."""
        running = [replace(run.actions[id], inputs=()) for id in ordered if id in run.in_flight]
        if not running:
            return
        owed = [
            replace(each, inputs=inputs)
            for each in run.actions.values()
            if each.priority >= URGENT
            and (each.kind is ActionKind.PSEUDO or each.task == "notify")
            and (inputs := tuple(id for id in each.inputs if id not in run.done))
        ]
        if any(each.kind is ActionKind.RSC for each in owed):
            rest = replace(
                run.transition, actions=(*running, *owed), batch_limit=0, migration_limit=-1
            )
            self._rests[office] = TransitionRun(rest)
            self._rests[office].step(RunBegins(), now)  # it begins only what is running already

    def step(self, office: Office, event: RunEvent, now: Now) -> list[GraphAction]:
        """Handle the result *event* of an action; return the notifications to send now."""
        rest = self._rests.get(office)
        run_effects = rest.step(event, now) if rest is not None else []
        return [each.action for each in run_effects if isinstance(each, Perform)]

    def keep(self, runs: Callable[[Office, int], bool]) -> None:
        """Drop each rest that has no action left for which *runs* is true."""
        self._rests = {
            office: rest
            for office, rest in self._rests.items()
            if any(runs(office, action) for action in rest.in_flight)
        }

    def clear(self) -> None:
        """Drop all notifications."""
        self._rests.clear()
