"""Helpers that `test_reached_services.py` shares with other tests."""

from pcsx.readiness.round_model import Examination


class Machine:
    """The checks of one resource on a machine where everything is in order."""

    def __init__(self, listeners, dead_interface: str) -> None:
        self._listeners = listeners
        self._dead_interface = dead_interface

    def examine(self) -> Examination:
        return Examination((), (), "", (), self._listeners, True)

    def find_dead_interface(self) -> str:
        return self._dead_interface

    def check_network(self, *_) -> tuple:
        return ()

    describe_paths = check_network
