"""No assertion in the tests is of a kind that can never fail.

ruff rejects the other mechanical kinds: a tuple or string as the condition, `or True`, a name that
is compared with itself, and a comparison without `assert`.
"""

import ast
import re
from collections.abc import Collection, Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
LAZY_BUILTINS = {"enumerate", "filter", "iter", "map", "reversed", "zip"}
LAZY_METHODS = {"finditer", "glob", "iterdir", "iterfind", "rglob"}
"""These return an iterator, which is true even if it is empty."""
CATCHES_ASSERTION = re.compile(r"\b(AssertionError|Exception|BaseException)\b")


def find_method_names(source: str) -> set[str]:
    """Return the names that *source* defines as methods, and never as a field or property."""
    methods = re.findall(r"def (\w+)\(\s*self\b", source)
    properties = re.findall(r"property\n +def (\w+)", source)
    fields = re.findall(r"(?m)^ +(\w+)(?::| =)", source) + re.findall(r"self\.(\w+)[:, ]", source)
    return set(methods) - {*properties, *fields}


def find_futile_assertions(node: ast.AST, methods: Collection[str]) -> Iterator[int]:
    """Yield the line of each assertion in *node* that can never fail."""
    match node:
        case ast.Assert(test=test) if any(is_constant(part, methods) for part in split(test)):
            yield node.lineno
        case ast.Try(body=body, handlers=handlers) if any(map(swallows_assertion, handlers)):
            yield from find_assertions(body)
        case ast.With(items=items, body=body):
            for manager in (item.context_expr for item in items):
                if is_call_of(manager, "raises"):
                    # An earlier line raises and skips the assertion, or its failure is expected.
                    yield from find_assertions(body[1:])
                if is_call_of(manager, "suppress") and CATCHES_ASSERTION.search(
                    ast.unparse(manager)
                ):
                    yield from find_assertions(body)
    for field in ("body", "orelse", "finalbody", "handlers", "cases"):
        for statement in getattr(node, field, ()):
            yield from find_futile_assertions(statement, methods)


def find_assertions(statements: list[ast.stmt]) -> list[int]:
    nodes = (node for statement in statements for node in ast.walk(statement))
    return [node.lineno for node in nodes if isinstance(node, ast.Assert)]


def is_call_of(node: ast.expr, name: str) -> bool:
    return isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] == name


def swallows_assertion(handler: ast.ExceptHandler) -> bool:
    """Return whether *handler* catches a failed assertion, and does nothing about it."""
    is_caught = handler.type is None or CATCHES_ASSERTION.search(ast.unparse(handler.type))
    is_ignored = all(isinstance(line, ast.Pass | ast.Continue | ast.Break) for line in handler.body)
    return bool(is_caught) and is_ignored


def split(condition: ast.expr) -> Iterator[ast.expr]:
    """Yield the parts of *condition* whose truth is tested."""
    match condition:
        case ast.BoolOp(values=parts):
            for part in parts:
                yield from split(part)
        case ast.UnaryOp(op=ast.Not(), operand=part):
            yield from split(part)
        case ast.Call(func=ast.Name(id="all" | "any"), args=[ast.GeneratorExp(elt=part)]):
            yield from split(part)
        case _:
            yield condition


def is_constant(condition: ast.expr, methods: Collection[str]) -> bool:
    """Return whether the truth of *condition* is the same for all values."""
    match condition:
        case ast.GeneratorExp() | ast.Lambda() | ast.JoinedStr():
            return True
        case ast.List(elts=items) | ast.Tuple(elts=items) | ast.Set(elts=items):
            return not all(isinstance(item, ast.Starred) for item in items)
        case ast.Attribute(attr=name):
            return name in methods
        case ast.Call(func=ast.Name(id=name)):
            return name in LAZY_BUILTINS
        case ast.Call(func=ast.Attribute(attr=name)):
            return name in LAZY_METHODS
        case ast.Compare(left=ast.Constant(value="" | b""), ops=[ast.In()]):
            return True
        case ast.Compare(
            left=ast.Call(func=ast.Name(id="len")),
            ops=[ast.GtE()],
            comparators=[ast.Constant(value=0)],
        ):
            return True
        case ast.Compare(left=left, comparators=[right]) if type(left) is type(right):
            # Two equal calls test that a function is deterministic, or that it caches its result.
            has_call = any(isinstance(node, ast.Call) for node in ast.walk(left))
            return not has_call and ast.dump(left) == ast.dump(right)
    return False


def test_every_assertion_can_fail():
    sources = {file: file.read_text() for file in sorted((ROOT / "tests").rglob("*.py"))}
    product = (file.read_text() for file in (ROOT / "pcsx").rglob("*.py"))
    methods = find_method_names("\n".join((*product, *sources.values())))
    futile = [
        f"{file.relative_to(ROOT)}:{line}"
        for file, source in sources.items()
        if "assert " in source
        for line in find_futile_assertions(ast.parse(source), methods)
    ]
    assert futile == []


@pytest.mark.parametrize(
    ("futile", "sound"),
    [
        ("assert (x > 0 for x in xs)", "assert all(x > 0 for x in xs)"),
        ("assert [x > 0]", "assert [*xs]"),
        ("assert ok and node.is_up", "assert ok and node.is_up()"),
        ("assert all(node.is_up for node in nodes)", "assert all(node.name for node in nodes)"),
        ("assert filter(None, xs)", "assert any(xs)"),
        ("assert path.glob('*')", "assert [*path.glob('*')]"),
        ("assert '' in text", "assert 'a' in text"),
        ("assert len(xs) >= 0", "assert len(xs) >= 1"),
        ("assert a.b[0] == a.b[0]", "assert draw() == draw()"),
        ("try: assert x\nexcept Exception: pass", "try: assert x\nexcept OSError: pass"),
        ("with suppress(Exception): assert x", "with suppress(OSError): assert x"),
        ("with pytest.raises(OSError): f(); assert x", "with pytest.raises(OSError): f()"),
    ],
)
def test_each_kind_is_found_and_its_sound_form_is_not(futile: str, sound: str):
    assert [*find_futile_assertions(ast.parse(futile), {"is_up"})] == [1]
    assert [*find_futile_assertions(ast.parse(sound), {"is_up"})] == []


def test_method_is_not_suspected_if_a_property_or_field_has_its_name():
    lines = [f"    def {name}(self): ..." for name in ("is_up", "size", "name", "kind")]
    lines += ["    @property", "    def size(self): ...", "    name: str", "    self.kind = 1"]
    assert find_method_names("\n".join(lines)) == {"is_up"}
