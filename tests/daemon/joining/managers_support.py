"""Helpers that `test_managers.py` shares with other tests."""

from typing import Any

from pcsx.agents.types import Exit
from pcsx.daemon.effects import InspectHardware, Spawn
from pcsx.daemon.events import Caller, ChildExited, HardwareInspected, Requested
from pcsx.daemon.node import Brain
from tests.daemon.joining.key_recovery_support import now

ROOT = Caller(0, 0, 1, "root")
RUNS = Exit(code=0, stdout=b"corosync\npacemakerd\n")


def asked(made: Brain, request: Any, found: Exit = RUNS) -> list[Any]:
    """Ask *request*, and let the look at the machine end with *found*."""
    effects = made.step(Requested(1, 1, request.to_json(), ROOT), now(1))
    if isinstance(effects[0], InspectHardware):
        effects = made.step(HardwareInspected(effects[0].ticket, {}), now(1))
    (search_command,) = [each for each in effects if isinstance(each, Spawn)]
    return made.step(ChildExited(search_command.child, found), now(2))
