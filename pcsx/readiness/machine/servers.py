"""The types for the configuration tests of servers, such as `nginx -t`.

A server's own test does not check its ports, directories and certificates. So a `ServerTest` also
reads the configuration of the start command, and collects these in a `ServerConfig`: `listen 443
ssl;` becomes the listener `("0.0.0.0", 443)`. It skips what it does not understand.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import field
from itertools import pairwise
from posixpath import dirname, join
from typing import Final, NamedTuple

from pcsx.common.lean import dataclass
from pcsx.readiness.machine.facts import MachineFacts

_FILES_MAX: Final = 2000
_ANY_ADDRESS: Final = ("", "*")


@dataclass(slots=True)
class ServerConfig:
    """What a server's configuration needs at startup, beyond what its own test checks."""

    files: list[str] = field(default_factory=list)
    """The paths to watch: a change to any of them makes the checks run again."""
    listeners: list[tuple[str, int]] = field(default_factory=list)
    """The address and the number of each TCP port."""
    directories: list[str] = field(default_factory=list)
    """The directories that must exist, such as HAProxy's chroot."""
    socket_directories: list[str] = field(default_factory=list)
    """The directories of its UNIX sockets, which the start command may create."""
    sources: list[str] = field(default_factory=list)
    """The paths of the configuration itself, without certificates."""
    certificates: list[str] = field(default_factory=list)
    key_pairs: list[tuple[str, str]] = field(default_factory=list)
    """The certificate and key files that the server loads at startup, but not in its own test."""
    document_roots: list[str] = field(default_factory=list)
    unreadable: list[str] = field(default_factory=list)
    """Listen addresses that could not be parsed, such as those with a variable or a host name."""

    def add_listener(self, text: str, *, any_hosts: Sequence[str] = ("0.0.0.0",)) -> None:
        """Add `[ADDRESS:]PORT`. Without an address, the server listens on *any_hosts*."""
        match = re.fullmatch(r"(?:\[?([0-9a-fA-F.:]*|\*)\]?:)?(\d{1,5})", text, re.ASCII)
        if match is None or not 0 < int(match[2]) < 1 << 16:
            self.unreadable.append(text)
            return
        hosts = any_hosts if (match[1] or "") in _ANY_ADDRESS else (match[1],)
        self.listeners += ((host, int(match[2])) for host in hosts)

    def read(self, node: MachineFacts, pattern: str) -> Iterator[str]:
        """Yield the non-empty lines of the files that match *pattern*, and record those files.

        Each file is read only once, which also ends a circular include.
        """
        is_glob = re.search(r"[*?\[]", pattern) is not None
        if is_glob:
            self.files.append(dirname(pattern))  # a new file there changes the configuration
        self.sources.append(dirname(pattern) if is_glob else pattern)
        for path in node.paths(pattern):
            if path not in self.files and len(self.files) < _FILES_MAX:
                self.files.append(path)
                self.sources.append(path)
                if node.kind(path) == "directory":
                    yield from self.read(node, join(path, "*"))
                else:
                    for line in node.lines(escape_glob(path)):
                        yield re.sub(r"\s#.*", "", line)

    def add_socket(self, endpoint: str) -> None:
        """Add the directory of HAProxy's *endpoint* if that is a UNIX socket without a variable."""
        path = endpoint.removeprefix("unix@")
        if path.startswith("/") and "$" not in path:
            self.socket_directories.append(dirname(path))

    def add_document_root(self, path: str) -> None:
        """Add a directory that the server serves, unless its name has a variable."""
        if path.startswith("/") and "$" not in path:
            self.document_roots.append(path)


def escape_glob(path: str) -> str:
    """Return a pattern that matches only *path*."""
    return re.sub(r"[*?\[]", r"[\g<0>]", path)


def option_values(argv: Sequence[str], option: str) -> list[str]:
    """Return the word after each *option* in *argv*."""
    return [value for name, value in pairwise(argv) if name == option]


class ServerTest(NamedTuple):
    """How to make a server test its configuration without starting."""

    programs: tuple[str, ...]
    """The names of its executable."""
    test_options: tuple[str, ...]
    kept_options: tuple[str, ...]
    """The options of the start command that the test also needs. Each takes a value."""
    error: str
    """A pattern for the error in the test's output, as its first group."""
    noise: str
    """A pattern for the output lines that are not errors."""
    read: Callable[[MachineFacts, Sequence[str]], ServerConfig]

    def test_command(self, argv: Sequence[str]) -> list[str]:
        """Return the command that tests the configuration of the start command *argv*."""
        kept = [word for pair in pairwise(argv) if pair[0] in self.kept_options for word in pair]
        # Apache also accepts `-DNAME` as one word.
        defines = [word for word in argv if "-D" in self.kept_options and re.match(r"-D.", word)]
        return [argv[0], *self.test_options, *kept, *defines]

    def errors_in(self, output: str) -> str:
        """Return *output* without warnings, whose paths and addresses could wrongly excuse a
        failure.
        """
        return "\n".join(line for line in output.splitlines() if not re.search(self.noise, line))

    def first_error(self, output: str) -> str:
        """Return the first error in *output* as one line, or an empty string."""
        match = re.search(self.error, self.errors_in(output))
        return " ".join(match[1].split()).rstrip(". ") if match else ""
