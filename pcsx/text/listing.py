"""Formats lists and counts for a message."""

from collections.abc import Sequence
lazy from typing import Final

_NAMES_MAX: Final = 4


def listed(names: Sequence[str], conjunction: str = "and") -> str:
    """Format *names* as "a, b and c", or as "a, b, c and 2 more" if there are many."""
    if len(names) > _NAMES_MAX:
        names = [*names[: _NAMES_MAX - 1], f"{len(names) - _NAMES_MAX + 1} more"]
    return (
        f"{', '.join(names[:-1])} {conjunction} {names[-1]}" if len(names) > 1 else "".join(names)
    )


def counted(number: int, what: str) -> str:
    """Return "1 node" or "2 nodes"."""
    return f"{number} {what}{'' if number == 1 else 's'}"
