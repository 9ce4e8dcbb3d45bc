"""Moves services by temporary locations, and restarts those that a failed move has left down."""

from __future__ import annotations

import time
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from typing import Final

from pcsx.cib.edit.upkeep import with_drill_scores, without_drill_scores
from pcsx.errors import Failed, NotAuthorised
from pcsx.protocol import Cleanup, Confirm, Tool
from pcsx.shell.upkeep import hindrances
from pcsx.shell.upkeep.drill_plan import Scores, scores_for
from pcsx.shell.upkeep.hindrances import Status
from pcsx.shell.upkeep.recovery_plan import Repair, next_repair
from pcsx.shell.upkeep.session import PATIENCE_S, UpkeepSession, patiently

STEP_S: Final = 300.0
"""Longest time of one move, and of a fenced node's return, unless `--wait` gives another."""


class Relocator:
    """Keeps one set of temporary locations at a time. A move may take *limit_s*."""

    def __init__(self, session: UpkeepSession, limit_s: float) -> None:
        self._session, self._limit_s = session, limit_s
        self._change = ""
        """The change that added the present locations, which the cluster would undo."""

    @property
    def has_scores(self) -> bool:
        """Return whether locations of this process may be in the configuration."""
        return bool(self._change)

    def find_scores(self, id: str, node: str) -> Scores:
        """Return the locations that bring *id* to *node*. A replica may have to catch up first."""
        until_s = time.monotonic() + self._limit_s
        while True:
            cib = self._session.cib()
            scores = scores_for(cib, datetime.now(UTC), id, node)
            if not isinstance(scores, str):
                return scores
            is_clone = bool(cib.tree.xpath("//clone[@id=$id] | //master[@id=$id]", id=id))
            is_online = hindrances.node_of(self._session.status(), node).get("online")
            if time.monotonic() >= until_s or not (is_clone and is_online):
                raise Failed(scores, f"pcsx why {id} --on {node}")
            time.sleep(1)

    def set_scores(self, id: str, scores: Scores) -> None:
        """Replace the temporary locations by *scores* for the service *id*."""
        # Two changes, because the undo of a replacement would bring the former locations back.
        self.remove_scores()
        self._change = "unknown"  # an interrupted commit may have arrived
        version = self._session.commit(
            lambda cib: with_drill_scores(cib, id, *scores), undo_s=self._limit_s + PATIENCE_S
        )
        self._change = f"{version.admin_epoch}.{version.epoch}"

    def remove_scores(self) -> None:
        """Remove all temporary locations, also those of a process that was killed."""
        self._session.commit(without_drill_scores)
        if self._change:
            with suppress(Failed, NotAuthorised):  # it was confirmed or undone already
                patiently(lambda: self._session.run.source.call(Confirm(self._change)))
        self._change = ""

    def restart_stranded(self, before: Status, homes: dict[str, str]) -> None:
        """Start the services that failures since *before* keep off all nodes, best at *homes*."""
        retried: set[str] = set()
        for _ in range(len(before["nodes"]) + len(homes) + 1):
            failures = hindrances.new_failures(before, self._session.status())
            repair = next_repair(self._session.cib(), datetime.now(UTC), failures, homes, retried)
            if repair is None:
                return
            self._repair(repair)
            if homes.get(repair.service) in repair.failed_on:
                retried.add(repair.service)

    def _repair(self, repair: Repair) -> None:
        call, id = self._session.run.source.call, repair.resource
        self._session.report(f"Clearing the failure that keeps {id} off all nodes ...")
        # Without the locations, the cleanup could start the service on the broken node again.
        with suppress(NotAuthorised):
            self.set_scores(repair.service, repair.scores)
        for node in repair.failed_on:
            patiently(partial(call, Cleanup(id, node, strict=True)))
        self._session.settle(self._limit_s)
        # The broken nodes stay banned as after an ordinary failed start, until the next cleanup.
        for node in repair.banned:
            for name, value in (("last-failure", int(time.time())), ("fail-count", "INFINITY")):
                words = (f"--name={name}-{id}#start_0", f"--node={node}", f"--update={value}")
                call(Tool("attrd_updater", words))
        self._session.settle(self._limit_s)
        self.remove_scores()
