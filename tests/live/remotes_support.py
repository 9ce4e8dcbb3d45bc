"""Helpers that `test_remotes.py` shares with other tests."""

from tests.live.lab import Machine


def pids(machine: Machine) -> set[int]:
    """Return the processes of the web servers on *machine*."""
    lines = machine.processes().items()
    return {pid for pid, line in lines if "http.py" in line and "monitor" not in line}
