"""The parts of the recipe `app` for containers: `compose=`, and the refusal of other launchers."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from posixpath import normpath
from typing import Final

from pcsx.catalog.compose import COMPOSE_AGENT
from pcsx.cib.document import Cib
from pcsx.cib.edit.read import agent_of, every_parameter
from pcsx.errors import Finding, PcsxError, Refused
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.unmet_findings import findings_of_unmet
from pcsx.services.compose import adoption, launchers
from pcsx.services.compose.config import DOCKER, PARAMETERS, PODMAN, StackSettings
from pcsx.services.compose.config_stack import Stack, StackInspection
from pcsx.services.compose.stack_facts import describe_fault, inspect_stack, list_stacks
from pcsx.shell.crm.lexer import quote
from pcsx.shell.services.compose.parts_data import StackData
from pcsx.shell.services.recipes.part import Gathered, RecipePart
from pcsx.shell.services.recipes.template import ANY_TEXT, Values, invalid_value
from pcsx.text.listing import listed

COMPOSE_VALUES: Final = """\
    compose=: a Compose file and its overrides, instead of command; data=all mirrors its data
    engine=: docker or podman, for compose; by default the one that is installed
    project=: Compose's project name, if not its default
    profiles=: the Compose profiles to enable
    images=: images that replace those in the Compose file, such as web=shop:2.0
    engine_socket=: allow, to accept a stack that can create containers through docker.sock"""

_STACK_VALUES: Final = ("engine", "project", "profiles", "images", "engine_socket")
_OTHER_VALUES: Final = ("command", "unit", "schedule", "user", "directory", "stop_timeout")
_START_S: Final = 300
_STOP_MARGIN_S: Final = 90
"""The time that a stop has beyond the containers' grace periods."""
_ADOPTION: Final = timedelta(minutes=30)

Inspections = Mapping[str, StackInspection]


class ComposeStack(RecipePart):
    """The value `compose`. It provides the agent and the timeouts for the part of the server."""

    # Without this, the virtual IP might start elsewhere, and take an existing stack from its data.
    text = (
        "?first_node location ${id}-adoption $id "
        "rule 1: #uname eq $first_node and date lt $first_until"
    )
    patterns = dict.fromkeys(("compose", "images"), ANY_TEXT)

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        _check_values(values)
        if not values["compose"]:
            return {}, []

        existing = _read_existing(cib, values["id"])
        params = _choose_parameters(values, existing, nodes)
        inspections = _inspect_all(nodes, params)
        stack = _choose_stack(inspections)
        if stack is None:
            # A file or a preview may be for other machines, and a live recipe reports their faults.
            if not params["project"] or "all" in values["data"].split(","):
                raise Refused([*_explain_unreadable(values, nodes, inspections)])
            stack = Stack(params["project"], (), ())

        params["project"] = stack.project
        _require_own_project(cib, values["id"], params)
        data = StackData(values, existing, stack, nodes, inspections)
        params |= data.params

        findings = [*data.findings, *_check_port(values, stack), *_check_changes(existing, params)]
        if not existing:
            findings += _check_running_once(values, params, inspections)
        if not existing or params.get("volume_dir", "") != existing.get("volume_dir", ""):
            findings += adoption.check_adoption(
                StackSettings.parse(params),
                nodes,
                inspections,
                is_managed=bool(existing),
                other_projects=_list_projects(cib).values(),
            )
            if not values["engine_socket"]:
                findings += adoption.check_engine_socket(stack, refuses=not existing)

        pairs = " ".join(f"{name}={quote(value)}" for name, value in params.items() if value)
        variables = {
            "agent": f"{':'.join(COMPOSE_AGENT)} params {pairs}",
            "start_s": str(_START_S + data.copy_s),
            "stop_s": str(stack.stop_s + _STOP_MARGIN_S),
            "is_data_listed": "true",
            "first_node": data.first_node,
            "first_until": f"{datetime.now(UTC) + _ADOPTION:%Y-%m-%dT%H:%M:%SZ}",
        }
        return variables | data.variables, findings

    def owned_settings(self, values: Values) -> Mapping[str, Sequence[str]]:
        return {f"{values['id']}-server": PARAMETERS}


class LauncherCheck(RecipePart):
    """Refuses a `command` or a `unit` that starts a container which could run twice."""

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        name = "unit" if values["unit"] else "command"
        if not values[name]:
            return {}, []

        # An existing service gets the status's warning, and its playbook keeps working.
        server = f"{values['id']}-server"
        if cib is not None and agent_of(cib, server):
            is_same_unit = agent_of(cib, server) == ("systemd", "", values["unit"])
            command = every_parameter(cib, server).get("command", "")
            if is_same_unit or (command and command.split() == values["command"].split()):
                return {}, []

        for node in nodes:
            with suppress(PcsxError, ValueError):  # the survey and the server's part report these
                if finding := _judge_launcher(name, values, node):
                    return {}, [finding]
        return {}, []


def _judge_launcher(name: str, values: Values, node: MachineFacts) -> Finding | None:
    if name == "command":
        launch = launchers.find_launch(node, shlex.split(values[name]), values["directory"])
    else:
        unit = launchers.read_unit(node, values[name])
        for unmet in launchers.check_quadlet(node, unit):
            hint = f"Do that on every node, and run {unmet.fix} there."
            return Finding.error("recipe-value", name, unmet.text, hint=hint, force="recipe-value")
        launch = launchers.find_unit_launch(node, unit)

    if launch is None:
        return None

    text = (
        launch.job_text if values.get("is_job") else f"the {name} is unsafe, because {launch.text}"
    )
    return Finding.error("recipe-value", name, text, force="recipe-value")


def _check_values(values: Values) -> None:
    if not values["compose"]:
        for name in filter(values.get, _STACK_VALUES):
            raise invalid_value(name, f"{name}= needs compose=")
        return

    if values["engine_socket"] not in ("", "allow"):
        raise invalid_value("engine_socket", "the only value of engine_socket is allow")
    for name in filter(values.get, _OTHER_VALUES):
        hint = "Set stop_grace_period in the Compose file." if name == "stop_timeout" else ""
        raise invalid_value(name, f"{name}= cannot be combined with compose=", hint)


def _read_existing(cib: Cib | None, id: str) -> Values:
    """Return the parameters of the service's stack; none if it has no stack yet."""
    if cib is None or agent_of(cib, f"{id}-server") != COMPOSE_AGENT:
        return {}
    return every_parameter(cib, f"{id}-server")


def _choose_parameters(
    values: Values, existing: Values, nodes: Sequence[MachineFacts]
) -> dict[str, str]:
    params = {
        "file": ",".join(normpath(path) for path in values["compose"].split(",") if path),
        "engine": values["engine"] or existing.get("engine", DOCKER),
        # The default name follows the file's directory, and another name means other volumes.
        "project": values["project"] or existing.get("project", ""),
        "profiles": values["profiles"],
        "env_file": values["env_file"],
        "images": values["images"],
    }
    try:
        StackSettings.parse(params)
    except ValueError as error:
        raise invalid_value("compose", str(error)) from None

    if not (values["engine"] or existing):
        params["engine"] = _choose_engine(params, nodes)
    return params


def _choose_engine(params: Values, nodes: Sequence[MachineFacts]) -> str:
    """Return Docker, unless only Podman is installed or it already has the stack."""

    def is_installed(program: str) -> bool:
        with suppress(PcsxError):
            return any(node.program(program) for node in nodes)
        return False

    # Podman's package `podman-docker` provides the client `docker`, but no daemon.
    if not is_installed(PODMAN):
        return DOCKER
    if not (is_installed("dockerd") or is_installed("/snap/bin/docker")):
        return PODMAN

    inspections = _inspect_all(nodes, {**params, "engine": PODMAN}).values()
    is_used = any(facts.has_containers or facts.volume_bytes for facts in inspections)
    return PODMAN if is_used else DOCKER


def _inspect_all(nodes: Sequence[MachineFacts], params: Values) -> Inspections:
    """Return how each node sees the stack. The recipe's readiness checks report a silent one."""
    with ThreadPoolExecutor(16) as threads:
        futures = {
            node.name: threads.submit(inspect_stack, node, params, measures=True) for node in nodes
        }

    inspections = {}
    for name, future in futures.items():
        with suppress(PcsxError):
            inspections[name] = future.result()
    return inspections


def _choose_stack(inspections: Inspections) -> Stack | None:
    """Return the stack as the node that runs it sees it, or else as any node does."""
    ranked = sorted(inspections.values(), key=lambda facts: not facts.is_running)
    return next((facts.stack for facts in ranked if facts.stack), None)


def _explain_unreadable(
    values: Values, nodes: Sequence[MachineFacts], inspections: Inspections
) -> Iterator[Finding]:
    if not inspections:
        text = "no node could be asked about the Compose file"
        yield Finding.error("not-checked", "compose", text, hint="Try again, or add project=NAME.")

    unmet_by_node = {
        node.name: [describe_fault(fault, node)]
        for node in nodes
        if node.name in inspections and (fault := inspections[node.name].fault)
    }
    # Without the stack, there is nothing that --force could create.
    for finding in findings_of_unmet(values["id"], unmet_by_node):
        yield Finding.error(finding.code, finding.subject, finding.text, hint=finding.hint)


def _list_projects(cib: Cib | None) -> dict[str, str]:
    """Return the project of each of the cluster's stacks, by its resource."""
    stacks = {} if cib is None else list_stacks(cib)
    return {id: params.get("project", "") for id, params in stacks.items()}


def _require_own_project(cib: Cib | None, id: str, params: Values) -> None:
    """Two resources with one project would stop each other's containers, and share volumes."""
    for other, project in _list_projects(cib).items():
        if other != f"{id}-server" and project == params["project"]:
            text = f"{other} already runs the Compose project {project}"
            raise invalid_value("project", text, "For a second stack, add project=NAME.")


def _check_changes(existing: Values, params: Values) -> Iterator[Finding]:
    for name in ("project", "engine"):
        if existing.get(name, params[name]) != params[name]:
            text = f"with {name}={params[name]}, the stack would get new, empty volumes"
            yield Finding.error("recipe-value", name, text, force="recipe-value")

    if existing.get("images") and not params["images"]:
        text = f"without images={existing['images']}, the stack returns to the images in its file"
        yield Finding.warning("recipe-value", "images", text)


def _check_running_once(
    values: Values, params: Values, inspections: Inspections
) -> Iterator[Finding]:
    running = [name for name, facts in inspections.items() if facts.is_running]
    if len(running) > 1:
        text = f"the stack is already running on {listed(running)}"
        command = StackSettings.parse(params).shell_line("stop")
        hint = f"On all but the node with the right data, run:\n    {command}"
        yield Finding.error("cannot-start", values["id"], text, hint=hint, force="cannot-start")


def _check_port(values: Values, stack: Stack) -> Iterator[Finding]:
    """Require that the checked port leads to a container, at the address that clients use."""
    number, _, protocol = values["port"].lower().partition("/")
    has_own_ports = any(service.uses_host_network for service in stack.services)
    if not (number.isdecimal() and stack.services) or has_own_ports:
        return

    addresses = [
        port.address
        for service in stack.services
        for port in service.ports
        if port.first <= int(number) <= port.last and port.protocol == (protocol or "tcp")
    ]
    wanted = values["ip"].partition(",")[0] or "127.0.0.1"
    if {"", "0.0.0.0", "::", wanted}.isdisjoint(addresses):
        place = f"only at {addresses[0]}, not at {wanted}" if addresses else "in any service"
        verb = "publishes" if addresses else "does not publish"
        text = f"the Compose file {verb} port {values['port']} {place}"
        hint = f'Under ports, write "{number}:CONTAINER_PORT".'
        yield Finding.error("recipe-value", "port", text, hint=hint, force="recipe-value")
