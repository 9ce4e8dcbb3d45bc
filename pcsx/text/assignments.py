"""A table as one line of `NAME=VALUE` words, which are quoted as in a shell."""

import shlex
from collections.abc import Mapping


def format_assignments(table: Mapping[str, str]) -> str:
    # With the quotes after the `=`, `redact.py` recognizes a password.
    return " ".join(f"{shlex.quote(name)}={shlex.quote(value)}" for name, value in table.items())


def parse_assignments(text: str) -> dict[str, str]:
    """Return the table in *text*, or raise `ValueError` with a text that quotes no value."""
    try:
        words = shlex.split(text)
    except ValueError:
        raise ValueError("a quote is not terminated") from None

    if not all("=" in word for word in words):
        raise ValueError("expected NAME=VALUE words, separated by spaces")
    return dict(word.partition("=")[::2] for word in words)
