"""Parses untrusted JSON within limits.

A value from here can safely be walked recursively, its numbers fit into 64 bits, and its strings
can be encoded as UTF-8. `json.loads` alone guarantees none of this.
"""

import json
import sys
from typing import Any, Final

DEPTH_MAX: Final = 64
"""Maximum nesting depth of lists and objects."""
STRUCTURE_MAX: Final = 4 << 20
"""Maximum size of a message, excluding its strings. Each such byte may take 30 in memory."""
_NUMBER_MAX: Final = 1 << 64
_TOO_DEEP: Final = "it is nested more than {} levels deep"


def json_object(data: bytes | str, *, depth_max: int = DEPTH_MAX) -> dict[str, Any]:
    """Return the object in *data*, or raise ValueError if it is invalid or exceeds a limit."""
    value = unchecked_json(data)
    if not isinstance(value, dict):
        raise ValueError("it is not a JSON object")
    check_json(value, depth_max=depth_max)
    return value


def json_value(data: bytes | str) -> Any:
    """Return the value in *data*, or raise ValueError if it is invalid or exceeds a limit."""
    value = unchecked_json(data)
    check_json(value)
    return value


def unchecked_json(data: bytes | str) -> Any:
    """Return the value in *data*, or raise ValueError. The caller must then call `check_json`."""
    text = data.decode() if isinstance(data, bytes) else data
    if len(text) > STRUCTURE_MAX and _has_too_much_structure(text):
        raise ValueError(f"its lists and objects exceed {STRUCTURE_MAX >> 20} MiB")
    try:
        return json.loads(text)
    except RecursionError:
        raise ValueError(_TOO_DEEP.format(DEPTH_MAX)) from None


def _has_too_much_structure(text: str) -> bool:
    unescaped = text.replace("\\\\", "").replace('\\"', "") if "\\" in text else text
    quotes = unescaped.count('"')
    return (
        quotes > STRUCTURE_MAX or quotes + sum(map(len, unescaped.split('"')[::2])) > STRUCTURE_MAX
    )


def check_json(value: Any, *, depth_max: int = DEPTH_MAX) -> None:
    """Raise ValueError if *value* is nested too deeply, or has an unusable number or string."""
    level = [value]
    for _ in range(depth_max + 1):
        next_level: list[Any] = []
        for item in level:
            kind = item.__class__
            if kind is str:
                if not is_text(item):
                    raise ValueError("it contains a string that is not valid UTF-8")
            elif kind is dict:
                next_level += item
                next_level += item.values()
            elif kind is list:
                next_level += item
            elif item is not None and not -_NUMBER_MAX < item < _NUMBER_MAX:
                raise ValueError("it contains a number larger than 64 bits")
        if not next_level:
            return
        level = next_level
    raise ValueError(_TOO_DEEP.format(depth_max))


def memory_of(value: Any) -> int:
    """Return the approximate memory usage of the checked *value*, in bytes."""
    size = 0
    level = [value]
    while level:
        size += sum(map(sys.getsizeof, level))
        next_level: list[Any] = []
        for item in level:
            if item.__class__ is dict:
                next_level += item
                next_level += item.values()
            elif item.__class__ is list:
                next_level += item
        level = next_level
    return size


def is_text(value: object) -> bool:
    """Return whether *value* is a valid string. JSON can contain half of a surrogate pair."""
    if not isinstance(value, str):
        return False
    try:
        return value.isascii() or bool(value.encode())
    except UnicodeEncodeError:
        return False


def hex_bytes(value: object) -> bytes:
    """Return the bytes that *value* spells in hexadecimal, or raise ValueError."""
    if not isinstance(value, str):
        raise ValueError("expected a hexadecimal string")
    return bytes.fromhex(value)


def natural(value: object) -> int:
    """Return *value* if it is a non-negative 64-bit integer, or raise ValueError."""
    if type(value) is not int or not 0 <= value < _NUMBER_MAX:
        raise ValueError(f"{value!r:.40} is not a non-negative integer")
    return value
