"""Access to the cluster for drills and rolling updates, which run for a long time.

Every request is retried, so an election or a restart of the daemon only delays the command.
"""

import json
import time
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Final

from pcsx.cib.document import Cib
from pcsx.errors import Failed, Finding
from pcsx.protocol import GetStatus
from pcsx.readiness.decoding import decode_facts
from pcsx.shell.change.temporary import POLL_INTERVAL_S, commit_step, retry
from pcsx.shell.core.run import Run
from pcsx.shell.procedures.blockers import Blocker, ProcedureStatus, expendable_resources
from pcsx.shell.procedures.drill_plan import Places, places_of
from pcsx.status.build import status_object

SHORT_WAIT_S: Final = 5.0
"""How long to wait for the lock, and for other things that should happen almost immediately."""


class ProcedureSession:
    """Reads and changes the running cluster on behalf of the command *run*."""

    def __init__(self, run: Run, *, is_procedure: bool = True) -> None:
        """The unconfirmed changes of a drill or rolling update (*is_procedure*) are temporary."""
        run.live_only("it waits for the cluster")
        if is_procedure and run.confirm_s is not None:
            raise Failed("--confirmed does not apply, because this command reverts its own changes")
        self.run = run
        self.me = run.source.call(GetStatus())["cluster"]["me"]
        if is_procedure and not run.flag("dry-run"):
            run.source.hold_changes()

    def status(self, *, retests_reach: bool = False) -> ProcedureStatus:
        """Return the cluster status as this node currently sees it.

        A command that *retests_reach* ignores where a virtual IP was unreachable before.
        """
        live = retry(lambda: self.run.source.call(GetStatus()))
        if retests_reach and (facts := decode_facts(live.get("reserve_facts"))):
            for reach in facts["reachability"].values():
                reach["failed_on"] = []
            live["reserve_facts"] = json.loads(json.dumps(facts))

        value, work = status_object(Cib.from_bytes(live["cib"].encode()), live, datetime.now(UTC))
        return {**value, "expendable": expendable_resources(work)}

    def cib(self) -> Cib:
        """Return the newest configuration, with the state of resources."""
        return retry(self.run.source.newest)

    def places(self) -> Places:
        """Return where each movable service is running now."""
        return places_of(self.cib(), datetime.now(UTC))

    def commit(self, edit: Callable[[Cib], Cib]) -> None:
        """Commit *edit*, which may be called repeatedly."""
        commit_step(self.run, edit)

    def settle(self, limit_s: float) -> None:
        """Wait at most *limit_s* until the affected services have no actions left to run."""
        retry(lambda: self.run.settle(limit_s))

    def report(self, text: str) -> None:
        """Print a progress message, unless `--json` was given."""
        if not self.run.as_json:
            self.run.note(text)

    def warn_unchecked(self, what: str, why: str) -> None:
        """Warn once that *what* could not be verified."""
        finding = Finding.warning("not-checked", "", f"{what} could not be verified ({why})")
        if finding not in self.run.findings:
            self.run.judge([finding])


def require(find: Callable[[], Blocker | None], limit_s: float = 0) -> None:
    """Poll *find* until it returns None. After *limit_s*, raise `Failed` with its blocker."""
    until_s = time.monotonic() + limit_s
    while (blocker := find()) is not None:
        if time.monotonic() >= until_s:
            raise Failed(*blocker)
        time.sleep(POLL_INTERVAL_S)


def timestamp() -> str:
    """Return the present time in ISO 8601."""
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
