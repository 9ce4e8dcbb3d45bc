"""Every error code that pcsx can return has an explanation, and no explanation is unused."""

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

from pcsx.shell.core.codes import MEANINGS
from tests.shell.support import Shell, shell

__all__ = ["shell"]

ROOT = Path(__file__).parents[3] / "pcsx"
CODE = re.compile(r"[a-z][a-z0-9]*(-[a-z0-9]+)*")
FIRST = frozenset(
    ("error", "warning", "info", "_error", "no_such", "refuse", "_refuse", "_refused")
)
"""Functions that take a code first; `refuse` of a text being read takes it second."""
PARTS = ("ring", "pe", "status", "sam", "agent", "messages.py")
"""Where these names mean something else."""


def _codes(path: Path) -> Iterator[str]:
    for node in ast.walk(ast.parse(path.read_text())):
        match node:
            case ast.AnnAssign(target=ast.Name("code" | "_CODE"), value=ast.Constant(str(code))):
                yield code
            case ast.Assign([ast.Name("code")], ast.Constant(str(code))) if CODE.fullmatch(code):
                yield code
            case ast.Call(func=func, args=args, keywords=keywords):
                name = func.attr if isinstance(func, ast.Attribute) else getattr(func, "id", "")
                texts = [arg.value if isinstance(arg, ast.Constant) else None for arg in args]
                if name in FIRST and len(texts) > 1:
                    place = texts[1] if name == "refuse" and texts[0] is None else texts[0]
                    yield from [place] if isinstance(place, str) and CODE.fullmatch(place) else []
                for keyword in keywords:
                    value = getattr(keyword.value, "value", None)
                    if keyword.arg == "code" and isinstance(value, str):
                        yield value


@cache
def _given() -> set[str]:
    found = {"internal-error", "note"}
    for path in ROOT.rglob("*.py"):
        if not any(part in path.relative_to(ROOT).parts for part in PARTS):
            found |= set(_codes(path))
    return found


def test_every_code_is_explained_in_sentences() -> None:
    assert sorted(_given() - {*MEANINGS}) == []
    for code, text in MEANINGS.items():
        assert CODE.fullmatch(code), code
        assert text.endswith("."), code


def test_each_code_is_explained_once() -> None:
    table = (ROOT / "shell/core/codes.py").read_text()
    codes = re.findall(r"^([a-z0-9-]+): [A-Z]", table, re.M)
    assert len(codes) > 200
    assert sorted(code for code in {*codes} if codes.count(code) > 1) == []


def test_no_explanation_exists_for_an_unused_code() -> None:
    made = {f"{what}-garbled" for what in ("committed", "proposal", "change", "snapshot")} | {
        f"no-such-{kind}"
        for kind in (
            "alert",
            "recipient",
            "group",
            "id",
            "node",
            "operation",
            "permission",
            "role",
            "rule",
            "set",
            "tag",
            "user",
        )
    }
    # This one is given only while a release has a setting that the previous one would mishandle.
    made.add("mixed-releases")
    assert sorted({*MEANINGS} - _given() - made) == []


def test_a_code_is_explained_and_an_unknown_one_refused(shell: Shell) -> None:
    assert "loop" in shell.bare("explain", "order-loop").out
    ran = shell.bare("--json", "explain", "order-lop")
    assert (ran.status, ran.json["error"]["hint"]) == (1, "Did you mean: order-loop?")
    assert {*MEANINGS} < {line.partition(":")[0] for line in shell.bare("explain").out.splitlines()}
