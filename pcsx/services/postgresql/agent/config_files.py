"""Read and replace the administrator's configuration files, preserving every byte."""

import os
from collections.abc import Iterator
from typing import Final, NamedTuple

from pcsx.services.ocf.files import read_exactly
from pcsx.system.files import write_atomically

from .settings import INCLUDES, parse_line, quoted

_DEPTH_MAX: Final = 8
"""PostgreSQL allows ten levels of includes, and the agent's own files take two."""


class ConfigLine(NamedTuple):
    """A line of a configuration file. Without a *number*, *file* may describe another source."""

    text: str
    file: str
    number: int = 0

    @property
    def origin(self) -> str:
        return f"{self.file} line {self.number}" if self.number else self.file


def replace_durably(path: str, text: str) -> bool:
    """Write *text* atomically and durably, keeping mode and symlinks; return whether it changed."""
    path = os.path.realpath(path)
    exists = os.path.exists(path)
    if exists and read_exactly(path) == text:
        return False
    write_atomically(path, os.fsencode(text), mode=os.stat(path).st_mode if exists else 0o600)
    return True


def expand_includes(path: str, depth: int = 0) -> Iterator[ConfigLine]:
    """Yield the lines of a postgresql.conf and of the files that it includes, without comments.

    An include that cannot be followed is kept, so that PostgreSQL reports the error.
    """
    if depth > _DEPTH_MAX:
        yield ConfigLine("includes are nested too deeply", path)
        return
    if not os.path.isfile(path) or not os.access(path, os.R_OK):
        yield ConfigLine(f"include {quoted(path)}", path)
        return

    for number, line in enumerate(read_exactly(path).split("\n"), 1):
        if line.lstrip()[:1] in ("", "#"):
            continue

        directive, name = parse_line(line) or ("", "")
        target = os.path.normpath(os.path.join(os.path.dirname(path), name))
        if directive not in INCLUDES or not name.strip():
            yield ConfigLine(line, path, number)
        elif directive != "include_dir":
            if directive == "include" or os.access(target, os.R_OK):
                yield from expand_includes(target, depth + 1)
        elif os.path.isdir(target) and os.access(target, os.R_OK):
            for entry in sorted(os.listdir(target)):
                is_config = entry.endswith(".conf") and not entry.startswith(".")
                if is_config and not os.path.isdir(f"{target}/{entry}"):
                    yield from expand_includes(f"{target}/{entry}", depth + 1)
        else:
            yield ConfigLine(f"include_dir {quoted(target)}", path, number)
