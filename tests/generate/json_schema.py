"""The JSON Schema of `pcsx status --json`, from the types and the docstrings of their keys."""

import ast
import inspect
import json
import sys
from enum import Enum
from functools import cache
from itertools import pairwise
from types import NoneType, UnionType
from typing import Any, Literal, Union, get_args, get_origin, is_typeddict

from pcsx.common.status_model import Status
from pcsx.shell.base.envelope_model import Envelope
from pcsx.text.typed_json import keys_of

type Schema = dict[str, Any]

_SCALARS = {str: "string", int: "integer", float: "number", bool: "boolean", NoneType: "null"}


def status_schema() -> Schema:
    """Return the schema of the envelope, with a status as its `data`."""
    definitions: dict[str, Schema] = {}
    envelope = _object_schema(Envelope, definitions)
    envelope["properties"]["data"] = _schema_of(Status, definitions)
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "$comment": "Generated from the source by `make generated`. Do not edit.",
        "title": "The output of pcsx status --json",
        **envelope,
        "$defs": dict(sorted(definitions.items())),
    }


def status_schema_text() -> str:
    return json.dumps(status_schema(), indent=2, ensure_ascii=False) + "\n"


def _schema_of(kind: Any, definitions: dict[str, Schema]) -> Schema:
    """Return the schema of *kind*, and add each `TypedDict` in it to *definitions*."""
    origin = get_origin(kind)
    arguments = get_args(kind)
    if is_typeddict(kind):
        if kind.__name__ not in definitions:
            definitions[kind.__name__] = {}  # a resource can contain resources
            definitions[kind.__name__] = _object_schema(kind, definitions)
        return {"$ref": f"#/$defs/{kind.__name__}"}
    if origin in (Union, UnionType):
        return {"anyOf": [_schema_of(option, definitions) for option in arguments]}
    if origin is Literal:
        return {"enum": [*arguments]}
    if origin is list:
        return {"type": "array", "items": _schema_of(arguments[0], definitions)}
    if origin is dict:
        return {"type": "object", "additionalProperties": _schema_of(arguments[1], definitions)}
    if kind in (object, Any):
        return {}
    if issubclass(kind, Enum):
        return {"enum": [member.value for member in kind]}
    return {"type": _SCALARS[kind]}


def _object_schema(kind: Any, definitions: dict[str, Schema]) -> Schema:
    keys = keys_of(kind)
    descriptions = key_descriptions(kind)
    properties = {name: _schema_of(hint, definitions) for name, (hint, _) in keys.items()}
    for name, description in descriptions.items():
        properties[name] = {"description": description, **properties[name]}
    return {
        "description": _one_line(kind.__doc__),
        "type": "object",
        "properties": properties,
        "required": [name for name, (_, is_required) in keys.items() if is_required],
    }


def key_descriptions(kind: Any) -> dict[str, str]:
    """Return the docstring of each key of the `TypedDict` *kind* that has one.

    Python keeps neither these docstrings nor the base classes, so both are read from the source.
    """
    definition = _classes_in(kind.__module__)[kind.__name__]
    descriptions = {}
    for base in map(ast.unparse, definition.bases):
        if base != "TypedDict":
            descriptions |= key_descriptions(getattr(sys.modules[kind.__module__], base))
    for statements in pairwise(definition.body):
        match statements:
            case ast.AnnAssign(ast.Name(name)), ast.Expr(ast.Constant(str(text))):
                descriptions[name] = _one_line(text)
    return descriptions


@cache
def _classes_in(module: str) -> dict[str, ast.ClassDef]:
    tree = ast.parse(inspect.getsource(sys.modules[module]))
    return {node.name: node for node in tree.body if isinstance(node, ast.ClassDef)}


def _one_line(docstring: str) -> str:
    return " ".join(docstring.split())
