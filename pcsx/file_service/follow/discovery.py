"""Find the files that follow a resource: its sources, and whatever those name or link to."""

import glob
import os
from collections import deque
from typing import Final

from pcsx.errors import Failed
from pcsx.file_service.follow import certbot
from pcsx.files.local_files import locate_file
from pcsx.readiness.drift import is_accepted
from pcsx.readiness.machine.config_sources import (
    BINARY_HEADERS,
    can_be_configuration,
    can_be_copied,
    can_be_named,
    list_named_paths,
)
from pcsx.readiness.machine.needs import is_within
from pcsx.readiness.round_model import FileCoverage

FILES_MAX: Final = 1000
BYTES_MAX: Final = 16 << 20
"""The limits for one resource."""
UNNAMED_BYTES_MAX: Final = 1 << 20
"""A larger file counts as data, unless it is a source itself."""

type Stamp = tuple[int, ...]
"""A value that changes whenever a file does. Its first number is the time of that, in ns."""


def read_stamp(path: str) -> Stamp:
    try:
        status = os.lstat(path)
    except OSError:
        return (0,)
    return status.st_ctime_ns, status.st_ino, status.st_size


def can_follow(path: str, coverage: FileCoverage) -> bool:
    """Return whether *path* may be written on this node, wherever its directory leads."""

    def is_excluded(form: str) -> bool:
        is_moving = any(is_within(form, directory) for directory in coverage.moving)
        return is_moving or is_accepted(form, coverage.ignored) or not can_be_copied(form)

    if is_excluded(path):
        return False
    directory, name = os.path.split(path)
    return not is_excluded(os.path.join(os.path.realpath(directory), name))


class FileSearch:
    """One search for the files of *coverage*."""

    def __init__(self, coverage: FileCoverage) -> None:
        self.files: list[str] = []
        self.stamps: dict[str, Stamp] = {}
        """Everything whose change could alter the result, including what does not exist."""
        self.failures: list[str] = []

        self._coverage = coverage
        self._bytes = 0
        self._queue = deque(coverage.sources)

        while self._queue:
            path = self._queue.popleft()
            if len(self.files) >= FILES_MAX or self._bytes > BYTES_MAX:
                self.failures.append(f"{path} is beyond the limit of files")
                break

            try:
                self._visit(path)
            except OSError as error:
                self.failures.append(f"{path} cannot be read ({error.strerror})")
            except Failed as error:
                self.failures.append(str(error))

    def _visit(self, path: str) -> None:
        if path in self.stamps or not can_follow(path, self._coverage):
            return
        self.stamps[path] = read_stamp(path)

        is_source = path in self._coverage.sources
        if os.path.isdir(path):
            # A link may lead in a circle, or to logs and modules, as in /etc/httpd.
            if is_source or not os.path.islink(path):
                self._visit_directory(path)
        elif os.path.islink(path):
            self.files.append(path)
            if target := locate_file(path).target:
                self._queue.append(target)
            self._queue += certbot.list_lineage(path)
        elif os.path.isfile(path) and (is_source or os.path.getsize(path) <= UNNAMED_BYTES_MAX):
            self._visit_file(path)

    def _visit_directory(self, directory: str) -> None:
        self.stamps[f"{directory}/"] = read_stamp(f"{directory}/")  # the target, if it is a link
        for name in sorted(os.listdir(directory)):
            path = os.path.join(directory, name)
            if name != ".git" and can_be_configuration(path):
                self._queue.append(path)

    def _visit_file(self, path: str) -> None:
        with open(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
            content = file.read(UNNAMED_BYTES_MAX)
        if content.startswith(BINARY_HEADERS):
            return

        self.files.append(path)
        self._bytes += os.path.getsize(path)
        self._queue += certbot.list_accounts(path, content)

        for pattern in list_named_paths(content):
            if "*" in pattern:
                directory = os.path.dirname(pattern.partition("*")[0]) + "/"
                self.stamps.setdefault(directory, read_stamp(directory))
                self._queue += filter(can_be_named, sorted(glob.glob(pattern)))
            else:
                self._queue.append(pattern)
