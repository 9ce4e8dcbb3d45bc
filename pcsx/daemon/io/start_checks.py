"""Checks whether this machine could start each resource, without starting any.

The checks run in a child process. This module runs the programs and reads the files, and
`readiness.check_results` decides what their results mean. `readiness/rounds.py` calls a `_Checker`
for each resource, and caches the result of the slow `examine`.

A *need* is something that a resource requires of the machine. A *remark* is a reported result: of
the kind `FAULTS` if the resource cannot start here, or `UNCHECKED` if that is unknown. An *excuse*
is a dependency that is not running here and could explain a failure, such as the file system with
the configuration file, which *moves with the service*. It makes a failure unverified, never a pass.
"""

import os
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache, partial
from typing import Final

from pcsx.agents.command_unit import Application, unit_name
from pcsx.agents.invoke import Call, Host, hidden_values, invocation_of, metadata_invocation
from pcsx.agents.metadata import AgentDescription, parse_metadata
from pcsx.agents.names import AgentName
from pcsx.agents.outcome import INSTALLED
from pcsx.agents.types import Invocation, Outcome
from pcsx.catalog.tables import ADDRESS_AGENTS, ADDRESS_MOVERS, COMMAND_AGENTS, SCHEDULED_AGENTS
from pcsx.common.checksums import checksum_of
from pcsx.common.locales import untranslated
from pcsx.common.readiness_model import CheckSeverity, ConfigDigests, ServiceSetup, UsedPaths
from pcsx.daemon.io.children import with_secrets
from pcsx.daemon.io.config_digests import ConfigReader
from pcsx.daemon.io.service_setup import check_key_pair, has_expired, is_run_directory_full
from pcsx.daemon.io.used_paths import describe_disk, describe_file
from pcsx.errors import PcsxError, Refused, TimedOut
from pcsx.readiness.check_results import (
    check_ports,
    classify_config_test,
    classify_failure,
    classify_proof,
    classify_unmet,
    classify_validation,
    compared_files,
    excused_result,
    output_of,
)
from pcsx.readiness.drift import COMPARE_FILES, IGNORE_FILES, VARIABLES
from pcsx.readiness.machine import config_sources, needs
from pcsx.readiness.machine.excuses import ExcuseFinder
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.servers import ServerConfig
from pcsx.readiness.machine.service_checks import StartCommand
from pcsx.readiness.machine.units import UnitNeeds, input_files
from pcsx.readiness.reports import EXCUSED, EXISTS, FAILED, FAULTS, LATE, UNCHECKED
from pcsx.readiness.round_model import (
    Activity,
    CheckCache,
    CheckRemark,
    Examination,
    FileCoverage,
    RoundResult,
)
from pcsx.readiness.rounds import run_round
from pcsx.readiness.setups import describe_setup, find_disks, health_programs, parameter_files
from pcsx.readiness.start_checks import TIMEOUT_MS, StartCheck
from pcsx.services import checks as agents
from pcsx.services.job.config import Job, TimerSettings, command_unit, first_command_of
from pcsx.text.plain_text import one_line
from pcsx.text.redact import without_values
from pcsx.tools.local.local_facts import facts_of_host
from pcsx.tools.local.run_here import run_here

_TEXT_MAX: Final = 240
"""Only this many bytes of a file are compared."""
_USED_FILES_MAX: Final = 20
"""Only this many files of a resource are described, to keep the report small."""
_RUNTIME_DIRECTORIES: Final = ("/run/", "/var/run/", "/var/lock/", "/dev/", "/proc/", "/sys/")


def check_all(
    checks: Sequence[StartCheck],
    host: Host,
    ready_dir: str,
    previous: CheckCache,
    activity: Activity | None = None,
    *,
    config_key: bytes,
) -> RoundResult:
    """Run one round of *checks* on this machine. *previous* is the cache from the last round.

    *config_key* is the key for the digests of configuration files. They leave out the files
    that the file service compares.
    """
    node = facts_of_host(host)
    checker_for = partial(
        _Checker,
        host=host,
        ready_dir=ready_dir,
        node=node,
        key=config_key,
    )
    stamp = cache(_fingerprint_files)
    is_run_full = is_run_directory_full()
    return run_round(
        checks,
        checker_for,
        stamp,
        previous,
        activity=activity or Activity(),
        is_run_directory_full=is_run_full,
    )


@cache
def _load_metadata(agent: tuple[str, str, str], host: Host) -> AgentDescription | None:
    invocation = metadata_invocation(AgentName(*agent), host)
    if isinstance(invocation, Outcome):
        return None
    try:
        return parse_metadata(run_here(invocation).stdout)
    except Refused:
        return None


class _Checker:
    """The `ResourceChecker` for this machine."""

    def __init__(
        self,
        check: StartCheck,
        host: Host,
        ready_dir: str,
        node: MachineFacts,
        key: bytes,
    ) -> None:
        self._check = check
        self._host = host
        self._node = node
        self._custom_check = os.path.join(ready_dir, check.resource)
        self._description: AgentDescription | None = None
        self._excuses = ExcuseFinder(check, node)

        # The steps fill in the rest.
        self._files = [self._custom_check]
        """The files whose change makes the cached examination invalid."""
        self._existence: dict[str, str] = {}
        """Whether each file exists, by `PARAMETER=PATH`. The nodes compare this."""
        self._listeners: list[tuple[str, int]] = []
        self._optional_ports: tuple[int, ...] = ()
        self._is_validated = False
        self._config: ServerConfig | None = None
        self._setup: ServiceSetup | None = None
        self._used_files = dict(parameter_files(check))
        """The files for `describe_paths`, each with whether it is a program."""
        self._used_disks: list[tuple[str, str]] = []

        self._config_key = key
        # The instances of a clone usually have settings of their own, such as a node's address.
        self._compares_config = not check.is_clone and "files" not in check.skipped
        self._config_sources = config_sources.listed_in_meta(check, COMPARE_FILES)

    def examine(self) -> Examination:
        results = tuple(self._collect(self._run_checks))
        moves = self._excuses.moves_with_service
        files = tuple(dict.fromkeys(path for path in self._files if not moves(path)))
        existence = tuple(self._existence.items())
        listeners = tuple(self._listeners)
        stamp = _fingerprint_files(files)

        files_used = () if "files" in self._check.skipped else self._used_files.items()
        # A password may look like a path, and would be published as a missing file.
        secrets = hidden_values(dict(self._check.params), self._host, self._description)
        used = (file for file in files_used if file[0] not in secrets and not moves(file[0]))

        return Examination(
            results,
            files,
            stamp,
            existence,
            listeners,
            is_validated=self._is_validated,
            setup=self._setup,
            used_files=tuple(used)[:_USED_FILES_MAX],
            used_disks=tuple(self._used_disks),
            optional_ports=self._optional_ports,
            is_perishable=self._check.agent in ADDRESS_MOVERS,
            coverage=self._find_coverage(secrets),
        )

    def _find_coverage(self, secrets: Collection[str]) -> FileCoverage:
        if not self._compares_config:
            return FileCoverage()

        sources = (
            path
            for path in dict.fromkeys(self._config_sources)
            if path in self._check.staged or not self._excuses.moves_with_service(path)
            if path not in secrets and not config_sources.is_in_release(path)
        )
        ignored = config_sources.listed_in_meta(self._check, IGNORE_FILES)
        return FileCoverage(tuple(sources), tuple(ignored), self._excuses.list_moving_paths())

    def digest_config(
        self, examined: Examination, activity: Activity, configs: dict[str, ConfigDigests]
    ) -> Iterator[CheckRemark]:
        def digest() -> Iterable[CheckRemark]:
            id = self._check.resource
            reader = ConfigReader(self._check, self._config_key, self._excuses.moves_with_service)
            sources = [
                path for path in examined.coverage.sources if not config_sources.can_be_copied(path)
            ]
            configs[id] = reader.read(sources, is_running=id in activity.running)

            versions = agents.find_inputs(self._check, self._node).versions
            if self._check.staged:  # the variables may come from those files
                versions = {
                    name: value
                    for name, value in versions.items()
                    if not name.startswith(VARIABLES)
                }
            configs[id]["sources"] |= reader.digest_versions(versions)
            return (CheckRemark(UNCHECKED, text) for text in reader.failures)

        return self._collect(digest)

    def describe_paths(self, examined: Examination, paths: UsedPaths) -> Iterator[CheckRemark]:
        def describe() -> Iterable[CheckRemark]:
            for path, is_program in examined.used_files:
                if self._excuses.moves_with_service(path):
                    continue  # a standby sees only the empty mount point
                if traits := describe_file(path, self._is_installed, is_program=is_program):
                    paths["files"][path] = traits
                elif not (path.startswith(_RUNTIME_DIRECTORIES) or os.path.exists(path)):
                    paths.setdefault("missing", []).append(path)
            for name, device in examined.used_disks:
                paths["disks"][name] = describe_disk(self._check, self._node, device)
            # Not cached with the examination, because mounting a disk changes none of its files.
            return self._classify_unmet(agents.unmet_now(self._check, self._node))

        return self._collect(describe)

    def _is_installed(self, interpreter: str) -> bool:
        """Return whether *interpreter* is here, or might be once the dependencies have started."""
        directory = os.path.dirname(interpreter)
        is_provided = directory.startswith("/") and (
            self._excuses.moves_with_service(interpreter)
            or (self._check.providers and not self._node.kind(directory))
        )
        return bool(is_provided or self._node.program(interpreter))

    def check_network(self, examined: Examination, activity: Activity) -> Iterator[CheckRemark]:
        check = self._check
        if check.agent[2] in ADDRESS_AGENTS and "machine" not in check.skipped:
            yield from self._collect(
                lambda: self._classify_unmet(agents.unmet_by(check, self._node))
            )

        def check_all_ports() -> Iterator[CheckRemark]:
            listeners = (*examined.listeners, *agents.find_inputs(check, self._node).listeners)
            return check_ports(check, self._node, self._excuses, listeners, activity)

        yield from self._collect(check_all_ports)

    def find_dead_interface(self) -> str:
        if self._check.agent[2] in ADDRESS_AGENTS and "machine" not in self._check.skipped:
            with suppress(PcsxError):  # `check_network` reports it
                unmet_needs = agents.unmet_by(self._check, self._node)
                return next((unmet.dead_interface for unmet in unmet_needs), "")
        return ""

    def _collect(self, results: Callable[[], Iterable[CheckRemark]]) -> Iterator[CheckRemark]:
        """Yield *results* as short lines without secrets. Stop at the first query that fails."""
        try:
            for result in results():
                yield result._replace(
                    text=self._redact(result.text), need=self._redact(result.need)
                )
        except PcsxError as error:
            severity: CheckSeverity = LATE if isinstance(error, TimedOut) else EXCUSED
            yield CheckRemark(UNCHECKED, self._redact(str(error)), severity)

    def _classify_unmet(self, unmet_needs: Iterable[Unmet]) -> Iterator[CheckRemark]:
        return (classify_unmet(unmet, self._excuses) for unmet in unmet_needs)

    def _redact(self, text: str) -> str:
        hidden = hidden_values(dict(self._check.params), self._host, self._description)
        redacted = without_values(text.encode(errors="replace"), hidden).decode(errors="replace")
        return one_line(redacted)[:_TEXT_MAX].removesuffix(".")

    def _run_checks(self) -> Iterator[CheckRemark]:
        """Check the agent or systemd unit, then the files, then run the administrator's own check.

        The steps also fill in the attributes from which `examine` builds its result.
        """
        check = self._check
        name = AgentName(*check.agent)
        if name.standard == "ocf":
            self._description = _load_metadata(check.agent, self._host)

        meta = (*check.meta, ("OCF_CHECK_LEVEL", "10"))
        call = Call(check.agent, "validate-all", check.resource, check.params, meta, 0, TIMEOUT_MS)
        invocation = invocation_of(call, self._host, self._description)
        if isinstance(invocation, Outcome):
            yield CheckRemark(FAULTS, invocation.reason, FAILED)
            return

        invocation, missing = with_secrets(invocation)
        if missing:
            yield CheckRemark(FAULTS, f"the secret in {missing} cannot be read", FAILED)
            return

        # An executable init script takes precedence over the unit, and is checked like an agent.
        if invocation.unit is None or os.access(invocation.unit.script, os.X_OK):
            program = invocation.unit.script if invocation.unit else invocation.argv[0]
            yield from self._check_agent(invocation, program)
        elif "unit" not in check.skipped:
            yield from self._check_unit(invocation, invocation.unit.unit)

        inputs = agents.find_inputs(check, self._node)
        self._files += inputs.files
        self._config_sources += inputs.files

        if "files" not in check.skipped:
            for parameter, path, is_content in compared_files(check):
                yield from self._compare_file(parameter, path, is_content=is_content)
            if check.agent in COMMAND_AGENTS:
                yield from self._compare_application_files()
            elif check.agent in SCHEDULED_AGENTS:
                yield from self._compare_job_files()
            self._describe_setup()
        self._used_disks += find_disks(check, self._node)

        if os.path.lexists(self._custom_check):
            yield from self._run_custom_check(replace(invocation, argv=(self._custom_check,)))

        if check.skipped:
            skipped = ", ".join(check.skipped)
            yield CheckRemark(UNCHECKED, f"pcsx-skip-checks is set to skip {skipped}")

    def _check_agent(self, invocation: Invocation, program: str) -> Iterator[CheckRemark]:
        check = self._check
        self._files.append(program)
        if check.agent[0] != "ocf":  # an OCF agent has just been run, for its metadata
            self._used_files[program] = True
            self._config_sources += (program, *config_sources.sources_by_name(program))
        if not os.access(program, os.X_OK):
            text = f"its agent {AgentName(*check.agent)} is not installed"
            yield CheckRemark(FAULTS, text, FAILED)
            return

        unmet_needs = () if "machine" in check.skipped else agents.unmet_by(check, self._node)
        unmet = [*self._classify_unmet(unmet_needs)]
        self._optional_ports = agents.find_optional_ports(check, self._node)
        if check.agent[2] not in ADDRESS_AGENTS:  # `check_network` reports these
            yield from unmet
        elif any(result.is_harmless for result in unmet):
            return  # the validation would only fail on the same missing interface

        if "agent" in check.skipped:
            return
        if agents.has_unreliable_validation(check):
            if (exit := run_here(invocation)).code == INSTALLED:
                yield classify_failure(exit, "validate-all", None)
        elif check.agent[0] == "ocf":
            yield from self._validate(invocation)
        yield from self._test_config(invocation, agents.start_command(check, self._node))

    def _validate(self, invocation: Invocation) -> Iterator[CheckRemark]:
        if self._description is None:
            yield CheckRemark(UNCHECKED, "its agent returned no metadata", EXCUSED)
        elif self._check.agent in ADDRESS_MOVERS:
            has_own_proof = os.path.lexists(self._custom_check)
            if remark := classify_proof(run_here(invocation), has_own_proof=has_own_proof):
                yield remark
        elif self._description.has_action("validate-all"):
            failure = classify_validation(run_here(invocation), self._excuses)
            self._is_validated = failure is None
            if failure is not None:
                yield failure

    def _check_unit(self, invocation: Invocation, name: str) -> Iterator[CheckRemark]:
        if not os.path.isdir(dict(invocation.env).get("PCSX_UNIT_RUN_DIR", "/run/systemd/system")):
            text = f"systemd is not running, so the unit {name} is unavailable"
            yield CheckRemark(FAULTS, text, FAILED)
            return

        unit = UnitNeeds(self._node, name)
        with_mounts = replace(self._check, mounts=(*self._check.mounts, *unit.pending_mounts))
        self._excuses = ExcuseFinder(with_mounts, self._node, unit.own_directories)
        self._files += unit.files
        self._used_files |= dict.fromkeys(unit.inputs, False) | dict.fromkeys(unit.programs, True)

        unmet_by_unit = unit.unmet(
            is_clone=self._check.is_clone,
            stop_timeout_ms=self._check.stop_timeout_ms,
            is_guarded=True,
        )
        results = [*self._classify_unmet(unmet_by_unit)]
        yield from results

        if "machine" not in self._check.skipped:
            yield from self._classify_unmet(agents.unmet_by_unit(self._check, name, self._node))
            self._optional_ports = agents.find_optional_ports(self._check, self._node)

        if "files" not in self._check.skipped:
            for path in unit.inputs:
                yield from self._compare_file("ExecStart", path, is_content=False)

        if all(result.kind != FAULTS for result in results):
            yield from self._test_config(invocation, unit.start_command())

        if self._compares_config:
            self._config_sources += unit.find_config_sources()
            # A known server has listed what it reads, so its unused sites need not be equal.
            if self._config is None or not self._config.sources:
                self._config_sources += unit.find_package_sources()

    def _compare_application_files(self) -> Iterator[CheckRemark]:
        try:
            application = Application.parse(dict(self._check.params))
        except ValueError:
            return  # the agent's validation has reported it
        yield from self._compare_command_files(application, unit_name(self._check.resource))

    def _compare_job_files(self) -> Iterator[CheckRemark]:
        try:
            job = Job.parse(dict(self._check.params))
        except ValueError:
            return  # the agent's validation has reported it
        if job.application is not None:
            command = first_command_of(job.application)
            yield from self._compare_command_files(command, command_unit(self._check.resource))
            return

        settings = TimerSettings.parse(self._node.query("timer", job.timer).out)
        names = [job.timer] if settings is None else [job.timer, settings.service]
        for name in names:
            unit = UnitNeeds(self._node, name)
            self._files += unit.files
            self._used_files |= dict.fromkeys(unit.inputs, False)
            self._used_files |= dict.fromkeys(unit.programs, True)
            if self._compares_config:
                self._config_sources += unit.find_config_sources()

    def _compare_command_files(self, application: Application, unit: str) -> Iterator[CheckRemark]:
        program = self._node.program(application.argv[0]) or application.argv[0]
        if program.startswith("/"):
            self._files.append(program)
            self._used_files[program] = True
        if application.env_file:
            self._files.append(application.env_file)
            self._config_sources.append(application.env_file)
        if self._compares_config:
            argv = (program, *application.argv[1:])
            self._config_sources += (
                f"/etc/systemd/system/{unit}.d",
                *config_sources.sources_of_command(self._node, argv, application.directory),
                *config_sources.sources_by_name(program),
            )
        for path in input_files(application.argv):
            self._used_files.setdefault(path, False)
            yield from self._compare_file("command", path, is_content=False)

    def _test_config(
        self, invocation: Invocation, command: StartCommand | None
    ) -> Iterator[CheckRemark]:
        """Run the server's own configuration test, and record its files and ports."""
        server = agents.server_of(command.argv[0]) if command else None
        if command is None or server is None or "config" in self._check.skipped:
            return

        argv = server.test_command(command.argv)
        env = tuple(untranslated(dict(invocation.env) | dict(command.env)).items())
        exit = run_here(replace(invocation, argv=(*command.wrapper, *argv), env=env))
        if exit.code != 0:
            yield classify_config_test(exit, server, command, self._excuses)

        config = self._config = server.read(self._node, command.argv)
        self._files += (self._node.program(argv[0]), *config.files)
        self._listeners += config.listeners
        self._config_sources += config_sources.sources_of_server(config.sources)

        for directory in config.directories:
            yield from self._classify_unmet(needs.path(self._node, directory, "directory"))
        for directory in dict.fromkeys(config.socket_directories):
            yield from self._check_socket_directory(directory, invocation, command)

        for pair in config.key_pairs:
            # On a standby, such a path shows a file that the service would never see.
            if not any(map(self._excuses.moves_with_service, filter(None, pair))):
                unmet_needs = check_key_pair(*pair)
                yield from self._classify_unmet(
                    unmet._replace(is_unknown=unmet.is_unknown or command.is_prepared)
                    for unmet in unmet_needs
                )

        if config.unreadable:
            yield CheckRemark(UNCHECKED, f"its port {config.unreadable[0]} was not checked")

    def _check_socket_directory(
        self, directory: str, invocation: Invocation, command: StartCommand
    ) -> Iterator[CheckRemark]:
        # Debian's init script of HAProxy creates the default directory; its unit does not.
        has_script = invocation.unit is None or os.access(invocation.unit.script, os.X_OK)
        is_default = os.path.realpath(directory) == f"/run/{self._check.agent[2]}"
        if (has_script and is_default) or self._excuses.moves_with_service(directory):
            return
        for unmet in needs.path(self._node, directory, "directory"):
            yield from self._classify_unmet([unmet._replace(is_unknown=command.is_prepared)])

    def _describe_setup(self) -> None:
        programs = (self._node.program(name) or name for name in health_programs(self._check))
        roots = self._config.document_roots if self._config else ()
        for root in roots:
            pages = (f"{root}/index.html", f"{root}/index.php")
            self._used_files |= dict.fromkeys((root, *pages), False)
        # Watch only missing roots; otherwise each new page would reset the service's "tested"
        # state.
        missing = (path for path in roots if not self._node.kind(path))
        self._files += (path for path in (*programs, *missing) if path.startswith("/"))
        if setup := describe_setup(
            check=self._check,
            node=self._node,
            config=self._config,
            excuses=self._excuses,
            has_expired=has_expired,
        ):
            self._setup = {**setup, "defects": [*map(self._redact, setup["defects"])]}

    def _run_custom_check(self, invocation: Invocation) -> Iterator[CheckRemark]:
        exit = run_here(invocation)
        if exit.code != 0:
            excuse = self._excuses.for_output(output_of(exit), is_own=True)
            yield classify_failure(exit, self._custom_check, excuse)

    def _compare_file(self, name: str, path: str, *, is_content: bool) -> Iterator[CheckRemark]:
        """Add *path* to the report, in which the nodes' files are compared."""
        self._files.append(path)
        if is_content and path in self._check.staged:
            self._config_sources.append(path)

        exists = os.path.exists(path)
        if not exists and (excuse := self._excuses.for_missing(needs.PATH, path)):
            yield excused_result(excuse, f"the file {path} does not exist")
        elif not self._excuses.moves_with_service(path):
            if is_content and not os.path.isdir(path):
                self._config_sources.append(path)
            self._existence[f"{name}={path}"] = EXISTS if exists else ""


def _fingerprint_files(paths: Sequence[str]) -> str:
    """Return a text that changes when one of *paths* is changed, created or deleted."""
    states = []
    for path in paths:
        try:
            status = os.stat(path)
            states.append(f"{status.st_size} {status.st_mtime_ns} {status.st_mode};".encode())
        except OSError, ValueError:
            states.append(b";")
    return checksum_of(states)
