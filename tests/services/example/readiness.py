"""Check that a node could start the example service."""

from collections.abc import Iterator
from typing import Final

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.service_checks import Params, ServiceChecks
from pcsx.readiness.start_checks import StartCheck


def _check_config(_check: StartCheck, _params: Params, node: MachineFacts) -> Iterator[Unmet]:
    yield from needs.path(node, "/etc/example.conf", "file")


CHECKS: Final = ServiceChecks(needs={"systemd:example": _check_config})
