"""Helpers that `test_running.py` shares with other tests."""

from pcsx.daemon.state.records import OpRecord


def records(*operations: str) -> list[OpRecord]:
    """Return records of `TASK RC` each, in order; a status other than done is a third word."""
    history = []
    for call, line in enumerate(operations, 1):
        task, rc, *status = line.split()
        history.append(
            OpRecord(
                "r",
                ("ocf", "x", "y"),
                f"r_{task}_0",
                task,
                0,
                call,
                int(rc),
                int(status[0]) if status else 0,
                "",
                1,
                1,
                call,
                0,
                0,
                0,
                0,
                "",
            )
        )
    return history
