"""Read redis.conf as the server does, also after `CONFIG REWRITE` has quoted its values."""

import os
import re
from collections.abc import Callable, Iterable
from typing import Final

type Settings = dict[str, list[str]]
"""The arguments of the last line of each directive. `_REPEATED` have those of all lines."""

_WORD: Final = re.compile(r""""((?:\\.|[^"\\])*)"|'((?:\\'|[^'])*)'|(\S+)""")
_ESCAPES: Final = {b"n": b"\n", b"r": b"\r", b"t": b"\t", b"b": b"\b", b"a": b"\a"}
_REPEATED: Final = ("include", "rename-command")
_ALIASES: Final = {
    "primaryauth": "masterauth",
    "primaryuser": "masteruser",
    "slaveof": "replicaof",
    "min-slaves-to-write": "min-replicas-to-write",
}


def parse_settings(path: str, lines_of: Callable[[str], Iterable[str]], depth: int = 0) -> Settings:
    """Return the settings in *path* and its includes. *lines_of* reads the files of a pattern."""
    settings: Settings = {}
    for line in filter(None, map(str.strip, lines_of(path))):
        if line.startswith("#"):
            continue
        name, *words = map(_unquote, _WORD.finditer(line))
        additions = [(_ALIASES.get(name.lower(), name.lower()), words)]
        if name.lower() == "include" and words and depth < 5:
            additions += parse_settings(words[0], lines_of, depth + 1).items()
        for directive, arguments in additions:
            earlier = settings.get(directive, []) if directive in _REPEATED else []
            settings[directive] = [*earlier, *arguments]
    return settings


def _unquote(word: re.Match[str]) -> str:
    def unescape(escape: re.Match[bytes]) -> bytes:
        return bytes([int(escape[1], 16)]) if escape[1] else _ESCAPES.get(escape[2], escape[2])

    if word[1] is None:
        return word[3] or word[2].replace("\\'", "'")
    return os.fsdecode(re.sub(rb"\\(?:x([0-9a-fA-F]{2})|(.))", unescape, os.fsencode(word[1])))


def value_of(settings: Settings, name: str, default: str = "") -> str:
    """Return the first argument of the directive *name*."""
    return next(iter(settings.get(name, ())), default)


def renamed_commands(settings: Settings) -> dict[str, str]:
    """Return the new name of each renamed command; an empty one if it is disabled."""
    words = settings.get("rename-command", [])
    return dict(zip(map(str.upper, words[::2]), words[1::2], strict=False))


def choose_tls_port(port: str) -> str:
    """Return the default port for encrypted replication, beside the ordinary *port*."""
    number = int(port)
    return str(number + 10_000 if number + 10_000 < 65_536 else number - 10_000)
