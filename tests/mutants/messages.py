"""Find the code that is not mutated, because it is an annotation or only words a message.

A *sentence* is a string literal or f-string with three words in a row. The following code only
words a message:

- the expressions inside a sentence;
- a conditional expression that chooses between two sentences;
- a function that returns `str` and whose name begins with `describe_` or `_describe_`.
"""

import ast
import re
from collections.abc import Iterator
from typing import Final, NamedTuple

_THREE_WORDS: Final = re.compile(r"[a-z]+ [a-z]+ [a-z]+")


class Span(NamedTuple):
    """A part of the source, from one line and column up to another."""

    start: tuple[int, int]
    end: tuple[int, int]


def find_exempt_spans(source: str) -> list[Span]:
    """Return the annotations in *source*, and the code that only words a message."""
    return [
        Span((node.lineno, node.col_offset), (node.end_lineno, node.end_col_offset))
        for node in _find_exempt_nodes(ast.parse(source))
    ]


def _find_exempt_nodes(tree: ast.Module) -> Iterator[ast.AST]:
    for node in ast.walk(tree):
        if annotation := getattr(node, "annotation", None) or getattr(node, "returns", None):
            yield annotation
        if _is_sentence(node) or _is_describing_function(node):
            yield node


def _is_sentence(node: ast.AST) -> bool:
    match node:
        case ast.Constant(value=str(text)):
            return _THREE_WORDS.search(text) is not None
        case ast.JoinedStr(values=parts):
            words = (part.value if isinstance(part, ast.Constant) else "word" for part in parts)
            return _THREE_WORDS.search("".join(words)) is not None
        case ast.IfExp(body=first, orelse=second):
            return _is_sentence(first) and _is_sentence(second)
    return False


def _is_describing_function(node: ast.AST) -> bool:
    match node:
        case ast.FunctionDef(name=name, returns=ast.Name(id="str")):
            return name.lstrip("_").startswith("describe_")
    return False
