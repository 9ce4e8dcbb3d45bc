"""Helpers that `test_ownership.py` shares with other tests."""

from pcsx.daemon.state.records import OpRecord

STOP = OpRecord(
    "db",
    ("ocf", "pcsx", "dummy"),
    "db_stop_0",
    "stop",
    interval_ms=0,
    call=1,
    rc=0,
    status=0,
    reason="",
    term=3,
    transition=10,
    action=1,
    target_rc=0,
    changed_s=0,
    exec_ms=0,
    queue_ms=0,
    digest="",
)
