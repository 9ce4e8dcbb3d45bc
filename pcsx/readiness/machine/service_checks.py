"""The types with which a service's `readiness.py` says what it needs from a node."""

from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.servers import ServerTest
from pcsx.readiness.start_checks import StartCheck

Params = Mapping[str, str]
AgentCheck = Callable[[StartCheck, Params, MachineFacts], Iterator[Unmet]]
"""Yields what a node lacks to start a resource with these parameters. It must only read."""


class StartCommand(NamedTuple):
    """The command *argv* that starts a resource's server, with its *wrapper* and environment."""

    argv: tuple[str, ...]
    wrapper: tuple[str, ...] = ()
    env: tuple[tuple[str, str], ...] = ()
    is_fatal: bool = False
    """Whether a bad configuration fails as "not configured", so that no other node is tried."""
    is_prepared: bool = False
    """Whether the real start may have files or privileges that the configuration test lacks.

    If so, a failed test leaves the resource unverified, and is not a fault.
    """


class ServiceInputs(NamedTuple):
    """What a resource uses on a node, beyond what its parameters and its unit show."""

    files: tuple[str, ...] = ()
    """Its configuration files and directories, which must be the same on all nodes."""
    versions: Mapping[str, str] = {}
    """A digest of anything else that must be the same, by a name such as `image:nginx`."""
    listeners: tuple[tuple[str, int], ...] = ()
    """The addresses and TCP ports that must be free."""
    data_paths: tuple[str, ...] = ()
    """The directories and files that it is writing to."""
    run_unit: str = ""
    """For a job, the unit of its runs. It then writes only to some of its `data_paths`."""


class ServiceChecks(NamedTuple):
    """The readiness checks of a service. Its `readiness.py` defines one as `CHECKS`.

    Agents have their full names. `systemd:NAME` also stands for the instances of a template with
    that name, and for `service:NAME` and `lsb:NAME`.
    """

    needs: Mapping[str, AgentCheck] = {}
    """What each agent or unit requires beyond its own validation."""
    portable: tuple[str, ...] = ()
    """Those of `needs` that also hold under Pacemaker, and use none of the service's `queries`."""
    start_commands: Mapping[str, Callable[[Params, MachineFacts], StartCommand | None]] = {}
    """How each agent or init script starts its server. A unit has that in its own file."""
    servers: tuple[ServerTest, ...] = ()
    """The programs that can test their own configuration."""
    optional_ports: Mapping[str, Callable[[Params, MachineFacts], tuple[int, ...]]] = {}
    """The ports for clients that only the server's configuration names."""
    unreliable_validation: tuple[str, ...] = ()
    """The agents whose `validate-all` rejects valid settings, so only "not installed" counts."""
    every_unit: Callable[[StartCheck, str, MachineFacts], Iterator[Unmet]] | None = None
    """A check for any systemd unit, whose name it gets."""
    every_round: Callable[[StartCheck, MachineFacts], Iterator[Unmet]] | None = None
    """A check for any resource, whose result can change while no file does, and is not cached."""
    inputs: Callable[[StartCheck, MachineFacts], ServiceInputs | None] | None = None
    """Returns the inputs of a resource that it knows, and None for any other."""


def check_settings(find: Callable[[Params, MachineFacts], Iterator[Unmet]]) -> AgentCheck:
    """Return a check that treats what *find* yields as `needs.as_risks` does."""
    return lambda _check, params, node: needs.as_risks(find(params, node))


def not_started_at_boot(check: StartCheck, node: MachineFacts, *units: str) -> Iterator[Unmet]:
    """Warn if systemd starts one of *units* at boot, although only one node may run it."""
    if not check.is_clone:
        yield from needs.as_risks(needs.not_enabled(node, *units))
