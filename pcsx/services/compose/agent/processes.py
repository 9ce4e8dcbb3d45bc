"""Ask the kernel about the processes of containers, for when their engine does not answer.

Docker's containers survive its daemon after a crash, or with `live-restore`.
"""

import json
import os
import re
import signal
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple, NotRequired, TypedDict

from pcsx.services.compose.agent.containers import PROJECT_LABEL
from pcsx.services.compose.config import DOCKER
from pcsx.text.typed_json import decode

PROC: Final = Path("/proc")
DAEMON_SETTINGS: Final = Path("/etc/docker/daemon.json")

_DOCKER_CGROUP: Final = re.compile(r"/docker[-/]([0-9a-f]{64})")
_PODMAN_CGROUP: Final = re.compile(r"/libpod-(?:payload-)?([0-9a-f]{64})")

DaemonSettings = TypedDict(
    "DaemonSettings",
    {"data-root": str, "iptables": bool, "firewall-backend": str, "exec-opts": list[str]},
    total=False,
)


class _Labels(TypedDict):
    Labels: dict[str, str] | None


class _ContainerFile(TypedDict):
    Config: _Labels
    HasBeenManuallyStopped: NotRequired[bool]


class ContainerProcesses(NamedTuple):
    """The processes that are in the stack's containers, and whether others might be."""

    pids: list[int]
    has_unknown: bool

    @property
    def may_be_running(self) -> bool:
        return bool(self.pids) or self.has_unknown


def find_processes(engine: str, project: str) -> ContainerProcesses:
    """Return the processes of *project*."""
    pattern = _DOCKER_CGROUP if engine == DOCKER else _PODMAN_CGROUP
    by_container: dict[str, list[int]] = {}
    for pid, cgroups in _read_all("cgroup"):
        if (container := pattern.search(cgroups)) and not _is_zombie(pid):
            by_container.setdefault(container[1], []).append(pid)

    pids = []
    has_unknown = False
    for id, members in by_container.items():
        owner = _read_docker_project(id) if engine == DOCKER else None
        if owner is None:
            has_unknown = True
        elif owner == project:
            pids += members
    return ContainerProcesses(pids, has_unknown)


def is_daemon_running() -> bool:
    """Return whether Docker's daemon exists, and so could still act on an earlier request."""
    return find_daemon() is not None


def find_daemon() -> int | None:
    """Return the pid of Docker's daemon. A daemon inside of a container was started after it."""
    pids = (pid for pid, name in _read_all("comm") if name == "dockerd\n" and not _is_zombie(pid))
    return min(pids, default=None)


def send_signal(pids: list[int], number: signal.Signals) -> None:
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def kill_tree(pid: int) -> None:
    """Kill our child *pid* and its descendants."""
    send_signal([pid], signal.SIGSTOP)
    for children in (PROC / str(pid)).glob("task/*/children"):
        with suppress(OSError):
            for child in children.read_text().split():
                kill_tree(int(child))
    send_signal([pid], signal.SIGKILL)


def _read_all(file: str) -> Iterator[tuple[int, str]]:
    for name in filter(str.isdecimal, os.listdir(PROC)):
        with suppress(FileNotFoundError, ProcessLookupError):  # a process can exit at any time
            yield int(name), (PROC / name / file).read_text(errors="replace")


def _is_zombie(pid: int) -> bool:
    """Return whether the process has exited. Its first thread alone may do so early."""
    try:
        status = (PROC / str(pid) / "status").read_text(errors="replace")
    except FileNotFoundError, ProcessLookupError:
        return True
    return "\nState:\tZ" in status and "\nThreads:\t1\n" in status


def was_stopped_by_hand(id: str) -> bool:
    """Return whether Docker has been asked to stop a container, which its API does not show."""
    config = _read_docker_config(id)
    return config is not None and config.get("HasBeenManuallyStopped", False)


def _read_docker_project(id: str) -> str | None:
    """Return the project of a container from Docker's files; "" if it has none, None if unknown."""
    config = _read_docker_config(id)
    return None if config is None else (config["Config"]["Labels"] or {}).get(PROJECT_LABEL, "")


def _read_docker_config(id: str) -> _ContainerFile | None:
    root = read_daemon_settings().get("data-root") or "/var/lib/docker"
    try:
        text = Path(root, "containers", id, "config.v2.json").read_bytes()
        return decode(_ContainerFile, json.loads(text))
    except OSError, ValueError:
        return None


def read_daemon_settings() -> DaemonSettings:
    """Return what Docker's configuration file sets, which is nothing if it has none."""
    try:
        return decode(DaemonSettings, json.loads(DAEMON_SETTINGS.read_bytes()))
    except OSError, ValueError:
        return {}
