"""Decide whether a service counts as tested on this node: it ran here and has not changed since.

The daemon records each start as a `ServiceRun`. The first round of readiness checks after it saves
the service's definition and the state of its files as a `Trial`. Later rounds compare against that.
"""

from collections.abc import Callable, Mapping, Sequence

from pcsx.common.checksums import checksum_of
from pcsx.common.readiness_model import FileTraits
from pcsx.readiness.round_model import Activity, Trial
from pcsx.readiness.start_checks import StartCheck

type Stamp = Callable[[Sequence[str]], str]
"""Returns a fingerprint that changes whenever one of the given files does."""


def update_trial(
    check: StartCheck,
    activity: Activity,
    previous: Trial | None,
    files: Sequence[str],
    stamp: Stamp,
    traits: Mapping[str, FileTraits],
) -> Trial | None:
    """Return the trial for the last run of the resource of *check*, or None if it has not run.

    *previous* is the result of the last round, and *files* are those that the checks have read.
    *traits* are those of the files that the resource uses.
    """
    run = activity.runs.get(check.resource)
    if run is None:
        return None

    inputs = (check.agent, check.params, check.health_checks, check.addresses, check.mounts)
    definition = checksum_of([repr(inputs).encode()])
    if previous is None or previous.call != run.call:
        # The parameters may have changed between the start and these checks.
        is_current = dict(run.params) == dict(check.params)
        return Trial(
            call=run.call,
            definition=definition,
            files=tuple(files),
            stamp=stamp(files),
            is_current=is_current,
            traits=traits,
        )

    is_current = previous.definition == definition and previous.stamp == stamp(previous.files)
    # Otherwise an old test would hide a document root that has been made unreadable since.
    is_current &= all(previous.traits.get(path, now) == now for path, now in traits.items())
    return previous._replace(is_current=previous.is_current and is_current)


def tested_at(check: StartCheck, activity: Activity, trial: Trial | None) -> int:
    """Return the time by which the resource had started here, was healthy and reached, or 0."""
    run = activity.runs.get(check.resource)
    if run is None or trial is None or not trial.is_current:
        return 0
    times_s = [run.started_s, *(activity.passed_s.get(name, 0) for name, _ in check.health_checks)]
    # All other evidence is local, and would also hold behind a firewall that blocks every client.
    times_s += (activity.reached_s.get(id, 0) for id in check.virtual_ips)
    if check.is_promotable:  # a standby must be able to take over as the primary
        times_s.append(run.promoted_s)
    return max(times_s) if min(times_s) >= run.started_s else 0
