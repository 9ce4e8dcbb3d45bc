"""Odd values, and ways to put them into input of the right shape."""

import json
from collections.abc import Sequence
from contextlib import suppress
from copy import deepcopy
from dataclasses import fields, is_dataclass, replace
from random import Random
from typing import Any

from lxml import etree

from pcsx.daemon.remote.wire_format import decode_message, encode_message
from pcsx.ring.codec import Malformed

NUMBERS = (0, 1, -1, 2, 3, 64, 65, 255, 1000, 60_000, 2**31, 2**53, 2**63 - 1, -(2**63))
TEXTS = (
    "", " ", "x", "n1", "n2", "n4", "n9", "db", "web", "db:0", "db:²", "true", "0", "-1", "1", "+5",
    "²", "٣", "1.5", "1e999", "nan", "INFINITY", "-INFINITY", "9" * 12, "9" * 20, "9" * 40,
    "9" * 5000, "10s", "9" * 18 + "w", "P99999999999Y", "PT1H", "0000-00-00", "9999-12-31 23:59:59",
    "0001-01-01T00:00:00+23:59", "a++", "a+=" + "9" * 30, "it's", 'a"b', "a'\"b", "]", "[", "(",
    "{a}b", "%9", "%s", "\\", "*", "a{99999999999}", "(" * 600, r"^(\w+_?)+-ip$", "//*", "/", "..",
    "../../x", "<x/>", "&", "=", ":", "::1", "1:2:3", "10.0.0.1", "10.0.0.1 5450", "10.0.0.1:²",
    "10.0.0.1 " + "9" * 5000, "10.0.0.1:99999", "fe80::1%x", "a b", "a\nb", "\t", "\0", "a\0b",
    "\x1b[32mok", "\x7f", "\u2028", "\ufffe", "é" * 200, "😀", "a" * 70_000, "#x", "00" * 32,
)  # fmt: skip
IN_XML = tuple(text for text in TEXTS if not set(text) & set("\0\x1b\ufffe"))
_ONLY_AS_TEXT = (
    "[" * 5000 + "]" * 5000,
    "[" * 900 + "]" * 900,
    "NaN",
    "1e999",
    "9" * 5000,
    "9" * 40,
)
_MARK = "<only as text>"


def odd_value(chance: Random, like: Any) -> Any:
    """Return a value of JSON, mostly of the type of *like*."""
    if chance.random() < 0.6 and type(like) in (int, str):
        return chance.choice(NUMBERS if isinstance(like, int) else TEXTS)
    return chance.choice(
        (
            None,
            True,
            0.5,
            2**64 - 1,
            [],
            {},
            [[]],
            [None],
            {"name": 1},
            [like],
            [like, like],
            "\ud800",
            _MARK,
            chance.choice(NUMBERS),
            chance.choice(TEXTS),
        )
    )


def spoiled_value(chance: Random, value: Any) -> Any:
    """Return *value* with one part left out or replaced, also in JSON inside of a text."""
    if isinstance(value, dict | list) and value and chance.random() < 0.93:
        copy = value.copy()
        key = chance.choice(list(value) if isinstance(value, dict) else range(len(value)))
        if chance.random() < 0.1:
            del copy[key]
        else:
            copy[key] = spoiled_value(chance, value[key])
        return copy
    if isinstance(value, str) and chance.random() < 0.8:
        if value.startswith(('{"', "[1,")):
            return spoiled_json(chance, value)
        if value.startswith("7b22"):
            return spoiled_json(chance, bytes.fromhex(value)).encode().hex()
        with suppress(Malformed):
            return encode_message(_spoiled_field(chance, decode_message(value)))
    return odd_value(chance, value)


def _spoiled_field(chance: Random, value: Any) -> Any:
    """Return a message of the codec with one number or text replaced."""
    if is_dataclass(value) and fields(value):
        name = chance.choice(fields(value)).name
        return replace(value, **{name: _spoiled_field(chance, getattr(value, name))})
    if isinstance(value, tuple) and value:
        at = chance.randrange(len(value))
        return (*value[:at], _spoiled_field(chance, value[at]), *value[at + 1 :])
    return chance.choice({int: NUMBERS, str: TEXTS}.get(type(value), (value,)))


def spoiled_json(chance: Random, text: str | bytes) -> str:
    """Return the JSON *text* with one part spoiled."""
    try:
        value = json.loads(text)
    except ValueError, RecursionError:
        return "{"
    spoiled = json.dumps(spoiled_value(chance, value))
    return spoiled.replace(f'"{_MARK}"', chance.choice(_ONLY_AS_TEXT))


def spoiled_words(chance: Random, words: Sequence[str], others: Sequence[str] = ()) -> list[str]:
    """Return *words* with up to three of them left out, repeated, replaced or changed."""
    new = list(words)
    for _ in range(chance.randint(0, 3)):
        at = chance.randrange(len(new)) if new else 0
        name, equals, _ = "".join(new[at : at + 1]).partition("=")
        match chance.randrange(12):
            case 0:
                del new[at : at + 1]
            case 1:
                new[at:at] = new[at : at + chance.randint(1, 4)] * chance.choice(
                    (1, 1, 60, 60, 400)
                )
            case 2 | 3 | 4:
                new.insert(at, chance.choice(others or words or TEXTS))
            case _:
                new[at : at + 1] = [(name + equals if equals else "") + chance.choice(TEXTS)]
    return new[:5000]


def spoiled_bytes(chance: Random, data: bytes) -> bytes:
    """Return *data* with a few bytes changed, left out or added."""
    new = bytearray(data)
    for _ in range(chance.randint(1, 3)):
        at = chance.randint(0, len(new))
        part = chance.choice((b"", b"\0", b"\xff" * 4, b"\xef", b"7" * 11, chance.randbytes(1)))
        new[at : at + chance.choice((len(part), len(part), 1, 0, len(new)))] = part
    return bytes(new)


def spoil_xml(chance: Random, root: etree._Element) -> None:
    """Change a value in the tree *root*, or leave out, copy or rename a part."""
    element = chance.choice(list(root.iter(etree.Element)))
    parent = element.getparent()
    names = [name for name in element.attrib if name != "id"]
    way = chance.randrange(14)
    if way == 0 and parent is not None:
        parent.remove(element)
    elif way == 1:
        chance.choice(list(root.iter(etree.Element))).append(deepcopy(element))
    elif way == 2:
        element.tag = chance.choice([each.tag for each in root.iter(etree.Element)] + ["{a}b"])
    elif way == 3 and element.attrib:
        del element.attrib[chance.choice(element.keys())]
    elif way == 4 or not names:
        element.set(chance.choice(("id", "id-ref", "score")), chance.choice(IN_XML))
    else:
        name = "value" if "value" in names and way > 6 else chance.choice(names)
        element.set(name, chance.choice(IN_XML))
