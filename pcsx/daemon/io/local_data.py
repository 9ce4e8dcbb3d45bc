"""Search this machine for data that a running program would leave behind in a failover.

There are three kinds of evidence: a file that the program has open for writing, a file in its state
directory, and a file that has changed since its start in a directory that it or its configuration
refers to. For a job, it is a file that its last run has left. The search runs in a child process of
the daemon, and `readiness/machine/data_files.py` has its rules.
"""

import os
import pwd
import re
import stat
import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple

from pcsx.agents.invoke import unit_of_resource
from pcsx.catalog.tables import CONTAINER_AGENTS, SCHEDULED_AGENTS, WEB_SERVERS
from pcsx.common.readiness_model import StartReport
from pcsx.daemon.io.configured_paths import find_configured_paths
from pcsx.errors import PcsxError
from pcsx.readiness.local_data import is_data_dispensable, list_directories
from pcsx.readiness.machine import data_files
from pcsx.readiness.machine.config_sources import sources_by_name
from pcsx.readiness.machine.data_files import FileSystems
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import is_within
from pcsx.readiness.round_model import Activity, LocalDataFiles, WatchedProgram
from pcsx.readiness.start_checks import StartCheck
from pcsx.services import checks as agents
from pcsx.text.mount_table import parse_mounts

PROCESSES_MAX: Final = 32
DESCRIPTORS_MAX: Final = 1024
"""How many open files of each process are examined."""
SEARCHES_MAX: Final = 16
ENTRIES_MAX: Final = 2000
"""How many entries each search of a directory reads, those nearest to its top first."""
DIRECTORIES_MAX: Final = 4
"""How many directories are reported for a resource."""
_TIME_ERROR_S: Final = 0.05
"""Files are stamped by a coarse clock."""
_CGROUP_ROOTS: Final = ("/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd")


class DataSearch:
    """The search of one round of *checks*. *previous* is the evidence of the last round."""

    def __init__(
        self,
        checks: Sequence[StartCheck],
        node: MachineFacts,
        activity: Activity,
        previous: Mapping[str, LocalDataFiles],
    ) -> None:
        self._node = node
        self._activity = activity

        self.evidence: dict[str, LocalDataFiles] = {}
        self.watched_programs: tuple[WatchedProgram, ...] = ()
        """As in `CheckCache`."""
        self._watched: list[str] = []
        for check in filter(_is_searched, checks):
            self._search(check, previous.get(check.resource))

    def add_to(self, report: StartReport) -> None:
        """Add the result to this node's *report*."""
        if self.evidence:
            report["local_data"] = list_directories(self.evidence)
        if self._watched:
            report["watched_data"] = self._watched

    def _search(self, check: StartCheck, earlier: LocalDataFiles | None) -> None:
        id = check.resource
        storage = _describe_storage(check, self._node)

        # Evidence lasts as long as its file. Otherwise a restart would turn the status green, and
        # so would the very move that has left the data behind.
        files: dict[str, str] = {}
        if earlier is not None and earlier.definition == _describe_definition(check):
            files = {
                directory: path
                for directory, path in earlier.files.items()
                if storage.is_local(os.path.realpath(path)) and os.path.isfile(path)
            }

        # A hold also outlasts this daemon, and a new version of the program.
        files |= _search_mounts(self._activity.held.get(id, ()), storage)

        # A standby is not searched, because a mount may hide its files once the service starts.
        program = None
        if id in self._activity.running:
            with suppress(PcsxError):  # the unit's own checks report that systemd does not respond
                inputs = agents.find_inputs(check, self._node)
                program = WatchedProgram(check, inputs.data_paths, inputs.run_unit)
                files |= _search_program(program, self._node, storage)

        if files:
            self.evidence[id] = LocalDataFiles(_describe_definition(check), _outermost(files))

        if id in self._activity.watched:
            if program is not None or (files and id in self._activity.held):
                self._watched.append(id)
            if program is not None and not files:
                self.watched_programs += (program,)


def find_first_data(
    programs: Sequence[WatchedProgram], node: MachineFacts
) -> dict[str, LocalDataFiles]:
    """Return the evidence for those of *programs* that have local data by now."""
    evidence = {}
    for program in programs:
        check = program.check
        with suppress(PcsxError):
            if files := _search_program(program, node, _describe_storage(check, node)):
                evidence[check.resource] = LocalDataFiles(
                    _describe_definition(check), _outermost(files)
                )
    return evidence


def _describe_definition(check: StartCheck) -> str:
    return repr((check.agent, check.params, check.mounts, check.links, check.providers))


def _search_program(
    program: WatchedProgram, node: MachineFacts, storage: FileSystems
) -> dict[str, str]:
    """Return a data file of the running *program* for each directory that has one."""
    if program.check.agent in SCHEDULED_AGENTS:
        return _search_last_run(program, node, storage) if program.run_unit else {}

    files = _search_mounts(program.data_paths, storage)
    if program.check.agent not in CONTAINER_AGENTS:
        files |= _search_unit(program.check, node, storage)
    return files


def _is_searched(check: StartCheck) -> bool:
    # Each instance of a clone has its own files, and a web server's are only buffers.
    if check.is_clone or check.agent[2].removesuffix(".service") in WEB_SERVERS:
        return False
    unit = unit_of_resource(check.agent, check.resource)
    is_program = unit.endswith(".service") or check.agent in (*CONTAINER_AGENTS, *SCHEDULED_AGENTS)
    return is_program and not is_data_dispensable(check.meta)


def _describe_storage(check: StartCheck, node: MachineFacts) -> FileSystems:
    return FileSystems(
        mounted=parse_mounts(node.lines("/proc/self/mounts")),
        fstab=parse_mounts(node.lines("/etc/fstab")),
        moving=tuple(map(os.path.realpath, check.mounts)),
        has_providers=bool(check.storage or check.providers),
    )


def _outermost(files: Mapping[str, str]) -> dict[str, str]:
    """Return *files* without the directories that are inside of another one."""
    kept: dict[str, str] = {}
    for directory in sorted(files):
        if len(kept) < DIRECTORIES_MAX and not any(is_within(directory, top) for top in kept):
            kept[directory] = files[directory]
    return kept


def _search_mounts(paths: Sequence[str], storage: FileSystems) -> dict[str, str]:
    """Return a data file for each of the *paths*, such as a container's mounts, that has one."""
    files = {}
    for path in filter(storage.is_local, paths):
        root = os.path.realpath(path)
        if storage.is_local(root) and (file := _find_file(root, storage)):
            files[root] = file
    return files


def _search_unit(check: StartCheck, node: MachineFacts, storage: FileSystems) -> dict[str, str]:
    """Return a data file of the running resource for each directory that has one."""
    unit_name = unit_of_resource(check.agent, check.resource)
    unit = node.unit_properties("unit-data", unit_name)
    pids = _list_processes(unit.get("ControlGroup", ""))

    # This is when the start began, so what the program wrote while it was starting counts too.
    started_s = _read_time(unit, "InactiveExitTimestampMonotonic")

    paths = [f"/var/lib/{name}" for name in unit.get("StateDirectory", "").split()]
    paths += (path.lstrip("-+") for path in unit.get("ReadWritePaths", "").split())

    # If the service has storage of its own, old files are what its package or a migration left, and
    # the customary directories may belong to another instance of the program.
    has_storage = bool(check.mounts or check.storage)
    if not has_storage:
        paths.append(f"/var/lib/{unit_name.removesuffix('.service').partition('@')[0]}")
    for pid in pids:
        paths += _referenced_paths(pid, with_customary=not has_storage)

    uids = _list_uids(pids)
    has_root = not uids or 0 in uids

    def is_written(status: os.stat_result) -> bool:
        # An administrator's deployment into the program's directory is not its data.
        return status.st_mtime > started_s and (has_root or status.st_uid != 0)

    files = {}
    for root in _choose_roots(paths, storage):
        if not has_storage and data_files.is_state_directory(root) and os.path.isdir(root):
            if path := _find_file(root, storage):
                files[root] = path
        elif path := _find_file(root, storage, is_written):
            files[_top_directory(path, root)] = path

    def is_written_by_program(status: os.stat_result) -> bool:
        # A configuration also names the directories of other programs, such as a database's.
        return is_written(status) and status.st_uid in uids

    sources = [*sources_by_name(unit_name), *(path for pid in pids for path in _list_inputs(pid))]
    for root in _choose_roots(find_configured_paths(sources, storage), storage):
        if path := _find_file(root, storage, is_written_by_program):
            files.setdefault(_top_directory(path, root), path)

    for pid in pids:
        for path in _files_open_for_writing(pid):
            if data_files.is_data(path) and storage.is_local(path) and os.path.isfile(path):
                files.setdefault(os.path.dirname(path), path)
    return files


def _search_last_run(
    program: WatchedProgram, node: MachineFacts, storage: FileSystems
) -> dict[str, str]:
    """Return a file that a job's last run has left, for each of its directories that has one."""
    unit = node.unit_properties("unit-data", program.run_unit)
    began_s = _read_time(unit, "InactiveExitTimestampMonotonic")
    ended_s = _read_time(unit, "InactiveEnterTimestampMonotonic")

    # A run that is in progress may still upload and delete its files.
    if not int(unit.get("InactiveExitTimestampMonotonic") or 0) or ended_s < began_s:
        return {}

    uid = _find_uid(unit.get("User", ""))

    def is_output(status: os.stat_result) -> bool:
        # The job may only read the directory, while its service writes there. A copy can keep its
        # original's modification time, but not the time of the inode.
        is_of_run = began_s - _TIME_ERROR_S <= status.st_ctime <= ended_s + _TIME_ERROR_S
        return is_of_run and status.st_uid == uid

    files = {}
    paths = [
        *program.data_paths,
        *(f"/var/lib/{name}" for name in unit.get("StateDirectory", "").split()),
    ]
    for root in _choose_roots(paths, storage):
        if path := _find_file(root, storage, is_output):
            files[_top_directory(path, root)] = path
    return files


def _read_time(unit: Mapping[str, str], name: str) -> float:
    """Return the monotonic timestamp *name* of a *unit* as Unix time."""
    return time.time() - time.monotonic() + int(unit.get(name) or 0) / 1e6


def _find_uid(user: str) -> int | None:
    with suppress(KeyError):
        return int(user) if user.isdecimal() else pwd.getpwnam(user or "root").pw_uid
    return None


def _list_processes(cgroup: str) -> list[str]:
    """Return the ids of the processes in the control group *cgroup* and below it."""
    if not cgroup.strip("/"):  # the root group has all processes of the machine
        return []

    pids: list[str] = []
    for root in _CGROUP_ROOTS:
        for directory, _, _ in islice(os.walk(root + cgroup), PROCESSES_MAX):
            with suppress(OSError):
                pids += Path(directory, "cgroup.procs").read_text().split()
    return [*dict.fromkeys(pids)][:PROCESSES_MAX]


def _list_uids(pids: Sequence[str]) -> set[int]:
    """Return the users as which the processes *pids* create files."""
    uids: set[int] = set()
    for pid in pids:
        with suppress(OSError):
            status = Path(f"/proc/{pid}/status").read_bytes()
            uids.update(map(int, re.findall(rb"(?m)^Uid:\s+\d+\s+(\d+)", status)))
    return uids


def _files_open_for_writing(pid: str) -> Iterator[str]:
    # A process can exit, or close a file, at any time.
    with suppress(OSError), os.scandir(f"/proc/{pid}/fd") as descriptors:
        for descriptor in islice(descriptors, DESCRIPTORS_MAX):
            if descriptor.name in ("1", "2"):  # redirected output is a log
                continue
            with suppress(OSError):
                # The mode of the link says how the file was opened.
                if descriptor.stat(follow_symlinks=False).st_mode & stat.S_IWUSR:
                    target = os.readlink(descriptor.path)
                    if target.startswith("/"):
                        yield target


class _ProcessStart(NamedTuple):
    """What a process was started with. *values* are those of its arguments and variables."""

    program: str
    directory: str
    home: str
    values: list[str]


def _read_start(pid: str) -> _ProcessStart | None:
    try:
        directory = os.readlink(f"/proc/{pid}/cwd")
        program, *arguments = os.fsdecode(Path(f"/proc/{pid}/cmdline").read_bytes()).split("\0")
        variables = os.fsdecode(Path(f"/proc/{pid}/environ").read_bytes()).split("\0")
    except OSError:  # it has exited
        return None

    environment = dict(variable.partition("=")[::2] for variable in variables)
    home = environment.pop("HOME", "/root")
    values = [argument.rpartition("=")[2] for argument in arguments] + [*environment.values()]
    return _ProcessStart(program, directory, home, values)


def _list_inputs(pid: str) -> list[str]:
    """Return the paths from which a process may have read its settings."""
    if (start := _read_start(pid)) is None:
        return []

    given = (os.path.join(start.directory, value) for value in (*start.values, ".env"))
    return [*map(os.path.normpath, given), *sources_by_name(start.program)]


def _referenced_paths(pid: str, *, with_customary: bool) -> list[str]:
    """Return the paths that a process was given, and the customary ones for its name and user."""
    if (start := _read_start(pid)) is None:
        return []

    home = start.home
    paths = [start.directory, *(value for value in start.values if value.startswith("/"))]
    if not with_customary:
        return paths

    if name := os.path.basename(start.program):
        paths += (f"/var/lib/{name}", f"{home}/.local/share/{name}")
    # The home of a person has many files that are not the program's.
    if data_files.is_state_directory(home) and not data_files.is_shared_home(home):
        paths.append(home)
    return paths


def _choose_roots(paths: Sequence[str], storage: FileSystems) -> list[str]:
    """Return the real paths of those *paths* that are worth a search."""
    roots = []
    for path in dict.fromkeys(paths):
        # Test the name first, because any access to a dead NFS server would hang.
        if not storage.is_local(path):
            continue
        root = os.path.realpath(path)
        is_wanted = root not in roots and data_files.is_searchable(root) and storage.is_local(root)
        if is_wanted and os.path.exists(root):
            roots.append(root)
    return roots[:SEARCHES_MAX]


def _find_file(
    root: str, storage: FileSystems, is_wanted: Callable[[os.stat_result], bool] = lambda _: True
) -> str:
    """Return a data file at or below *root* whose status *is_wanted*, or ""."""
    for path in islice(_walk(root, storage), ENTRIES_MAX):
        if not data_files.is_data(path) or data_files.looks_installed(path):
            continue
        with suppress(OSError):
            status = os.lstat(path)
            is_plain = stat.S_ISREG(status.st_mode) and not status.st_mode & stat.S_IXUSR
            if is_plain and status.st_size and is_wanted(status):
                return path
    return ""


def _walk(root: str, storage: FileSystems) -> Iterator[str]:
    """Yield *root* and the local paths below it, breadth first. Links are not followed."""
    yield root
    mount_points = {mount.point for mount in storage.mounted} | {*storage.moving}
    pending = deque([root])
    while pending:
        with suppress(OSError), os.scandir(pending.popleft()) as entries:
            for entry in entries:
                if entry.path in mount_points and not storage.is_local(entry.path):
                    continue
                yield entry.path
                if entry.is_dir(follow_symlinks=False) and data_files.is_searchable(entry.path):
                    pending.append(entry.path)


def _top_directory(path: str, root: str) -> str:
    """Return the subdirectory of *root* that contains the file *path*, or else its directory."""
    first, separator, _ = os.path.relpath(path, root).partition("/")
    return os.path.join(root, first) if separator else os.path.dirname(path)
