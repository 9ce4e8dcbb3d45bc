"""Turns parsed JSON into a typed value once, where it enters the program.

The type's definition is the only schema. It can be built from `TypedDict` (an object),
`NamedTuple`, `tuple` and dataclasses (a list of fixed length), `list`, `dict`, `Literal`, enums,
unions and JSON's scalars.
"""

from collections.abc import Callable
from dataclasses import is_dataclass
from enum import Enum
from functools import cache
from types import UnionType
from typing import (
    Any,
    Literal,
    Union,
    get_args,
    get_origin,
    get_type_hints,
    is_typeddict,
)

type _Decoder = Callable[[Any], Any]


def decode[T](kind: type[T], value: object) -> T:
    """Return the parsed JSON *value* as a *kind*, or raise ValueError if it does not match.

    Unknown keys are kept, because a later release may add some.
    """
    decoder = _decoder_for(kind)
    result: T = decoder(value)
    return result


@cache
def keys_of(kind: Any) -> dict[str, tuple[Any, bool]]:
    """Return the type of each key of the `TypedDict` *kind*, and whether the key is required."""
    return {
        name: (hint, name in kind.__required_keys__) for name, hint in get_type_hints(kind).items()
    }


_decoders: dict[object, _Decoder] = {}


def _decoder_for(kind: Any) -> _Decoder:
    if kind not in _decoders:
        _decoders[kind] = _build_decoder(kind)
    return _decoders[kind]


def _build_decoder(kind: Any) -> _Decoder:
    origin = get_origin(kind)
    arguments = get_args(kind)

    if is_typeddict(kind):
        return lambda value: _decode_object(kind, value)
    if origin in (Union, UnionType):
        return lambda value: _decode_first_match(arguments, value)
    if origin is Literal:
        return lambda value: _require(value, value in arguments, kind)

    if origin is list:
        decode_item = _decoder_for(arguments[0])
        return lambda value: [*map(decode_item, _checked(value, list))]
    if origin is dict:
        decode_entry = _decoder_for(arguments[1])
        return lambda value: {
            key: decode_entry(entry) for key, entry in _checked(value, dict).items()
        }
    if origin is tuple:
        return lambda value: tuple(_decode_row(arguments, value))

    if issubclass(kind, tuple) or is_dataclass(kind):
        columns = tuple(get_type_hints(kind).values())
        return lambda value: kind(*_decode_row(columns, value))
    if issubclass(kind, Enum):
        return lambda value: kind(value)
    if kind in (object, Any):
        return lambda value: value

    # An exact match, because Python counts `True` as an integer.
    accepted = (int, float) if kind is float else (kind,)
    return lambda value: _require(value, type(value) in accepted, kind)


def _decode_object(kind: Any, value: object) -> dict[str, object]:
    decoded = dict(_checked(value, dict))
    for name, (hint, is_required) in keys_of(kind).items():
        try:
            if name in decoded:
                decoded[name] = _decoder_for(hint)(decoded[name])
            elif is_required:
                raise ValueError("missing")
        except ValueError as error:
            raise ValueError(f"{name}: {error}") from None
    return decoded


def _decode_row(columns: tuple[Any, ...], value: object) -> list[object]:
    row = _checked(value, (list, tuple))
    if columns[-1] is ...:
        columns = columns[:1] * len(row)
    return [_decoder_for(column)(item) for column, item in zip(columns, row, strict=True)]


def _decode_first_match(options: tuple[Any, ...], value: object) -> object:
    errors = []
    for option in options:
        try:
            return _decoder_for(option)(value)
        except ValueError as error:
            errors.append(str(error))
    raise ValueError(", or ".join(errors))


def _checked(value: object, container: type | tuple[type, ...]) -> Any:
    return _require(value, isinstance(value, container), container)


def _require(value: object, is_valid: bool, kind: object) -> object:
    if not is_valid:
        # The value is not quoted, because it could be a secret.
        raise ValueError(f"expected {getattr(kind, '__name__', kind)}")
    return value
