"""Format `name=value` pairs for people and for shell commands, with the necessary quoting."""

import re
import shlex
from collections.abc import Iterable

from pcsx.cib.objects.nvpairs import NvBlock


def quoted(value: str) -> str:
    """Return *value*, quoted if it contains whitespace or an equals sign."""
    if not re.search(r"[\s=]", value):
        return value
    if '"' in value and "'" not in value:
        return f"'{value}'"
    inside = value.replace('"', '\\"')
    return f'"{inside}"'


def pair_text(name: str, value: str) -> str:
    """Return `name=value` as text for people."""
    return f"{name}={quoted(value)}"


def pair_word(name: str, value: str) -> str:
    """Return `name=value`, quoted as one word for a shell."""
    return shlex.quote(f"{name}={value}")


def pairs_of(block: NvBlock) -> list[tuple[str, str]]:
    """Return the pairs of *block*, sorted by name."""
    return sorted((pair.name or "", pair.value or "") for pair in block.pairs)


def indented(lines: Iterable[str], by: int = 2) -> list[str]:
    """Return *lines*, indented *by* that many spaces."""
    return [" " * by + line if line else line for line in lines]
