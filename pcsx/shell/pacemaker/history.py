"""`history` for Pacemaker: the events between its scheduler inputs, and the actions of each."""

import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from typing import Final

from pcsx.cib.pacemaker.of_pacemaker import NO_STATUS, has_status, private_parameters
from pcsx.common.history_model import EventKind
from pcsx.pe.output.transition_lines import lines_of
from pcsx.shell.core.run import Run
from pcsx.shell.history.timeline import (
    StateSnapshot,
    TimelineEntry,
    action_entry,
    deduplicate_actions,
    names_in,
    sort_key,
)
from pcsx.shell.output.running import primitive_ids
from pcsx.shell.pacemaker.cluster import PacemakerCluster
from pcsx.shell.pacemaker.decisions import (
    NODES_AND_FAILURES,
    RecordedState,
    RecordedStates,
    history_patterns,
)
from pcsx.shell.pacemaker.local import fence_history
from pcsx.shell.preview.change import difference

STATES_MAX: Final = 50
"""Without `--since`, only this many inputs are replayed."""
_CHANGES_MAX: Final = 3
_EPOCH: Final = rb"""\sepoch=["']\d+"""
_VERSION: Final = (_EPOCH, rb"""num_updates=["']\d+""")


def pacemaker_timeline(
    run: Run, cluster: PacemakerCluster, since: datetime | None, about: str
) -> list[TimelineEntry]:
    """Return the events since *since*, oldest first. Those not *about* that name may be missing."""
    if not has_status(cluster.cib):
        run.warn(NO_STATUS)
        return []
    states = RecordedStates(run, cluster)
    ids = primitive_ids(cluster.cib, about)
    is_resource = about in states.present.work.by_id or about in states.present.work.by_base_id
    patterns = (_EPOCH, *history_patterns(ids)) if is_resource else (*_VERSION, *NODES_AND_FAILURES)
    entries: list[TimelineEntry] = []
    unexplained: list[TimelineEntry] = []
    decisions = []
    newer = states.present
    for count, state in enumerate(states.search(None, patterns)):
        entries += events_between(state, newer)
        unexplained += _unexplained_starts(state, newer)
        decisions.append(actions_of(state))
        newer = state
        if since is not None and state.wall < since:
            break
        if since is None and count == STATES_MAX:
            run.note("Use --since to show older events.")
            break
    else:  # the oldest state was reached, which has nothing to be compared with
        entries += events_between(None, newer)
        unexplained += _unexplained_starts(None, newer)
    entries += (*deduplicate_actions(decisions), *unexplained)
    if cluster.evidence.node:
        for at, node, text, *_ in fence_history() or ():
            entries.append(TimelineEntry(at, EventKind.FENCING, text, about=frozenset([node])))

    def is_selected(entry: TimelineEntry) -> bool:
        is_about = not about or not entry.about.isdisjoint({about, *ids})
        return is_about and (since is None or entry.at >= since)

    if any(map(is_selected, unexplained)) or cluster.evidence.node not in ("", states.present.dc):
        run.note(states.describe_other_nodes())
    selected = dict.fromkeys(filter(is_selected, entries))
    names = {about} if about else set()
    return sorted((replace(entry, about=entry.about | names) for entry in selected), key=sort_key)


def actions_of(state: RecordedState) -> list[TimelineEntry]:
    """Return what the scheduler decides in *state*."""
    active = {node.name: {rsc.id for rsc in node.running} for node in state.work.nodes}
    remark = "planned" if state.number is None else state.origin.rpartition("/")[2]
    # A clone's instances are numbered anew in each input.
    texts = (re.sub(r":\d+\b", "", line.text) for line in lines_of(state.plan.transition, active))
    return [
        replace(action_entry(state.wall, state.number or 0, text), who=state.dc, remark=remark)
        for text in texts
    ]


def events_between(older: RecordedState | None, newer: RecordedState) -> Iterator[TimelineEntry]:
    """Yield the changes, failures and node events that led from *older*, if known, to *newer*."""
    snapshot = StateSnapshot.of(newer.work, newer.wall)
    if older is None:
        yield from snapshot.failures.values()
        return
    if older.cib.version.epoch != newer.cib.version.epoch:
        yield from _change_entries(older, newer)
    if older.work.quorate != newer.work.quorate:
        text = "the cluster has quorum" if newer.work.quorate else "quorum was lost"
        yield TimelineEntry(newer.wall, EventKind.CLUSTER, text)
    yield from snapshot.since(StateSnapshot.of(older.work, older.wall))


def _change_entries(older: RecordedState, newer: RecordedState) -> Iterator[TimelineEntry]:
    private = private_parameters(older.cib) | private_parameters(newer.cib)
    changed = difference(older.cib, newer.cib, private)
    if not (changed.before or changed.after):
        return
    lines = [" ".join(line.rstrip("\\").split()) for line in changed.lines]
    # The unchanged first lines of the definitions that were edited.
    subjects = [line for line in changed.lines if line[:2] == "  " and not line[2:3].isspace()]
    edits = [line for line in lines if line[:1] in "+-~"]

    # A line that only gains or loses its continuation mark appears twice, with + and with -.
    opposite_sign = {"+": "-", "-": "+"}
    unpaired = [edit for edit in edits if opposite_sign.get(edit[0], "") + edit[1:] not in edits]
    edits = unpaired or edits
    text = "; ".join(edits[:_CHANGES_MAX])
    if len(edits) > _CHANGES_MAX:
        text += f"; {len(edits) - _CHANGES_MAX} more lines"
    elif subjects:
        text += " in " + ", ".join(" ".join(s.split()[:2]).rstrip(":") for s in subjects[:3])
    root = newer.cib.tree
    at = newer.wall
    if newer.number is None:  # the change may be much older than this copy of the CIB
        with suppress(ValueError):
            written = datetime.strptime(root.get("cib-last-written", ""), "%c").astimezone()
            at = min(max(written, older.wall), newer.wall)
    who = "@".join(filter(None, (root.get("update-user"), root.get("update-origin"))))
    version = newer.cib.version
    yield TimelineEntry(
        at,
        EventKind.CHANGE,
        text,
        f"{version.admin_epoch}.{version.epoch}",
        who,
        names_in(" ".join(lines)),
        root.get("update-client", ""),
    )


def _unexplained_starts(
    older: RecordedState | None, newer: RecordedState
) -> Iterator[TimelineEntry]:
    """Yield the starts that *newer* records, but that were not decided in *older*."""
    for (task, id, node), time_s in newer.starts.items():
        if older and (time_s <= older.wall.timestamp() or older.plans(task, id)):
            continue
        yield TimelineEntry(
            datetime.fromtimestamp(time_s, UTC),
            EventKind.RESOURCE,
            f"{id} was {'promoted' if task == 'promote' else 'started'} on {node}",
            about=frozenset((id, node)),
            remark="the decision is not stored here",
        )
