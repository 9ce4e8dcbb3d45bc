"""A binary codec for frozen dataclasses that is compact, versioned and safe on untrusted input.

A `Codec` handles a family of message classes, each with a type id. The field annotations define the
format: int, bool, float, str, bytes, enums, dataclasses, unions of messages, optional values, and
tuples of all these. Integers below 224 take one byte; larger ones take a length byte and up to 15
more. The encoding is canonical, so decoding and encoding again gives the same bytes.

`decode` raises only `Malformed` for input that is not exactly one message, and never allocates more
than a small multiple of the input size. For speed, the code for each class is generated as Python
source and compiled.
"""

import struct
from collections.abc import Callable, Mapping
from dataclasses import fields, is_dataclass
from enum import Enum, IntEnum, StrEnum
from functools import cache
from types import NoneType, UnionType
from typing import (
    Any,
    Final,
    NewType,
    Union,
    cast,
    get_args,
    get_origin,
    get_type_hints,
)

from pcsx.ring.transport import frames

SMALL: Final = 224
"""Smaller non-negative integers take one byte. A higher first byte encodes length and sign."""
_MAX_INT_BYTES: Final = 15
_DOUBLE: Final = struct.Struct(">d")
_TWO_BYTES: Final = struct.Struct(">BH")
_FOUR_BYTES: Final = struct.Struct(">I")
_hints: Final = cache(get_type_hints)


class Malformed(Exception):
    """The bytes are not a message of this family and version."""


class Codec[Message]:
    """Encodes a family of messages as a version, a type id, and then the fields in order."""

    def __init__(self, version: int, classes: Mapping[int, type]) -> None:
        assert 0 <= version < 256
        assert all(0 < number < SMALL for number in classes), "type ids are 1 to 223"
        assert len(set(classes.values())) == len(classes), "duplicate message class"
        self._version = version
        self._numbers = {cls: number for number, cls in classes.items()}
        self._heads = {cls: bytes((version, number)) for number, cls in classes.items()}
        generator = _CodeGenerator(self._numbers)
        self._writers = _LazyTable(generator.writer, {cls: cls for cls in classes.values()})
        self._readers = _LazyTable(generator.reader, classes)

    def complete(self) -> None:
        """Compile the code for every class; raise `TypeError` if one cannot be encoded."""
        for cls, number in self._numbers.items():
            assert self._writers[cls] and self._readers[number]

    def head(self, cls: type) -> bytes:
        """Return the first bytes of every message of the class *cls*."""
        return self._heads[cls]

    def encode(self, message: Message) -> bytes:
        """Return *message* as bytes."""
        cls = message.__class__
        out = bytearray(self._heads[cls])
        self._writers[cls](message, out)
        return bytes(out)

    def decode(self, data: bytes) -> Message:
        """Return the message in *data*, or raise `Malformed`."""
        try:
            if data[0] != self._version:
                raise Malformed(f"expected version {self._version}, got {data[0]}")
            message: Message
            message, end = self._readers[data[1]](data, 2)
        except (IndexError, KeyError, ValueError) as error:
            raise Malformed(f"invalid message: {error}") from None
        if end != len(data):
            raise Malformed("trailing bytes" if end < len(data) else "truncated message")
        return message


class _LazyTable(dict[Any, Any]):
    """A table of per-class functions, each compiled on first use.

    A typical run uses only a few of the message classes.
    """

    def __init__(self, compile_for: Callable[[type], Any], classes: Mapping[Any, type]) -> None:
        super().__init__()
        self._compile_for = compile_for
        self._classes = classes

    def __missing__(self, key: Any) -> Any:
        compiled = self[key] = self._compile_for(self._classes[key])
        return compiled


# --- the primitives that generated code calls -----------------------------------------------------


def put_int(out: bytearray, value: int) -> None:
    """Append the integer *value*.

    Unless it is small, the first byte is `SMALL` plus the length, plus 16 if it is negative.
    """
    if 0 <= value < SMALL:
        out.append(value)
        return
    magnitude = value if value >= 0 else -1 - value
    length = (magnitude.bit_length() + 7) // 8 or 1
    assert length <= _MAX_INT_BYTES, f"an integer of {length} bytes"
    out.append(SMALL + length if value >= 0 else SMALL + 16 + length)
    out += magnitude.to_bytes(length, "big")


def read_long_int(data: bytes, offset: int, first: int) -> tuple[int, int]:
    """Decode the multi-byte integer whose *first* byte precedes *offset*; also return its end."""
    length = (first - SMALL) & 15
    end = offset + length
    if length == 0 or end > len(data):
        raise Malformed("truncated integer")
    value = int.from_bytes(data[offset:end], "big")

    # Only the shortest encoding is valid: no leading zero byte, and no value that fits into one.
    if first >= SMALL + 16:
        if value >> (8 * (length - 1)) == 0 and length > 1:
            raise Malformed("non-canonical integer encoding")
        return -1 - value, end
    if value >> (8 * (length - 1)) == 0 or value < SMALL:
        raise Malformed("non-canonical integer encoding")
    return value, end


def put_float(out: bytearray, value: float) -> None:
    """Append *value* as eight bytes."""
    out += _DOUBLE.pack(value)


def read_float(data: bytes, offset: int) -> tuple[float, int]:
    """Decode the float at *offset*; also return its end."""
    end = offset + 8
    if end > len(data):
        raise Malformed("truncated float")
    return _DOUBLE.unpack_from(data, offset)[0], end


def read_count(data: bytes, offset: int) -> tuple[int, int]:
    """Return the number of items that follow, and their offset.

    The count is checked against the remaining bytes, so that it cannot cause a huge allocation.
    """
    count = data[offset]
    offset += 1
    if count >= SMALL:
        count, offset = read_long_int(data, offset, count)
    if not 0 <= count <= len(data) - offset:
        raise Malformed("item count exceeds the message size")
    return count, offset


def refuse(what: str) -> None:
    """Raise `Malformed` for an invalid *what*."""
    raise Malformed(f"invalid {what}")


_Writer = Callable[[Any, bytearray], None]
_Reader = Callable[[bytes, int], tuple[Any, int]]


class _CodeGenerator:
    """Generates and compiles the source of a codec's functions, once for each class.

    In the generated code, `w` is the output buffer, `d` the input, and `p` the read position. The
    methods take the name of a variable in that code, and the indentation *pad*.
    """

    def __init__(self, numbers: Mapping[type, int]) -> None:
        self._numbers = numbers
        self._names: dict[str, Any] = {
            "put_int": put_int,
            "two_bytes": _TWO_BYTES.pack,
            "four_bytes": _FOUR_BYTES.pack,
            "read_long_int": read_long_int,
            "put_float": put_float,
            "read_float": read_float,
            "read_count": read_count,
            "refuse": refuse,
        }
        self._ids: dict[Any, str] = {}
        self._is_compiled: dict[type, bool] = {}
        self._locals = 0

    def writer(self, cls: type) -> _Writer:
        return cast(_Writer, self._names["write_" + self._function(cls)])

    def reader(self, cls: type) -> _Reader:
        return cast(_Reader, self._names["read_" + self._function(cls)])

    def _name(self, target: Any, prefix: str) -> str:
        """Return the name of *target* in the generated code."""
        if target not in self._ids:
            self._ids[target] = f"{prefix}{len(self._ids)}"
            self._names[self._ids[target]] = target
        return self._ids[target]

    def _local(self) -> str:
        self._locals += 1
        return f"v{self._locals}"

    def _function(self, cls: type) -> str:
        """Return the name suffix of the reader and writer for *cls*, compiling them if needed."""
        name = self._name(cls, "class_")
        if cls in self._is_compiled:
            if not self._is_compiled[cls]:
                raise TypeError(f"{cls.__name__} contains itself")
            return name
        if not is_dataclass(cls) or not all(field.init for field in fields(cls)):
            raise TypeError(f"{cls!r} must be a dataclass with all fields in __init__")
        self._is_compiled[cls] = False
        write = [f"def write_{name}(o, w):", "    pass", *self._write_fields(cls, "o", "    ")]
        read = [f"def read_{name}(d, p):", *self._read_fields(cls, "o", "    "), "    return o, p"]
        exec("\n".join(write + read), self._names)  # generated above from types alone
        self._is_compiled[cls] = True
        return name

    def _write_fields(self, cls: type, v: str, pad: str) -> list[str]:
        hints = _hints(cls)
        lines = []
        for field in fields(cls):
            local = self._local()
            lines += [
                f"{pad}{local} = {v}.{field.name}",
                *self._write(hints[field.name], local, pad),
            ]
        return lines

    def _read_fields(self, cls: type, v: str, pad: str) -> list[str]:
        hints = _hints(cls)
        lines = []
        values = []
        for field in fields(cls):
            values.append(self._local())
            lines += self._read(hints[field.name], values[-1], pad)
        return [*lines, f"{pad}{v} = {self._name(cls, 'class_')}({', '.join(values)})"]

    def _write(self, hint: Any, v: str, pad: str) -> list[str]:
        """Return the lines that append the value *v*, of type *hint*, to `w`."""
        hint = _unwrap_newtype(hint)
        if get_origin(hint) in (Union, UnionType):
            return self._write_union(hint, v, pad)
        if get_origin(hint) is tuple:
            return self._write_tuple(hint, v, pad)
        if hint is bool:
            return [f"{pad}w.append(1 if {v} else 0)"]
        if hint is int or issubclass(hint, IntEnum):
            return _write_int(v, pad)
        if hint is float:
            return [f"{pad}put_float(w, {v})"]
        if hint is bytes:
            return [f"{pad}n = len({v})", *_write_int("n", pad), f"{pad}w += {v}"]
        if hint is str or issubclass(hint, StrEnum):
            return [f"{pad}{v} = {v}.encode()", *self._write(bytes, v, pad)]
        if _is_flat(hint):
            return self._write_fields(hint, v, pad)
        return [f"{pad}write_{self._function(hint)}({v}, w)"]

    def _read(self, hint: Any, v: str, pad: str) -> list[str]:
        """Return the lines that read a value of type *hint* from `d` at `p` into *v*."""
        hint = _unwrap_newtype(hint)
        if get_origin(hint) in (Union, UnionType):
            return self._read_union(hint, v, pad)
        if get_origin(hint) is tuple:
            return self._read_tuple(hint, v, pad)

        if hint is bool:
            return [
                f"{pad}{v} = d[p]; p += 1",
                f"{pad}if {v} > 1: refuse('boolean')",
                f"{pad}{v} = {v} == 1",
            ]
        if hint is int:
            return _read_int(v, pad)

        if issubclass(hint, Enum):
            name = self._name(hint, "enum_")
            table = f"{name}_values"
            self._names[table] = {member.value: member for member in hint}
            start = self._read(str if issubclass(hint, StrEnum) else int, v, pad)
            # The table is faster. For other values, the enum decides whether it accepts them.
            return [*start, f"{pad}{v} = {table}[{v}] if {v} in {table} else {name}({v})"]

        if hint is float:
            return [f"{pad}{v}, p = read_float(d, p)"]
        if hint is bytes:
            return [
                *_read_int("n", pad),
                f"{pad}e = p + n",
                f"{pad}if n < 0 or e > len(d): refuse('byte string length')",
                f"{pad}{v} = d[p:e]; p = e",
            ]
        if hint is str:
            return [*self._read(bytes, v, pad), f"{pad}{v} = {v}.decode()"]

        if _is_flat(hint):
            return self._read_fields(hint, v, pad)
        return [f"{pad}{v}, p = read_{self._function(hint)}(d, p)"]

    def _write_tuple(self, hint: Any, v: str, pad: str) -> list[str]:
        args = get_args(hint)
        if args[-1] is not Ellipsis:
            lines = []
            for index, arg in enumerate(args):
                item = self._local()
                lines += [f"{pad}{item} = {v}[{index}]", *self._write(arg, item, pad)]
            return lines
        item = self._local()
        return [
            f"{pad}n = len({v})",
            *_write_int("n", pad),
            f"{pad}for {item} in {v}:",
            *self._write(args[0], item, pad + "    "),
        ]

    def _read_tuple(self, hint: Any, v: str, pad: str) -> list[str]:
        args = get_args(hint)
        if args[-1] is not Ellipsis:
            lines = []
            items = []
            for arg in args:
                items.append(self._local())
                lines += self._read(arg, items[-1], pad)
            return [*lines, f"{pad}{v} = ({''.join(item + ', ' for item in items)})"]

        if _is_zero_sized(args[0]):
            raise TypeError(f"cannot encode a tuple of the zero-sized type {args[0]!r}")
        item = self._local()
        count = self._local()
        return [
            f"{pad}{count} = d[p]",
            f"{pad}if {count} < {SMALL} and p + {count} < len(d): p += 1",
            f"{pad}else: {count}, p = read_count(d, p)",
            f"{pad}{v} = []",
            f"{pad}for _ in range({count}):",
            *self._read(args[0], item, pad + "    "),
            f"{pad}    {v}.append({item})",
            f"{pad}{v} = tuple({v})",
        ]

    def _alternatives(self, hint: Any) -> list[tuple[int, Any]]:
        """Return the types of a union, each with the number that identifies it."""
        args = [arg for arg in get_args(hint) if arg is not NoneType]
        if len(args) == 1:
            return [(1, args[0])]
        if missing := [arg for arg in args if arg not in self._numbers]:
            raise TypeError(f"union members without a type id: {missing!r}")
        return [(self._numbers[arg], arg) for arg in args]

    def _write_union(self, hint: Any, v: str, pad: str) -> list[str]:
        lines = []
        keyword = "if"
        if NoneType in get_args(hint):
            lines = [f"{pad}if {v} is None: w.append(0)"]
            keyword = "elif"
        alternatives = self._alternatives(hint)
        for number, arg in alternatives:
            test = f"{keyword} {v}.__class__ is {self._name(arg, 'class_')}:"
            if len(alternatives) == 1:
                test = "else:"
            lines += [f"{pad}{test}", f"{pad}    w.append({number})"]
            lines += self._write(arg, v, pad + "    ")
            keyword = "elif"
        if len(alternatives) > 1:
            lines.append(f"{pad}else: raise TypeError({v})")
        return lines

    def _read_union(self, hint: Any, v: str, pad: str) -> list[str]:
        number = self._local()
        lines = [f"{pad}{number} = d[p]; p += 1"]
        keyword = "if"
        if NoneType in get_args(hint):
            lines = [*lines, f"{pad}if {number} == 0: {v} = None"]
            keyword = "elif"
        for value, arg in self._alternatives(hint):
            lines.append(f"{pad}{keyword} {number} == {value}:")
            lines += self._read(arg, v, pad + "    ")
            keyword = "elif"
        return [*lines, f"{pad}else: refuse('union tag')"]


def _write_int(v: str, pad: str) -> list[str]:
    """Return the lines that append the integer *v*, without a call for the most common lengths."""
    return [
        f"{pad}if 0 <= {v} < {SMALL}: w.append({v})",
        f"{pad}elif 255 < {v} < 65536: w += two_bytes({SMALL + 2}, {v})",
        f"{pad}elif 65535 < {v} < 16777216: w += four_bytes({(SMALL + 3) << 24} | {v})",
        f"{pad}else: put_int(w, {v})",
    ]


def _read_int(v: str, pad: str) -> list[str]:
    """Return the lines that read an integer into *v*."""
    return [
        f"{pad}{v} = d[p]; p += 1",
        f"{pad}if {v} >= {SMALL}:",
        f"{pad}    if {v} == {SMALL + 2} and d[p]: {v} = d[p] << 8 | d[p + 1]; p += 2",
        f"{pad}    elif {v} == {SMALL + 3} and d[p]:",
        f"{pad}        {v} = d[p] << 16 | d[p + 1] << 8 | d[p + 2]; p += 3",
        f"{pad}    else: {v}, p = read_long_int(d, p, {v})",
    ]


def _unwrap_newtype(hint: Any) -> Any:
    """Return the type behind a `NewType`."""
    while isinstance(hint, NewType):
        hint = hint.__supertype__
    return hint


def _is_flat(hint: Any) -> bool:
    """Return whether *hint* is a class with so few plain fields that it is worth inlining."""
    if not is_dataclass(hint) or not 0 < len(fields(hint)) <= 4:
        return False
    return all(field.init and field.type in (int, bool, bytes) for field in fields(hint))


def _is_zero_sized(hint: Any) -> bool:
    """Return whether values of *hint* encode to zero bytes, so any number of them would fit."""
    hint = _unwrap_newtype(hint)
    if get_origin(hint) is tuple:
        args = get_args(hint)
        return args[-1] is not Ellipsis and all(_is_zero_sized(arg) for arg in args)
    if is_dataclass(hint) and isinstance(hint, type):
        return all(_is_zero_sized(kind) for kind in _hints(hint).values())
    return False


# --- frames between the heart and brain processes -------------------------------------------------

FRAMES: Final[Codec[frames.ToBrain | frames.ToHeart]] = Codec(
    1,
    {
        1: frames.PeerState,
        2: frames.PeerMessage,
        4: frames.Rows,
        5: frames.Doubt,
        6: frames.RefusedByPeer,
        7: frames.HeartStats,
        8: frames.Armed,
        9: frames.FeatureOffer,
        10: frames.UnknownCaller,
        11: frames.DirectSessions,
        12: frames.LeaseReport,
        13: frames.GrantAges,
        33: frames.ConfigureHeart,
        34: frames.Unconfigure,
        35: frames.Transmit,
        37: frames.Pulse,
        38: frames.Farewell,
        41: frames.AskStats,
        42: frames.Guard,
        43: frames.NoPower,
        44: frames.AskDirect,
        45: frames.GrantLeases,
        46: frames.AskGrantAges,
        47: frames.InheritLease,
        48: frames.ProposeTenure,
        49: frames.ConfirmTenure,
        50: frames.EndLease,
        51: frames.ReleaseLease,
        52: frames.RelayGrant,
    },
)
"""Codec of the frames between heart and brain."""


def encode(message: frames.ToBrain | frames.ToHeart) -> bytes:
    """Return a frame between heart and brain as bytes."""
    return FRAMES.encode(message)


def decode(data: bytes) -> frames.ToBrain | frames.ToHeart:
    """Return the frame that `encode` wrote, or raise `Malformed`."""
    return FRAMES.decode(data)
