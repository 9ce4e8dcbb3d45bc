"""Ask the nodes about the stack in `compose=`, and refuse other ways to start a container."""

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from posixpath import basename, relpath
from typing import Final, NamedTuple

from pcsx.apps.keys import Texts, invalid_value
from pcsx.cib.resources.required_data import DISPENSABLE
from pcsx.errors import Finding, PcsxError, Refused
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.unmet_findings import findings_of_unmet
from pcsx.services.app.build import AppSpec
from pcsx.services.compose import adoption, launchers
from pcsx.services.compose.build import AGENT, ALL
from pcsx.services.compose.config import DOCKER, PODMAN, StackSettings
from pcsx.services.compose.config_stack import Stack, StackInspection
from pcsx.services.compose.stack_facts import describe_fault, inspect_stack, list_stacks
from pcsx.services.deployment.config import is_in_release
from pcsx.shell.services.compose import pinning
from pcsx.shell.services.compose.survey_data import StackData
from pcsx.shell.services.recipes.recipe import Site
from pcsx.text.listing import listed

_ADOPTION: Final = timedelta(minutes=30)
_COPIED_BYTES_PER_S: Final = 5 << 20

type Inspections = Mapping[str, StackInspection]


class ResolvedStack(NamedTuple):
    spec: AppSpec
    source: str
    """The node whose data it gets, if that is known."""
    volume_bytes: int
    """The size of the named volumes that its first start copies."""


def resolve_stack(spec: AppSpec, site: Site) -> ResolvedStack:
    """Return *spec* with what the nodes know of its stack."""
    is_stack = site.configured.agent(spec.server_id) == AGENT
    existing = site.configured.params(spec.server_id) if is_stack else {}
    params = _choose_parameters(spec, existing, site.nodes)
    spec = replace(spec, engine=params["engine"], project=params["project"])
    site.findings += _check_secrets(spec, site)

    is_pinned = pinning.is_pinned(spec, existing, site)
    if is_pinned or spec.ships_files:
        spec = _prepare_stack(spec, params, site, is_pinned=is_pinned)
        params |= {"project": spec.project, "pins": spec.stack_params["pins"]}

    inspections = _inspect_all(site.nodes, params)
    stack = _choose_stack(inspections)
    is_unsent = spec.ships_files and not (site.shipper and site.shipper.is_active)
    if stack is None and is_unsent:
        return _assume_stack(spec, existing, site)
    if stack is None:
        # A file or a preview may be for other machines, and a live recipe reports their faults.
        if not params["project"] or ALL in spec.data:
            raise Refused([*_explain_unreadable(spec, site.nodes, inspections)])
        stack = Stack(params["project"], (), ())

    _require_own_project(spec, stack.project, site)
    data = StackData(spec, existing, stack, site.nodes, inspections)
    spec = replace(
        spec,
        project=stack.project,
        directories=tuple(path for path in data.directories if path != DISPENSABLE),
        volume_dir=data.volume_dir,
        volumes_source=data.import_source
        or (existing.get("source", "") if data.volume_dir else ""),
        copy_s=data.import_bytes // _COPIED_BYTES_PER_S,
        grace_s=stack.stop_s,
    )
    if data.first_node:
        until = f"{datetime.now(UTC) + _ADOPTION:%Y-%m-%dT%H:%M:%SZ}"
        spec = replace(spec, first_node=data.first_node, first_until=until)

    site.findings += [*data.findings, *_check_port(spec, stack), *_check_changes(existing, spec)]
    if not existing:
        site.findings += _check_running_once(spec, inspections)
    if not existing or spec.volume_dir != existing.get("volume_dir", ""):
        site.findings += adoption.check_adoption(
            StackSettings.parse(spec.stack_params),
            site.nodes,
            inspections,
            is_managed=bool(existing),
            other_projects=_list_projects(site).values(),
        )
        if not spec.engine_socket:
            site.findings += adoption.check_engine_socket(stack, refuses=not existing)

    return ResolvedStack(spec, data.import_source or spec.source, data.import_bytes)


def _prepare_stack(spec: AppSpec, params: Texts, site: Site, *, is_pinned: bool) -> AppSpec:
    """Return *spec* with its project and pins. The survey needs them, and the images' volumes."""
    inspections = _inspect_all(site.nodes, {**params, "pins": ""}, measures=False)
    if (stack := _choose_stack(inspections)) is None:
        return spec

    # Compose's default is the name of the directory, which is another for each release.
    directory = StackSettings.parse(params).directory
    is_default = stack.project == _normalize_project(basename(directory))
    if not spec.project and is_in_release(directory) and is_default:
        spec = replace(spec, project=_normalize_project(spec.id))

    if DISPENSABLE not in spec.data:
        _require_no_data_in_release(stack, directory)
    return pinning.pin_images(spec, stack, inspections, site) if is_pinned else spec


def _normalize_project(name: str) -> str:
    return re.sub(r"[^-_a-z0-9]", "", name.lower()).lstrip("-_")


def _require_no_data_in_release(stack: Stack, directory: str) -> None:
    mounts = [
        f"./{relpath(mount.source, directory)} of {service.name}"
        for service in stack.services
        for mount in service.mounts
        if mount.kind == "bind" and mount.is_writable and is_in_release(mount.source)
    ]
    if mounts:
        text = f"the next deploy would lose what is written to {', '.join(mounts)}, in the release"
        hint = (
            "If nothing writes there, add :ro to the mount. For data, use a named volume or an "
            "absolute path. If it is dispensable, add none to data=."
        )
        raise invalid_value("compose", text, hint)


def _assume_stack(spec: AppSpec, existing: Texts, site: Site) -> ResolvedStack:
    """A dry run sends no files, so no node can read a new version of the stack."""
    text = "The plan lacks the images, bind mounts and project name that the new files may have."
    site.findings += [Finding.info("note", spec.id, text), *_check_changes(existing, spec)]

    spec = replace(spec, project=spec.project or _normalize_project(spec.id))
    return ResolvedStack(spec.recall(site.configured), spec.source, 0)


def _check_secrets(spec: AppSpec, site: Site) -> Iterator[Finding]:
    is_accepted = bool(site.configured.params(spec.deployment_id).get("secrets"))
    if spec.secrets and spec.engine == PODMAN and not is_accepted:
        text = "podman-compose would show the secrets to all local users, in Podman's arguments"
        hint = "Use Docker, or Compose's own secrets with file:, and send those with files=."
        yield Finding.error("recipe-value", "secrets", text, hint=hint, force="recipe-value")


def check_launcher(spec: AppSpec, site: Site) -> Iterator[Finding]:
    """Refuse a `command` or a `unit` that starts a container which could run twice."""
    # An existing service gets the status's warning, and its playbook keeps working.
    is_same_unit = site.configured.agent(spec.server_id) == f"systemd:{spec.unit}"
    command = site.configured.params(spec.server_id).get("command", "")
    if is_same_unit or (command and command.split() == spec.command.split()):
        return

    for node in site.nodes:
        # The survey refuses a silent node. A command that cannot be split is either a job's, which
        # is for a shell, or one that the recipe refuses.
        with suppress(PcsxError, ValueError):
            if finding := _judge_launcher("unit" if spec.unit else "command", spec, node):
                yield finding
                return


def _judge_launcher(name: str, spec: AppSpec, node: MachineFacts) -> Finding | None:
    if name == "command":
        launch = launchers.find_launch(node, shlex.split(spec.command), spec.directory)
    else:
        unit = launchers.read_unit(node, spec.unit)
        for unmet in launchers.check_quadlet(node, unit):
            hint = f"Do that on every node, and run {unmet.fix} there."
            return Finding.error("recipe-value", name, unmet.text, hint=hint, force="recipe-value")
        launch = launchers.find_unit_launch(node, unit)

    if launch is None:
        return None

    text = launch.job_text if spec.is_job else f"the {name} is unsafe, because {launch.text}"
    return Finding.error("recipe-value", name, text, force="recipe-value")


def _choose_parameters(
    spec: AppSpec, existing: Texts, nodes: Sequence[MachineFacts]
) -> dict[str, str]:
    params = spec.stack_params | {
        "engine": spec.engine or existing.get("engine", DOCKER),
        # The default name follows the file's directory, and another name means other volumes.
        "project": spec.project or existing.get("project", ""),
        "volume_dir": "",
        "source": "",
    }
    try:
        StackSettings.parse(params)
    except ValueError as error:
        raise invalid_value("compose", str(error)) from None

    if not (spec.engine or existing):
        params["engine"] = _choose_engine(params, nodes)
    return params


def _choose_engine(params: Texts, nodes: Sequence[MachineFacts]) -> str:
    """Return Docker, unless only Podman is installed or it already has the stack."""

    def is_installed(program: str) -> bool:
        for node in nodes:
            # The survey refuses a silent node. If that is forced, the other nodes decide.
            with suppress(PcsxError):
                if node.program(program):
                    return True
        return False

    # Podman's package `podman-docker` provides the client `docker`, but no daemon.
    if not is_installed(PODMAN):
        return DOCKER
    if not (is_installed("dockerd") or is_installed("/snap/bin/docker")):
        return PODMAN

    inspections = _inspect_all(nodes, {**params, "engine": PODMAN}).values()
    is_used = any(facts.has_containers or facts.volume_bytes for facts in inspections)
    return PODMAN if is_used else DOCKER


def _inspect_all(
    nodes: Sequence[MachineFacts], params: Texts, *, measures: bool = True
) -> Inspections:
    """Return how each node that responds sees the stack."""
    with ThreadPoolExecutor(16) as threads:
        futures = {
            node.name: threads.submit(inspect_stack, node, params, measures=measures)
            for node in nodes
        }

    inspections = {}
    for name, future in futures.items():
        # A new stack, or an import of volumes, is refused if a node is missing from the result.
        with suppress(PcsxError):
            inspections[name] = future.result()
    return inspections


def _choose_stack(inspections: Inspections) -> Stack | None:
    """Return the stack as the node that runs it sees it, or else as any node does."""
    ranked = sorted(inspections.values(), key=lambda facts: not facts.is_running)
    return next((facts.stack for facts in ranked if facts.stack), None)


def _explain_unreadable(
    spec: AppSpec, nodes: Sequence[MachineFacts], inspections: Inspections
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
    for finding in findings_of_unmet(spec.id, unmet_by_node):
        yield Finding.error(finding.code, finding.subject, finding.text, hint=finding.hint)


def _list_projects(site: Site) -> dict[str, str]:
    """Return the project of each of the cluster's stacks, by its resource."""
    stacks = list_stacks(site.cib) if site.cib else {}
    return {id: params.get("project", "") for id, params in stacks.items()}


def _require_own_project(spec: AppSpec, own_project: str, site: Site) -> None:
    """Two resources with one project would stop each other's containers, and share volumes."""
    for other, project in _list_projects(site).items():
        if other != spec.server_id and project == own_project:
            text = f"{other} already runs the Compose project {project}"
            raise invalid_value("project", text, "For a second stack, add project=NAME.")


def _check_changes(existing: Texts, spec: AppSpec) -> Iterator[Finding]:
    params = spec.stack_params
    for name in ("project", "engine"):
        if existing.get(name, params[name]) != params[name]:
            text = f"with {name}={params[name]}, the stack would get new, empty volumes"
            yield Finding.error("recipe-value", name, text, force="recipe-value")

    if existing.get("images") and not params["images"]:
        text = f"without images={existing['images']}, the stack returns to the images in its file"
        yield Finding.warning("recipe-value", "images", text)


def _check_running_once(spec: AppSpec, inspections: Inspections) -> Iterator[Finding]:
    running = [name for name, facts in inspections.items() if facts.is_running]
    if len(running) > 1:
        text = f"the stack is already running on {listed(running)}"
        command = StackSettings.parse(spec.stack_params).shell_line("stop")
        hint = f"On all but the node with the right data, run:\n    {command}"
        yield Finding.error("cannot-start", spec.id, text, hint=hint, force="cannot-start")


def _check_port(spec: AppSpec, stack: Stack) -> Iterator[Finding]:
    """Require that the checked port leads to a container, at the address that clients use."""
    number, protocol = spec.split_port()
    has_own_ports = any(service.uses_host_network for service in stack.services)
    if not (number and stack.services) or has_own_ports:
        return

    addresses = [
        port.address
        for service in stack.services
        for port in service.ports
        if port.first <= int(number) <= port.last and port.protocol == protocol
    ]
    wanted = spec.first_ip or "127.0.0.1"
    if {"", "0.0.0.0", "::", wanted}.isdisjoint(addresses):
        place = f"only at {addresses[0]}, not at {wanted}" if addresses else "in any service"
        verb = "publishes" if addresses else "does not publish"
        text = f"the Compose file {verb} port {spec.port} {place}"
        hint = f'Under ports, write "{number}:CONTAINER_PORT".'
        yield Finding.error("recipe-value", "port", text, hint=hint, force="recipe-value")
