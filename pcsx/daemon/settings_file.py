"""Parses `pcsx.toml`, in which a simple value needs no quotes."""

import re
import tomllib
import unicodedata
from typing import Final

from pcsx.errors import Finding, Refused
from pcsx.text.plain_text import one_line
from pcsx.text.saved_text import BLANKS, TYPOGRAPHIC, UNSEEN

_LOOKALIKES: Final = re.compile(f"(?![ \t])[{BLANKS}{UNSEEN}{TYPOGRAPHIC}]")
"""Characters of web pages and word processors that pass for a space, a quote, or nothing."""
_UNQUOTED_SETTING: Final = re.compile(r"""\s*(\w+)\s*=\s*([^\s"'#=\[{][^\s"'#]*)(\s+#.*|\s*)""")
"""A value without quotes, such as `name = alpha`."""


def settings_in(text: str, source: str) -> dict[str, object]:
    """Return the keys and values in *text*, or raise `Refused` with the file *source* and line."""
    lines = text.split("\n")
    try:
        return tomllib.loads(text if _is_toml(text) else "\n".join(map(_add_quotes, lines)) + "\n")
    except (ValueError, RecursionError) as error:
        message = f"{source}: {error}"
        hint = 'Write one setting per line, for example: name = "n1"'

        location = re.search(r"at line (\d+)", message)
        if location and int(location[1]) <= len(lines):
            line = lines[int(location[1]) - 1]
            message += f": {one_line(line.strip()[:80])}"
            if lookalike := _LOOKALIKES.search(line):
                hint = (
                    f"Type this line again, without its {unicodedata.name(lookalike[0]).lower()}."
                )

        message = message.encode(errors="replace").decode()
        raise Refused([Finding.error("settings-toml", source, message, hint=hint)]) from error


def _add_quotes(line: str) -> str:
    setting = _UNQUOTED_SETTING.fullmatch(line)
    # Typographic quotes would become part of the value.
    if setting is None or _is_toml(line) or _LOOKALIKES.search(setting[2]):
        return line
    return f"{setting[1]} = '{setting[2]}'"


def _is_toml(text: str) -> bool:
    try:
        tomllib.loads(text)
    except ValueError, RecursionError:
        return False
    return True
