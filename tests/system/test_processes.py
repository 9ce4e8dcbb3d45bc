"""Only a service of this machine is detected, and nothing that merely has its name."""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from pcsx.system.processes import running_services
from tests.waiting import until

NAME = f"service-{os.getpid()}"
type Start = Callable[..., None]


def has_process(name: str) -> bool:
    for file in Path("/proc").glob("[0-9]*/comm"):
        with suppress(OSError):  # the process has just exited
            if file.read_bytes() == f"{name}\n".encode():
                return True
    return False


@pytest.fixture
def start() -> Iterator[Start]:
    """Return a function that starts a process called NAME, behind a *wrapper* command."""
    with tempfile.TemporaryDirectory() as directory:
        Path(directory).chmod(0o755)
        program = shutil.copy("/bin/sh", Path(directory, NAME))
        processes = []

        def start(*wrapper: str, option: str = "-f") -> None:
            command = [*wrapper, str(program), "-c", "read line", option]
            processes.append(subprocess.Popen(command, stdin=subprocess.PIPE))
            until(lambda: has_process(NAME) or processes[0].poll() is not None, 30, "it starts")
            if processes[0].poll() is not None:
                pytest.skip(f"{wrapper[0]} is not permitted here")

        yield start
        for process in processes:
            process.communicate(b"\n")


def test_service_is_found(start: Start):
    assert running_services([NAME]) == []
    start()
    assert running_services([NAME, "other"]) == [NAME]


def test_service_with_its_own_mount_namespace_is_found(start: Start):
    start("unshare", "--mount")
    assert running_services([NAME]) == [NAME]


@pytest.mark.parametrize("option", ["--features", "-$"])
def test_query_of_an_agent_is_ignored(start: Start, option: str):
    start(option=option)
    assert running_services([NAME]) == []


@pytest.mark.parametrize(
    "wrapper", ["unshare --net", "unshare --pid --fork", "setpriv --reuid=65533"]
)
def test_process_of_a_container_or_another_user_is_ignored(start: Start, wrapper: str):
    start(*wrapper.split())
    assert running_services([NAME]) == []
