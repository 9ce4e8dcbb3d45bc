"""Computes the digests that `readiness.drift` compares, for the files that cannot follow a service.

The digests are keyed, because every member and client receives them. With a plain hash, they could
test guesses of a password in an environment file.
"""

import hmac
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from pcsx.common.readiness_model import ConfigDigests, SourceDigest
from pcsx.readiness.drift import IGNORE_FILES, is_accepted
from pcsx.readiness.machine.config_sources import (
    BINARY_HEADERS,
    VOLATILE_DIRECTORIES,
    can_be_configuration,
    listed_in_meta,
    without_comments,
)
from pcsx.readiness.start_checks import StartCheck
from pcsx.text.plain_text import one_line

SOURCES_MAX: Final = 60
ENTRIES_MAX: Final = 1000
BYTES_MAX: Final = 16 << 20
"""The limits for one resource. What exceeds them is reported as not compared."""
FILE_BYTES_MAX: Final = 1 << 20
"""In a directory, a larger file counts as data. If it is named, its start and size are compared."""


class _LimitExceeded(Exception):
    """The configuration of a resource has too many files or bytes."""


class ConfigReader:
    """Reads the configuration of the resource of *check*, except what *moves_with_service*."""

    def __init__(
        self, check: StartCheck, key: bytes, moves_with_service: Callable[[str], bool]
    ) -> None:
        self._resource = check.resource
        self._key = key
        self._moves_with_service = moves_with_service
        self._ignored = listed_in_meta(check, IGNORE_FILES)
        self._entries_left = ENTRIES_MAX
        self._bytes_left = BYTES_MAX
        self.failures: list[str] = []
        """Why a source could not be compared."""

    def read(self, sources: Sequence[str], *, is_running: bool) -> ConfigDigests:
        """Return the digests of *sources*. One that cannot be read in full is left out."""
        wanted = [source for source in sources if not self._is_excluded(source)]
        if len(wanted) > SOURCES_MAX:
            self.failures.append(f"{wanted[SOURCES_MAX]} was not compared (too many files)")

        digests = {}
        for source in wanted[:SOURCES_MAX]:
            if not source.startswith("/"):
                self.failures.append(f"{source} was not compared (not an absolute path)")
                continue
            try:
                digests[_printable(source)] = self._digest_source(source)
            except _LimitExceeded:
                self.failures.append(f"{source} was not compared (too many or too large files)")
            except OSError as error:
                self.failures.append(f"{source} was not compared ({error.strerror})")

        basis = self._digest(repr(self._ignored).encode())
        return ConfigDigests(
            is_running=is_running, basis=basis, ignored=self._ignored, sources=digests
        )

    def digest_versions(self, versions: Mapping[str, str]) -> dict[str, SourceDigest]:
        """Return a source without files for each of the *versions*, such as those of images."""
        return {
            _printable(name): SourceDigest(self._digest(version.encode()), None)
            for name, version in versions.items()
            if not is_accepted(name, self._ignored)
        }

    def _is_excluded(self, path: str) -> bool:
        return is_accepted(path, self._ignored) or self._moves_with_service(path)

    def _digest_source(self, source: str) -> SourceDigest:
        paths = self._walk(source) if os.path.isdir(source) else [source]
        files = {}
        for path in paths:
            if content := self._read_content(path):
                # With the path in it, a digest does not show that two files have the same content.
                files[_printable(path)] = self._digest(os.fsencode(path) + b"\0" + content)

        total = self._digest("".join(files.values()).encode()) if files else ""
        return SourceDigest(total, files)

    def _walk(self, directory: str) -> Iterator[str]:
        """Yield the configuration files below *directory*, in the same order on every node."""
        for name in sorted(os.listdir(directory)):
            path = os.path.join(directory, name)
            if name == ".git" or not can_be_configuration(path) or self._is_excluded(path):
                continue

            self._entries_left -= 1
            if self._entries_left < 0:
                raise _LimitExceeded

            if os.path.isfile(path):
                is_volatile = os.path.realpath(path).startswith(VOLATILE_DIRECTORIES)
                if not is_volatile and os.path.getsize(path) <= FILE_BYTES_MAX:
                    yield path
            # A link may lead in a circle, or to logs and modules, as in /etc/httpd.
            elif os.path.isdir(path) and not os.path.islink(path):
                yield from self._walk(path)

    def _read_content(self, path: str) -> bytes:
        """Return what is compared of the file *path*; nothing if it is absent or a binary."""
        if not os.path.isfile(path):  # opening a pipe would block
            return b""
        with open(path, "rb") as file:
            content = file.read(FILE_BYTES_MAX)
            size = os.fstat(file.fileno()).st_size
        if content.startswith(BINARY_HEADERS):
            return b""

        self._bytes_left -= len(content)
        if self._bytes_left < 0:
            raise _LimitExceeded

        if size > FILE_BYTES_MAX:
            return b"%d %b" % (size, content)
        return without_comments(content)

    def _digest(self, data: bytes) -> str:
        return hmac.digest(self._key, f"{self._resource}\0".encode() + data, "sha256")[:8].hex()


def _printable(path: str) -> str:
    return one_line(os.fsencode(path).decode(errors="replace"))
