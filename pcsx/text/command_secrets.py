"""Finds the secrets in a command line, such as the command of a health check.

A password can be a separate argument (`--password X`), and can be nested in several levels of shell
quoting (`sh -c "PGPASSWORD='x' psql"`). The line is therefore split the way a shell would.
"""

import re
from collections.abc import Collection, Iterator, Sequence
from typing import Final

from pcsx.values import is_secret

type Span = tuple[int, int]

_NESTING_MAX: Final = 4
_PART: Final = r"""(?s)(\s+)|'([^']*)'?|"((?:\\.|[^"\\])*+)"?|\\(.?)|([^\s'"\\]+)"""
"""Whitespace, a single- or double-quoted string, an escaped character, or bare characters."""
_ASSIGNMENT: Final = r"-{0,2}([\w.-]++)="
_OPTION: Final = r"--(?!(?:no|show|hide|ask|skip|with|without|use|keep)-)([\w-]+)"
"""A long option that may take a value. The excluded prefixes indicate flags."""
_HEADER: Final = r"(?i)(?:--header=|-H)?([\w-]++):\s*+(?:(?:basic|bearer|token|digest)\s++)?"
_LOGIN: Final = r"(?:-u|--user=)?[^:\s]*+:"
_PASSWORD_OPTIONS: Final = {
    "redis-cli": "-a",
    "valkey-cli": "-a",
    "ipmitool": "-P",
    "sshpass": "-p",
    "mongosh": "-p",
    "ldapsearch": "-w",
    "ldapwhoami": "-w",
}
"""The short option that takes the password, for programs that are common in health checks."""


def spans_in_line(line: str, also: Collection[str] = (), depth: int = 0) -> Iterator[Span]:
    """Yield the spans of the secrets in the command *line*. *also* has further secret names."""
    words, offsets = _split(line)
    for index, (start, end) in spans_in_words(words, also, depth):
        yield offsets[index][start], offsets[index][end - 1] + 1


def spans_in_words(
    words: Sequence[str], also: Collection[str] = (), depth: int = 0
) -> Iterator[tuple[int, Span]]:
    """Yield the index of each of *words* that contains a secret, and its span in that word."""
    program = ""
    for index, word in enumerate(words):
        previous = words[index - 1] if index else ""
        has_blank = re.search(r"\s", word) is not None
        is_script = has_blank and (previous == "-c" or (previous == "--" and word is words[-1]))
        start = None if is_script else _secret_start(word, previous, program, also)
        if start is not None and start < len(word):
            yield index, (start, len(word))
        elif has_blank and depth < _NESTING_MAX:
            yield from ((index, span) for span in spans_in_line(word, also, depth + 1))
        name = word.rpartition("/")[2]
        if name in _PASSWORD_OPTIONS or name.startswith(("mysql", "mariadb", "curl")):
            program = name


def _secret_start(word: str, previous: str, program: str, also: Collection[str]) -> int | None:
    """Return the offset of a secret that extends to the end of *word*, or None."""
    option = re.fullmatch(_OPTION, previous)
    if option and is_secret(option[1], also) and not word.startswith("-"):
        return 0
    if previous == _PASSWORD_OPTIONS.get(program):
        return 0
    if program.startswith(("mysql", "mariadb")) and word.startswith("-p"):
        return 2
    if program == "curl" and (previous in ("-u", "--user") or word.startswith(("-u", "--user="))):
        login = re.match(_LOGIN, word)
        return login.end() if login else None
    if previous in ("-H", "--header") or word.startswith(("-H", "--header=")):
        header = re.match(_HEADER, word)
        if header and (header[1].lower().endswith("authorization") or is_secret(header[1], also)):
            return header.end()
    assignment = re.match(_ASSIGNMENT, word)
    # In a list such as `password=x;host=db`, only the first value is secret; `redact` finds it.
    if assignment and is_secret(assignment[1], also) and not re.search(r"[,;&][\w-]++=", word):
        return assignment.end()
    return None


def _split(line: str) -> tuple[list[str], list[list[int]]]:
    """Return the words of *line* without quotes, and the offset in *line* of each character."""
    offsets: list[list[int]] = [[]]
    for part in re.finditer(_PART, line):
        group = part.lastindex or 0
        if group == 1:
            offsets.append([])
        elif group == 3 and "\\" in part[3]:
            characters = re.finditer(r'(?s)\\(?=[\\"$`])(.)|(.)', part[3])
            offsets[-1] += [part.start(3) + character.end() - 1 for character in characters]
        else:
            offsets[-1] += range(*part.span(group))
    offsets = [word for word in offsets if word]
    return ["".join(line[offset] for offset in word) for word in offsets], offsets
