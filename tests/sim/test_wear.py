"""A daemon keeps nothing for ever. `wear.py` runs long enough for the limits to be reached."""

from tests.sim.wear import Workload, find_growing

LIMITED = {
    "ChangeHistory._records",  # CHANGES_MAX
    "Decisions.kept",
    "DirectRequests._served",  # CACHED_MAX
    "Entries._entries",  # until the next snapshot
    "EventHistory._keys",  # KEYS_MAX
    "EventHistory._keys_by_quota",
    "EventHistory._keys_by_subject",
    "EventHistory.down",  # DOWN_MAX
    "EventHistory.events",  # QUOTA_BYTES
    "Executor._answers",  # ANSWERS_MAX
    "HistoryWriter._flaps",  # for ten minutes
    "OperationLog._times",  # TIMES_MAX
    "RemovalLog.entries",  # ENTRIES_MAX
    "RemovalLog.gone",
    "Replica._sessions",  # SESSIONS_MAX
}


def test_only_structures_with_a_limit_grow():
    workload = Workload()
    first, second, third = (workload.run(3) for _ in range(3))
    growing = find_growing(first, second, 0.9, 3) & find_growing(second, third, 0.9, 3)
    assert "ChangeHistory._records" in growing
    assert growing - LIMITED == set()
