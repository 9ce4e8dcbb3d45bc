"""Choose the checks for a resource's agent or unit, from each service's `readiness.py`."""

from collections.abc import Callable, Iterator, Mapping
from posixpath import basename
from typing import Final

from pcsx.catalog.model import AgentKey, parse_key
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.servers import ServerTest
from pcsx.readiness.machine.service_checks import ServiceChecks, ServiceInputs, StartCommand
from pcsx.readiness.start_checks import StartCheck
from pcsx.services.discovery import import_from_services

_SERVICES: Final[list[ServiceChecks]] = [
    module.CHECKS for module in import_from_services("readiness")
]


def _normalize(agent: AgentKey) -> AgentKey:
    """Return one key for all the ways to name a system service."""
    standard, _, type_ = agent
    if standard in ("systemd", "service", "lsb"):
        return "systemd", "", type_.removesuffix(".service")
    return agent


def _merge[EntryT](
    table_of: Callable[[ServiceChecks], Mapping[str, EntryT]],
) -> dict[AgentKey, EntryT]:
    return {
        _normalize(parse_key(name)): entry
        for service in _SERVICES
        for name, entry in table_of(service).items()
    }


_NEEDS: Final = _merge(lambda service: service.needs)
_PORTABLE: Final = _merge(lambda service: dict.fromkeys(service.portable, True))
_START_COMMANDS: Final = _merge(lambda service: service.start_commands)
_OPTIONAL_PORTS: Final = _merge(lambda service: service.optional_ports)
_UNRELIABLE: Final = _merge(lambda service: dict.fromkeys(service.unreliable_validation, True))


def _look_up[EntryT](table: Mapping[AgentKey, EntryT], check: StartCheck) -> EntryT | None:
    """Return the entry for the agent of *check*, or for the template of its unit."""
    standard, provider, type_ = key = _normalize(check.agent)
    if key not in table and standard == "systemd":
        key = standard, provider, type_.partition("@")[0]
    return table.get(key)


def unmet_by(check: StartCheck, node: MachineFacts) -> Iterator[Unmet]:
    """Yield what *node* lacks to start the resource of *check*."""
    if agent_check := _look_up(_NEEDS, check):
        yield from agent_check(check, dict(check.params), node)


def unmet_by_unit(check: StartCheck, unit: str, node: MachineFacts) -> Iterator[Unmet]:
    """Yield the same for a resource that systemd runs as *unit*."""
    yield from unmet_by(check, node)
    for service in _SERVICES:
        if service.every_unit is not None:
            yield from service.every_unit(check, unit, node)


def unmet_now(check: StartCheck, node: MachineFacts) -> Iterator[Unmet]:
    """Yield what the checks find whose results must not be cached."""
    for service in _SERVICES:
        if service.every_round is not None:
            yield from service.every_round(check, node)


def find_inputs(check: StartCheck, node: MachineFacts) -> ServiceInputs:
    """Return what the resource of *check* uses, as far as a service knows that."""
    if "machine" not in check.skipped:
        for service in _SERVICES:
            if service.inputs is not None and (inputs := service.inputs(check, node)):
                return inputs
    return ServiceInputs()


def is_portable(check: StartCheck) -> bool:
    """Return whether `unmet_by` holds for this resource under any cluster manager."""
    return bool(_look_up(_PORTABLE, check))


def has_unreliable_validation(check: StartCheck) -> bool:
    """Return whether the agent's `validate-all` fails for valid settings."""
    return bool(_look_up(_UNRELIABLE, check))


def start_command(check: StartCheck, node: MachineFacts) -> StartCommand | None:
    """Return how the agent of *check* starts its server; None if that is not known."""
    build = _look_up(_START_COMMANDS, check)
    return build(dict(check.params), node) if build else None


def find_optional_ports(check: StartCheck, node: MachineFacts) -> tuple[int, ...]:
    """Return the ports for clients that only the server's configuration names."""
    find = _look_up(_OPTIONAL_PORTS, check)
    if find is None or "machine" in check.skipped:
        return ()
    return find(dict(check.params), node)


def server_of(program: str) -> ServerTest | None:
    """Return the test of the server *program*, or None."""
    servers = (server for service in _SERVICES for server in service.servers)
    return next((server for server in servers if basename(program) in server.programs), None)
