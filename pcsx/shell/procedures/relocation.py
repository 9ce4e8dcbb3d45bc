"""Move services with temporary location constraints, for drills, updates and rollbacks.

The constraints are committed as a temporary change, so the cluster removes them even if this
process is killed. The module also restores the services after a failed move.
"""

import time
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from typing import Final

from pcsx.cib.edit.procedures import with_drill_scores, without_drill_scores
from pcsx.errors import Failed, NotAuthorised, TimedOut
from pcsx.protocol import Cleanup, Tool
from pcsx.shell.change.temporary import RETRY_TIMEOUT_S, commit_step, retry, revert
from pcsx.shell.output.running import primitive_ids
from pcsx.shell.procedures import blockers
from pcsx.shell.procedures.drill_plan import Scores, places_of, scores_for
from pcsx.shell.procedures.health import ServiceWatch
from pcsx.shell.procedures.recovery_plan import Repair, next_repair
from pcsx.shell.procedures.session import SHORT_WAIT_S, ProcedureSession, require

MOVE_TIMEOUT_S: Final = 300.0
"""The default time limit for one move, and for a fenced node to rejoin. `--wait` overrides it."""


class Relocator:
    """Manages one set of temporary constraints at a time. *limit_s* is the time limit of a move."""

    def __init__(self, session: ProcedureSession, limit_s: float = MOVE_TIMEOUT_S) -> None:
        self._session = session
        self._limit_s = limit_s
        self._change = ""
        """The number of the unconfirmed change that added the current constraints, or ""."""

    def find_scores(self, id: str, node: str, wait_s: float | None = None) -> Scores:
        """Return the scores that move *id* to *node*; wait if a replica must catch up first."""
        until_s = time.monotonic() + (wait_s or self._limit_s)
        while True:
            cib = self._session.cib()
            scores = scores_for(cib, datetime.now(UTC), id, node)
            if not isinstance(scores, str):
                return scores
            is_clone = bool(cib.tree.xpath("//clone[@id=$id] | //master[@id=$id]", id=id))
            is_online = blockers.is_online(self._session.status(), node)
            if time.monotonic() >= until_s or not (is_clone and is_online):
                raise Failed(scores, f"pcsx why {id} --on {node}")
            time.sleep(1)

    def set_scores(self, id: str, scores: Scores) -> None:
        """Replace the temporary constraints with *scores* for the service *id*."""
        # Use two changes, because undoing a replacement would restore the previous constraints.
        self.remove_scores()
        self._change = "unknown"  # even an interrupted commit may have taken effect
        edit = partial(with_drill_scores, id=id, role=scores.role, scores=scores.by_node)
        self._change = commit_step(self._session.run, edit, self._limit_s + RETRY_TIMEOUT_S)

    def require_arrival(self, id: str, node: str) -> None:
        """Raise `Failed` unless the service *id* is on *node*, or is about to be promoted there."""
        blocker = blockers.Blocker(f"{id} did not move to {node}", f"pcsx why {id}")
        places = self._session.places
        require(lambda: None if places().get(id) == (node,) else blocker, SHORT_WAIT_S)

    def remove_scores(self) -> None:
        """Remove the temporary constraints, if this process has added any."""
        if self._change:
            revert(self._session.run, without_drill_scores, self._change)
        self._change = ""

    def restore(self, watch: ServiceWatch, catch_up_s: float | None = None) -> dict[str, str]:
        """Move the watched services that do not work back to their former nodes; return those.

        One that works on its new node stays there, because another move would interrupt it again.
        *catch_up_s* limits the wait for a former primary that cannot be promoted yet.
        """
        session = self._session
        places = places_of(watch.cib_before, datetime.now(UTC))
        homes = {
            id: places[id][0]
            for id in sorted(watch.scope.resources)
            if len(places.get(id, ())) == 1
        }

        try:
            with suppress(Failed, TimedOut):  # a service that keeps failing must still move back
                session.settle(self._limit_s)
            failures = watch.new_failures()
            self.restart_stranded(watch, homes)

            for id, home in homes.items():
                members = primitive_ids(watch.cib_before, id)
                nodes = session.places().get(id)
                failed_on = {entry["node"] for entry in failures if entry["resource"] in members}
                if nodes in (None, (home,)) or home in failed_on:
                    continue
                if failed_on or not nodes or not watch.is_serving([id, *members]):
                    session.report(f"Moving {id} back to {home} ...")
                    with suppress(Failed):
                        self.set_scores(id, self.find_scores(id, home, catch_up_s))
                        session.settle(self._limit_s)
        finally:
            self.remove_scores()
        return homes

    def restart_stranded(self, watch: ServiceWatch, homes: Mapping[str, str]) -> None:
        """Restart services that new failures keep off all nodes, preferably on their *homes*."""
        retried: set[str] = set()
        for _ in range(len(self._session.status()["nodes"]) + len(homes) + 1):
            failures = watch.new_failures()
            repair = next_repair(self._session.cib(), datetime.now(UTC), failures, homes, retried)
            if repair is None:
                return
            self._repair(repair)
            if homes.get(repair.service) in repair.failed_on:
                retried.add(repair.service)

    def _repair(self, repair: Repair) -> None:
        call = self._session.run.source.call
        id = repair.resource
        self._session.report(
            f"Clearing the failure that prevents {id} from running on any node ..."
        )

        # Without the constraints, the cleanup could start the service on the broken node again.
        with suppress(NotAuthorised):
            self.set_scores(repair.service, repair.scores)
        for node in repair.failed_on:
            retry(partial(call, Cleanup(id, node, strict=True)))
        self._session.settle(self._limit_s)

        # Ban the broken nodes until the next cleanup, as an ordinary failed start would.
        for node in repair.banned:
            for name, value in (("last-failure", int(time.time())), ("fail-count", "INFINITY")):
                words = (f"--name={name}-{id}#start_0", f"--node={node}", f"--update={value}")
                with suppress(NotAuthorised):  # the service is running again in any case
                    call(Tool("attrd_updater", words))
        self._session.settle(self._limit_s)
        self.remove_scores()
