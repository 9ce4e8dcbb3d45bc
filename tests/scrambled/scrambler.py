"""An import hook that rewords every sentence in pcsx/, differently at each place where it is used.

The rewording changes only the case of letters, as in "nO QuOrUM". No comparison with the original
sentence, with a part of it, or with the same sentence from another place succeeds any more, yet
two runs can be compared in full by ignoring case.

A sentence is any string literal with a letter and a space, unless it is in one of the languages
that `_is_syntax` recognises. A constant that holds one is reworded anew wherever it is read.
"""

import ast
import re
import sys
import zlib
from functools import cache
from importlib.machinery import PathFinder, SourceFileLoader
from pathlib import Path

ROOT = Path(__file__).parents[2]

NOT_SCRAMBLED = (
    # The one module that may know sentences.
    "pcsx.text.released_texts",
    # These write or read a language with a grammar: the schema, or Python.
    "pcsx.cib.elements",
    "pcsx.cib.schema.grammar",
    "pcsx.common.lean",
    "pcsx.ring.codec",
)

_SYNTAX = re.compile(
    r"""
      [<>]|="               # XML
    | [\[/(]@|/\w+\[|\./    # XPath
    | %[A-Za-z(]            # formats of dates and of log records
    | \\[a-zA-Z.]|\(\?      # regular expressions
    | \w\ \|\ \w|^\w+\[     # types
    """,
    re.VERBOSE,
)
_NAMES_OR_COMMAND = re.compile(
    r"""
      [\w#-]+(\ [\w#-]+)+\ ?$    # stop freeze ignore
    | pcsx\ [a-z]               # pcsx resource clear
    | \[|[A-Z]{2,}(\.|\ [\[A-Z]) # the usage of a command, such as ID [NODE]
    """,
    re.VERBOSE,
)
_ENGLISH = frozenset("a an are be by cannot for has have in is it its no not of the to was".split())  # noqa: SIM905
_PLACEHOLDER_OR_WORD = re.compile(r"\{[^{}]*\}|[A-Za-z]+")


def scramble(text: str, place: str) -> str:
    """Return *text* in a mix of cases that depends on *place*, with its placeholders intact."""

    def scramble_word(match: re.Match[str]) -> str:
        if match[0].startswith("{"):
            return match[0]
        bits = zlib.crc32(f"{place}:{match.start()}".encode())
        letters = ["X"]
        for index, letter in enumerate(match[0]):
            # Two lower-case letters in a row could still match a short fragment.
            is_upper = letters[-1].islower() or bits >> index & 1
            letters.append(letter.upper() if is_upper else letter.lower())
        return "".join(letters[1:])

    return _PLACEHOLDER_OR_WORD.sub(scramble_word, text)


def _is_syntax(text: str) -> bool:
    if _SYNTAX.search(text):
        return True
    return bool(_NAMES_OR_COMMAND.match(text)) and _ENGLISH.isdisjoint(text.lower().split())


def _is_sentence(node: ast.AST | None) -> bool:
    if not (isinstance(node, ast.Constant) and isinstance(node.value, str)):
        return False
    return " " in node.value and not _is_syntax(node.value)


@cache
def _tree_of(module: str) -> ast.Module:
    path = ROOT.joinpath(*module.split("."))
    path = path / "__init__.py" if path.is_dir() else path.with_suffix(".py")
    return ast.parse(path.read_text(), str(path))


@cache
def _constants_of(module: str) -> dict[str, str]:
    """Return the sentences that *module* has as constants, its own and the imported ones."""
    constants: dict[str, str] = {}
    if not module.startswith(NOT_SCRAMBLED):
        for node in _tree_of(module).body:
            match node:
                case ast.AnnAssign(ast.Name(name), value=value) | ast.Assign(
                    [ast.Name(name)], value
                ):
                    if _is_sentence(value):
                        constants[name] = value.value
                case ast.ImportFrom(str(source), names) if source.startswith("pcsx."):
                    for alias in filter(lambda alias: alias.name.isupper(), names):
                        if text := _constants_of(source).get(alias.name):
                            constants[alias.asname or alias.name] = text
    return constants


class _Scrambler:
    def __init__(self, module: str) -> None:
        self._module = module
        self._constants = _constants_of(module)

    def visit(self, node: ast.AST) -> ast.AST:
        kind = type(node)
        if kind is ast.Constant:
            return self._scrambled(node, node.value) if _is_sentence(node) else node
        if kind is ast.Name:
            is_read = node.id in self._constants and isinstance(node.ctx, ast.Load)
            return self._scrambled(node, self._constants[node.id]) if is_read else node
        if self._is_exempt(node):
            return node
        for field, value in ast.iter_fields(node):
            if field in ("annotation", "returns", "format_spec"):
                continue
            if isinstance(value, list):
                value[:] = [self.visit(x) if isinstance(x, ast.AST) else x for x in value]
            elif isinstance(value, ast.AST):
                setattr(node, field, self.visit(value))
        return node

    def _scrambled(self, node: ast.expr, text: str) -> ast.Constant:
        place = f"{self._module}:{node.lineno}:{node.col_offset}"
        return ast.copy_location(ast.Constant(scramble(text, place)), node)

    @staticmethod
    def _is_exempt(node: ast.AST) -> bool:
        match node:
            case ast.Expr(ast.Constant()):  # a docstring
                return True
            case ast.Attribute(ast.Constant(), "split"):  # a list of words
                return True
            case ast.JoinedStr(parts):
                return _is_syntax(
                    "".join(x.value if type(x) is ast.Constant else "{}" for x in parts)
                )
        return False


class _Loader(SourceFileLoader):
    def get_code(self, fullname):
        tree = _Scrambler(fullname).visit(_tree_of(fullname))
        return compile(tree, self.path, "exec", dont_inherit=True)


class _Finder:
    @staticmethod
    def find_spec(name, path=None, target=None):
        if not name.startswith("pcsx.") or name.startswith(NOT_SCRAMBLED):
            return None
        if spec := PathFinder.find_spec(name, path):
            spec.loader = _Loader(name, spec.origin)
        return spec


def install() -> None:
    """Scramble the modules of pcsx. None of them may have been imported yet."""
    assert not any(name.startswith("pcsx.") for name in sys.modules)
    sys.meta_path.insert(0, _Finder)
