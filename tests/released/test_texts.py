"""The sentences that released nodes parse are exactly those in `text/released_texts.py`.

Each release's own code is the reference, so that rewording a sentence here fails a test even though
this version's writer and reader would still agree.
"""

import ast
import re
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path

import pytest

from pcsx.daemon.joining.managers import SEARCH_FAILED
from pcsx.text import released_texts
from pcsx.text.released_texts import (
    PLACEHOLDER,
    UNRECORDED_PROBE,
    Position,
    Sentence,
    fragment,
    prefix,
    suffix,
    whole,
)
from tests.released.tree import COMMITS, unpack_released

JOINTS: list[str] = [
    "# made by pcsx apply| for {owner}",
]
"""The wordings that the releases build from several literals, with a `|` between those."""


def entries(name: str, value: object) -> Iterator[tuple[str, Sentence]]:
    """Yield the sentences in *value*, which may be a table of them."""
    if isinstance(value, Sentence):
        yield name, value
    elif isinstance(value, dict | tuple | list):
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from entries(f"{name}[{getattr(key, 'name', key)}]", item)


ENTRIES = dict(
    entry
    for name, value in vars(released_texts).items()
    if not name.startswith("__")
    for entry in entries(name, value)
)


@pytest.fixture(scope="module")
def sources(tmp_path_factory: pytest.TempPathFactory) -> dict[int, dict[Path, str]]:
    """The text of each program file of each release, by the release's number."""
    files = {}
    for version in COMMITS:
        tree = tmp_path_factory.mktemp("source")
        unpack_released(tree, version)
        paths = [path for path in tree.rglob("*") if path.suffix in (".py", ".sh", ".js")]
        files[int(version.split(".")[1])] = {path: path.read_text() for path in paths}
    return files


@cache
def literals(source: str) -> list[str]:
    """Return the string literals of Python *source*, without its docstrings."""
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    constants = [n.value for n in nodes if isinstance(n, ast.Constant) and n not in docstrings]
    return [value for value in constants if isinstance(value, str)]


def has_literal(files: dict[Path, str], piece: str, fits: Callable[[str], object]) -> bool:
    # Parsing is slow, so the likely files go first. In the others, *piece* may span lines.
    words = re.findall(r"\w+", piece)
    likely = [path for path, source in files.items() if piece in source]
    others = (path for path, source in files.items() if all(word in source for word in words))
    return any(
        any(map(fits, literals(files[path]))) if path.suffix == ".py" else piece in files[path]
        for paths in (likely, others)
        for path in paths
    )


def missing_pieces(files: dict[Path, str], position: Position, wording: str) -> list[str]:
    """Return the fixed parts of *wording* that no literal in *files* has.

    Where *position* ties the wording to an end of the text, the literal must end there as well.
    """
    joined = next((text for text in JOINTS if text.replace("|", "") == wording), wording)
    pieces = re.sub(PLACEHOLDER, "|", joined).split("|")
    patterns = [re.escape(piece) for piece in pieces]
    before, after = position.value.split("{}")
    patterns[0] = before + patterns[0]
    patterns[-1] += after
    return [
        piece
        for piece, pattern in zip(pieces, patterns, strict=True)
        if piece and not has_literal(files, piece, re.compile(pattern).search)
    ]


@pytest.mark.parametrize("name", ENTRIES)
def test_entry_is_in_the_source_of_its_releases(sources, name: str):
    sentence = ENTRIES[name]
    releases = range(min(sentence.wordings), max(sources) + 1)
    assert releases
    for release in releases:
        wording = sentence.wordings[max(first for first in sentence.wordings if first <= release)]
        assert not missing_pieces(sources[release], sentence.position, wording), release


@pytest.mark.parametrize("code", [SEARCH_FAILED, UNRECORDED_PROBE])
def test_code_that_is_spelled_as_words_is_that_of_the_last_release(sources, code: str):
    assert not missing_pieces(sources[max(sources)], Position.WHOLE, code)


@pytest.mark.parametrize("wording", ["it might yet be promoted", "it might still be promote"])
def test_reworded_or_shortened_entry_is_noticed(sources, wording: str):
    assert missing_pieces(sources[4], Position.END, wording) == [wording]


@pytest.mark.parametrize(
    ("entry", "matched"),
    [
        (whole, ["a (b)"]),
        (prefix, ["a (b)", "a (b) y"]),
        (suffix, ["a (b)", "x a (b)"]),
        (fragment, ["a (b)", "a (b) y", "x a (b)"]),
    ],
)
def test_position_limits_the_match(entry, matched: list[str]):
    texts = ["a (b)", "a (b) y", "x a (b)", "a b"]
    assert list(filter(entry(4, "a (b)").matches, texts)) == matched


def test_placeholders_are_written_and_read():
    sentence = whole(4, "{node} cannot {request} now")
    match = sentence.search(sentence.format(node="n{1}", request="adopt"))
    assert match and match.groupdict() == {"node": "n{1}", "request": "adopt"}
