"""A transition as JSON, the form in which it is stored and sent to clients and other nodes.

Values are found by their names, so a field with a default can be added or removed without a new
version. Actions and reasons are tables, because a transition can have tens of thousands.
"""

import json
from collections.abc import Callable, Iterable, Mapping
from dataclasses import fields
from operator import attrgetter
from typing import Final, TypedDict, get_type_hints

from pcsx.pe.reasons import Reason
from pcsx.pe.transition import GraphAction, Transition
from pcsx.text.typed_json import decode

VERSION: Final = 1

_TABLES: Final = ("actions", "reasons")
_TYPES: Final = {kind: get_type_hints(kind) for kind in (GraphAction, Reason, Transition)}


class _Table(TypedDict):
    columns: list[str]
    rows: list[list[object]]


class _Document(TypedDict):
    version: int
    actions: _Table
    reasons: _Table
    details: dict[str, object]
    """The other fields of the transition."""


def encode_transition(transition: Transition) -> str:
    """Return *transition* as JSON. Equal transitions give the same text."""
    names = [field.name for field in fields(Transition) if field.name not in _TABLES]
    document = _Document(
        version=VERSION,
        actions=_encode_table(GraphAction, transition.actions),
        reasons=_encode_table(Reason, transition.reasons),
        details={name: getattr(transition, name) for name in names},
    )
    return json.dumps(document, separators=(",", ":"), check_circular=False)


def decode_transition(text: str) -> Transition:
    """Return the transition in *text*, or raise `ValueError`."""
    plain = decode(dict[str, object], json.loads(text))
    if plain.get("version") != VERSION:
        raise ValueError("it was stored by a newer release")

    document = decode(_Document, plain)
    details = _decode_fields(Transition, document["details"])
    actions = _decode_table(GraphAction, document["actions"])
    reasons = _decode_table(Reason, document["reasons"])
    return _create(Transition, {**details, "actions": actions, "reasons": reasons})


def _encode_table[RecordT: (GraphAction, Reason, Transition)](
    kind: type[RecordT], records: Iterable[RecordT]
) -> _Table:
    columns = [field.name for field in fields(kind)]
    read_row = attrgetter(*columns)
    return _Table(columns=columns, rows=[list(read_row(record)) for record in records])


def _decode_table[RecordT: (GraphAction, Reason, Transition)](
    kind: type[RecordT], table: _Table
) -> tuple[RecordT, ...]:
    rows = (dict(zip(table["columns"], row, strict=True)) for row in table["rows"])
    return tuple(_create(kind, _decode_fields(kind, row)) for row in rows)


def _decode_fields[RecordT: (GraphAction, Reason, Transition)](
    kind: type[RecordT], values: Mapping[str, object]
) -> dict[str, object]:
    """Check the type of each of the *values*, and leave out those that *kind* does not have."""
    types = _TYPES[kind]
    return {name: decode(types[name], value) for name, value in values.items() if name in types}


def _create[RecordT: (GraphAction, Reason, Transition)](
    kind: Callable[..., RecordT], values: Mapping[str, object]
) -> RecordT:
    try:
        return kind(**values)
    except TypeError as error:  # a field without a default is missing
        raise ValueError(str(error)) from None
