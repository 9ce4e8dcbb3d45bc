"""Check whether a node could run the command of an `ocf:pcsx:app` resource."""

from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.agents.command_unit import Application
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.service_checks import (
    ServiceChecks,
    check_settings,
)
from pcsx.readiness.start_checks import StartCheck

UNWATCHED: Final = "{} leaves no process and has no health check, so a failure would go unnoticed"


def unmet_by_resource(params: Mapping[str, str], node: MachineFacts) -> Iterator[Unmet]:
    """Require the program, the user, the directory and the environment file."""
    try:
        application = Application.parse(params)
    except ValueError:
        return  # the agent's validation reports it
    yield from unmet_by_application(application, node)


def unmet_by_application(application: Application, node: MachineFacts) -> Iterator[Unmet]:
    """Require the same for an *application* that has been parsed."""
    yield from needs.process(node, application.argv[:1], application.user, application.directory)
    if path := application.env_file:
        yield from needs.path(node, path, "file")
        if any(line.startswith("export ") for line in node.lines(path)):
            yield Unmet(f"systemd ignores the lines of {path} that begin with export", is_risk=True)
        if node.head(path).startswith(("efbbbf", "fffe", "feff")):
            yield Unmet(f"systemd misreads {path}, which has a byte order mark", is_risk=True)


def is_unwatched(unit: Mapping[str, str]) -> bool:
    """Return whether systemd reports a *unit* as active, whatever becomes of what it has set up."""
    return (unit.get("Type"), unit.get("RemainAfterExit")) == ("oneshot", "yes")


def unmet_by_unit(check: StartCheck, name: str, node: MachineFacts) -> Iterator[Unmet]:
    """Require a process or a health check, without which no failure would cause a failover."""
    if not check.health_checks and is_unwatched(node.unit_properties("unit-start", name)):
        yield Unmet(UNWATCHED.format(name), is_unknown=True)


CHECKS: Final = ServiceChecks(
    needs={"ocf:pcsx:app": check_settings(unmet_by_resource)}, every_unit=unmet_by_unit
)
