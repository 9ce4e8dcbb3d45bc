"""Check whether a node could take a backup."""

from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.catalog.backup import AGENT
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.service_checks import ServiceChecks, check_settings
from pcsx.services.backup.rules import parse_restic_version
from pcsx.services.job.readiness import unmet_by_job

_OLDEST_RESTIC: Final = (0, 14)


def unmet_by_backup(params: Mapping[str, str], node: MachineFacts) -> Iterator[Unmet]:
    yield from needs.program(node, "restic", needs.install(node, "restic"))

    version = parse_restic_version(node.query("restic-version", "version").out)
    if version and version < _OLDEST_RESTIC:
        yield Unmet(f"restic {version[0]}.{version[1]} is installed, but backups need 0.14")

    yield from unmet_by_job({**params, "command": "true"}, node)


CHECKS: Final = ServiceChecks(needs={AGENT.name: check_settings(unmet_by_backup)})
