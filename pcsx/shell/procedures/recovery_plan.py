"""Plan the recovery of a service that cannot run anywhere after a failed drill or update move.

An agent that exits with "not configured" bans its resource from every node, even if only one node
has a broken configuration file. `on-fail=stop` and `on-fail=block` have the same effect. The repair
clears that failure, and bans the resource only from the nodes where it failed.
"""

from collections.abc import Collection, Mapping, Sequence
from datetime import datetime
from typing import NamedTuple

from pcsx.cib.document import Cib
from pcsx.cib.edit.procedures import without_drill_scores
from pcsx.common.status_model import StatusFailure
from pcsx.pe.model import Clone, Primitive, Role
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import decide
from pcsx.shell.procedures.drill_plan import Scores


class Repair(NamedTuple):
    """Clean up *resource* on the nodes *failed_on*, while *scores* pin its top-level *service*."""

    service: str
    resource: str
    failed_on: tuple[str, ...]
    banned: tuple[str, ...]
    """The nodes on which the resource must not be started again."""
    scores: Scores


def next_repair(
    cib: Cib,
    wall: datetime,
    failures: Sequence[StatusFailure],
    homes: Mapping[str, str],
    retried: Collection[str],
) -> Repair | None:
    """Return the repair for a resource that *failures* keep from running anywhere, or None.

    *homes* maps each service to its node before the move. A service that failed on that node gets a
    second attempt there, unless it is in *retried*.
    """
    if not failures:
        return None

    work = working_set(without_drill_scores(cib), wall)
    decide(work)
    for id in dict.fromkeys(failure["resource"] for failure in failures):
        resource_failures = [failure for failure in failures if failure["resource"] == id]
        instances = [rsc for rsc in work.by_base_id.get(id, ()) if isinstance(rsc, Primitive)]

        # After a failed stop the resource may still be active, so starting it elsewhere could run
        # it twice. Fencing or an administrator must resolve that.
        has_failed_stop = any(failure["task"] == "stop" for failure in resource_failures)
        if not instances or has_failed_stop or any(map(_will_run, instances)):
            continue
        if instances[0] in work.failed_migrations:
            continue  # it may be running, and a cleanup would stop the probes that search for it

        top = instances[0].topmost
        home = homes.get(top.id, "")
        failed_on = tuple(dict.fromkeys(failure["node"] for failure in resource_failures))
        banned = tuple(node for node in failed_on if node != home or top.id in retried)
        scores = dict.fromkeys(banned, "-INFINITY")
        if home and home not in banned and not isinstance(top, Clone):
            scores[home] = "INFINITY"
        return Repair(top.id, id, failed_on, banned, Scores("Started", scores))
    return None


def _will_run(rsc: Primitive) -> bool:
    return not rsc.blocked and rsc.assigned is not None and rsc.next_role > Role.STOPPED
