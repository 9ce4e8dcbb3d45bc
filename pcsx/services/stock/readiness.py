"""Say how to test the configuration of sshd."""

from collections.abc import Sequence
from typing import Final

from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.servers import ServerConfig, ServerTest, option_values
from pcsx.readiness.machine.service_checks import (
    ServiceChecks,
)


def _read_sshd(node: MachineFacts, argv: Sequence[str]) -> ServerConfig:
    return ServerConfig(files=option_values(argv, "-f") or ["/etc/ssh/sshd_config"])


_SSHD: Final = ServerTest(
    ("sshd",),
    test_options=("-t",),
    kept_options=("-f", "-o", "-h"),
    error=r"(.+)",
    noise=r"[Dd]eprecated",
    read=_read_sshd,
)
CHECKS: Final = ServiceChecks(servers=(_SSHD,))
