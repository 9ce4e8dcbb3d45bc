"""Redacts secrets from texts and command lines.

A secret is the value of a parameter whose name `is_secret`, or that its agent declares private
(*also*). Within any other value, it is the password in a URL, the value of a `name=value` pair with
such a name, or a password in a command line. Everything that is displayed, recorded or logged must
pass through this module.
"""

import re
import shlex
from collections.abc import Collection, Iterable, Iterator
from itertools import dropwhile, pairwise, repeat, takewhile
from typing import Any, Final

from pcsx.text.command_secrets import spans_in_line, spans_in_words
from pcsx.text.plain_text import one_line
from pcsx.values import is_secret

HIDDEN: Final = "********"
_MIN_HIDDEN_LENGTH: Final = 4
"""Shorter values are not replaced in free text, because they also occur inside other words."""

# The patterns are compiled on first use, because compiling all of them slows startup by 5 %.
_VALUE: Final = r""""(?:\\.|[^"\\])*"|'[^']*'|[^\s"'<>]+"""
_PAIR: Final = rf"(?<![\w-])([\w-]++)(=|\s+value=)({_VALUE})"
_QUOTED_PAIR: Final = r"""(["'])([A-Za-z_][\w-]*)=(?:(?!\1).)*\1"""
"""A quoted `name=value`, as in a shell. Its value may contain spaces."""
_JSON: Final = rf"""(["'])([A-Za-z_][\w.-]*)(\1\s*:\s*)({_VALUE})"""
_ELEMENT: Final = r"""<[A-Za-z](?:=\s*+"[^"<]*+"|=\s*+'[^'<]*+'|[^<>])*+>"""
"""A start tag. The values of its attributes may contain `>`."""
_NAME: Final = r"""\sname\s*=\s*(?:"([^"]*)"|'([^']*)')"""
_XML_VALUE: Final = r"""(\svalue\s*=\s*)("[^"]*"|'[^']*')"""
_IN_URL: Final = r"://[^/:\[]*+:(?!\d*+/)(.+?)@(?![^/,;@]*+@)"
_NAMED: Final = r"(?<![\w-])([\w-]++)="
_INNER_VALUE: Final = r""""[^"]+"|'(?!"'"')[^']+'|(?:(?![,;&][\w-]++=)[^\s"'<>])+"""
"""A value nested in another value, up to whitespace or the next pair of a list."""


def _secret_spans(name: str, value: str, also: Collection[str]) -> list[tuple[int, int]]:
    """Return the sorted, merged spans of the secrets in the *value* of the parameter *name*."""
    if name and is_secret(name, also):
        return [(0, len(value))] if value else []

    candidates = [*_url_passwords(value)] if "://" in value else []
    if name and " " in value:  # an unnamed text may be prose that merely mentions an option
        candidates += spans_in_line(value, also)

    end = 0
    if "=" in value:
        for assignment in re.finditer(_NAMED, value):
            is_new = assignment.start() >= end and is_secret(assignment[1], also)
            if is_new and (inner := re.compile(_INNER_VALUE).match(value, assignment.end())):
                quoted = inner[0][0] in "\"'"
                end = inner.end()
                candidates.append((inner.start() + quoted, end - quoted))

    spans: list[tuple[int, int]] = []
    for start, end in sorted(candidates):
        if spans and start <= spans[-1][1]:
            start, earlier_end = spans.pop()
            end = max(end, earlier_end)
        spans.append((start, end))
    return spans


def _url_passwords(value: str) -> Iterator[tuple[int, int]]:
    """Yield the spans of the passwords in the URLs in *value*, however long they are."""
    for word in re.finditer(r'[^\s"<>]+', value):
        # Ending at the last `@` lets each search succeed, which keeps the time linear.
        end = value.rfind("@", *word.span()) + 1
        yield from (url.span(1) for url in re.compile(_IN_URL).finditer(value, word.start(), end))


def _replace_spans(value: str, spans: list[tuple[int, int]], texts: Iterable[str]) -> str:
    """Return *value* with each of *spans* replaced by the next of *texts*."""
    parts = []
    offset = 0
    for (start, end), text in zip(spans, texts, strict=False):
        parts += [value[offset:start], text]
        offset = end
    return "".join(parts) + value[offset:]


def secrets_in(name: str, value: str, also: Collection[str] = ()) -> list[str]:
    """Return the secrets in the *value* of the parameter *name*. The name may be empty."""
    return [value[start:end] for start, end in _secret_spans(name, value, also)]


def masked(name: str, value: str, also: Collection[str] = ()) -> str:
    """Return the *value* of the parameter *name* with its secrets replaced by asterisks."""
    return _replace_spans(value, _secret_spans(name, value, also), repeat(HIDDEN))


def unmasked(name: str, value: str, former: str, also: Collection[str] = ()) -> str | None:
    """Return *value* with its asterisks replaced by the secrets in its *former* value.

    Return None if the two do not have their secrets under the same names.
    """
    spans = _secret_spans(name, value, also)
    old_spans = _secret_spans(name, former, also)

    def labels(text: str, text_spans: list[tuple[int, int]]) -> list[str]:
        return [re.split(r"[\s/,;&?]", text[:start])[-1] for start, _ in text_spans]

    if len(spans) != len(old_spans) or (
        len(spans) > 1 and labels(value, spans) != labels(former, old_spans)
    ):
        return None
    pairs = zip(secrets_in(name, value, also), secrets_in(name, former, also), strict=True)
    return _replace_spans(value, spans, (new if new.strip("*") else old for new, old in pairs))


def redacted(text: str, also: Collection[str] = ()) -> str:
    """Return *text* with the secrets in `name=value` pairs, XML and JSON replaced by asterisks.

    An `nvpair` without a name is treated as a secret, because only its id says what it sets.
    """

    def mask_pair(match: re.Match[str]) -> str:
        if is_secret(match[1], also):
            return f"{match[1]}{match[2]}{HIDDEN}"
        return f"{match[1]}{match[2]}{_masked_in_quotes(match[1], match[3], also)}"

    def mask_json_entry(match: re.Match[str]) -> str:
        if not is_secret(match[2], also):
            return match[0]
        return f'{match[1]}{match[2]}{match[3]}"{HIDDEN}"'

    def mask_quoted_pair(match: re.Match[str]) -> str:
        hidden = f"{match[1]}{match[2]}={HIDDEN}{match[1]}"
        return hidden if is_secret(match[2], also) else match[0]

    def mask_element(match: re.Match[str]) -> str:
        name = re.search(_NAME, match[0])
        if name is None and match[0].split(maxsplit=1)[0] != "<nvpair":
            return match[0]
        if name is not None and not is_secret(name[1] or name[2] or "", also):
            return match[0]
        return re.sub(_XML_VALUE, rf'\1"{HIDDEN}"', match[0])

    if "=" in text:
        text = re.sub(
            _PAIR,
            mask_pair,
            re.sub(_QUOTED_PAIR, mask_quoted_pair, re.sub(_ELEMENT, mask_element, text)),
        )
    return masked("", re.sub(_JSON, mask_json_entry, text) if ":" in text else text, also)


def _masked_in_quotes(name: str, value: str, also: Collection[str]) -> str:
    """Mask the secrets in *value* if it is quoted, and so may be a command line."""
    is_quoted = value[0] in "\"'"
    return f"{value[0]}{masked(name, value[1:-1], also)}{value[-1]}" if is_quoted else value


def redacted_value(value: Any, also: Collection[str] = ()) -> Any:
    """Return the JSON *value* with all strings in it redacted."""
    if isinstance(value, str):
        return redacted(value, also)
    if isinstance(value, dict):
        return {name: redacted_value(inner, also) for name, inner in value.items()}
    return [redacted_value(inner, also) for inner in value] if isinstance(value, list) else value


def redacted_command(text: str) -> str:
    """Return a recorded command line without its secrets, as one line."""
    return one_line(" ".join(redacted_words(redacted(text).split(" "))))


_VALUE_OPTION: Final = r"(?s)(-[A-Za-z]*?[vUB]|--(?:attr-v|upd|parameter-v)[a-z-]*=?)(.*)"
_NAME_OPTION: Final = r"(?s)(-[A-Za-z]*?[np]|--(?:na|attr-n|set-p)[a-z-]*=?)(.*)"
"""Name options of Pacemaker's tools, also combined or abbreviated, with any attached argument."""
_QUOTED_SETTING: Final = (
    r"""(?<!\S)(?:'([\w.-]++)=[^']*+'|(?!id=)([\w.-]++)=)(?:'[^']*+'|"[^"]*+"|\S)*+"""
)
_SETTING: Final = r"(?s)([\w.-]+)=(.*)"


def redacted_words(words: Iterable[str], also: Collection[str] = ()) -> Iterator[str]:
    """Yield the words of a command line with secrets hidden.

    A value may be a separate word: `set x.password VALUE`, `-v VALUE -n password`.
    """
    words = list(words)
    for index, (start, end) in sorted(spans_in_words(words, also), reverse=True):
        words[index] = words[index][:start] + HIDDEN + words[index][end:]

    names_a_secret = any(
        is_secret(match[2] or following, also)
        for word, following in pairwise([*words, ""])
        if (match := re.fullmatch(_NAME_OPTION, word))
    )

    previous = ""
    is_next_secret = False
    for word in words:
        option = re.fullmatch(_VALUE_OPTION, word) if names_a_secret else None
        setting = re.fullmatch(_SETTING, word)

        if is_next_secret:
            yield HIDDEN
        elif option and option[2]:
            yield f"{option[1]}{HIDDEN}"
        elif setting and is_secret(setting[1].rpartition(".")[2], also):
            yield f"{setting[1]}={HIDDEN}"  # the whole word, which may contain blanks
        elif setting and " " in setting[2]:  # the value may be a command line
            yield redacted(f"{setting[1]}={masked(setting[1], setting[2], also)}", also)
        else:
            yield redacted(word, also)

        is_name = "=" not in word and ("." in word or previous == "set") and "/" not in word
        expects_value = (option and not option[2]) or (word == "-p" and "auth" in words)
        is_next_secret = not is_next_secret and bool(
            expects_value or (is_name and is_secret(word.rpartition(".")[2], also))
        )
        previous = word


def without_arguments(command: str) -> str:
    """Return a rejected *command* without the values of its settings and the paths of its URLs.

    It may have been rejected for a mistyped name, under which a secret would not be recognised.
    """
    command = re.sub(r"""(://[^\s/?'"]*+)[/?][^\s'"]++""", r"\1/…", redacted_command(command))
    return re.sub(_QUOTED_SETTING, lambda pair: f"{pair[1] or pair[2]}=…", command)


def without_values(text: bytes, hidden: Iterable[str]) -> bytes:
    """Return an agent's output *text* with all *hidden* values replaced, the longest first."""
    for value in sorted(hidden, key=len, reverse=True):
        if len(value) >= _MIN_HIDDEN_LENGTH:
            text = text.replace(value.encode(errors="replace"), HIDDEN.encode())
    return text


_OUTLINE_WORDS_MAX: Final = 4
"""The words after the program that name a subcommand and its objects."""


def outline_of(command: str) -> str:
    """Return what a recorded *command* did, and to which object, without any value."""
    try:
        program, *words = shlex.split(command) or [""]
    except ValueError:  # it was cut off within quotes
        program, *words = command.split("'")[0].split() or [""]

    # The global options of the shell come before the subcommand. Those of a tool take values.
    if program == "pcsx":
        words = list(dropwhile(lambda word: word.startswith("--"), words))

    shown = [program]
    for word in words[:_OUTLINE_WORDS_MAX]:
        follows_name = shown[-2:-1] == ["set"]
        if follows_name or not re.fullmatch(r"\w[\w.-]*", word):
            break
        shown.append(word)

    rest = words[len(shown) - 1 :]
    for word in takewhile(lambda word: re.match(r"\w[\w.-]*=", word), rest):
        shown.append(f"{word.partition('=')[0]}=…")
    return " ".join(shown if len(shown) > len(words) else [*shown, "…"])
