"""Each command that a message advises exists, and takes the arguments that the message gives."""

import ast
import re
import shlex
from collections.abc import Iterator

import click
import pytest

from pcsx import cli
from pcsx.errors import PcsxError
from pcsx.shell.core.words import CommandGroup
from tests.shell.advised_commands_support import ROOT, TREE, texts, wrong_with

VERBS = (
    "adds|and|answers|brings|collects|comes|does?|ends|gives|has|is|keeps|lists|makes|names|removes"
    "|reports|returns|runs|shows|suits|takes|tells|was|would|writes|wrote"
)
END = re.compile(
    r"\s{2,}|[`)]|'(?= |$)|[;,]$|(?<!\.)\.$|[;,] |\. | \(| on (?:a|the|\{)"
    rf"| (?:{VERBS})(?![\w=-])"
)
"""What stands behind a command in a sentence."""


def advised() -> Iterator[tuple[str, str]]:
    """Yield the file and the words of each command that a text names, on a line or in a sentence.

    Where the name of a subcommand is filled in, the command cannot be read here.
    """
    names = "|".join(map(re.escape, cli.root.list_commands(click.Context(cli.root))))
    command = re.compile(rf"(?<![\w./-])pcsx (?=(?:{names})(?![\w-]))")
    for path in sorted(ROOT.rglob("*.py")):
        if path.name == "released_texts.py":  # it has parts of sentences, to recognise them
            continue
        for text in texts(ast.parse(path.read_text())):
            for line in re.sub(r"\\\n\s*", "", text).splitlines():
                for part in command.split(line)[1:]:
                    words = END.split(f" {part} ")[0].strip(" .'`:")
                    words = re.sub(r" <\w+$", "", words)  # the shell reads a redirection
                    group, _, rest = words.partition(" ")
                    filled = rest.startswith("{}") and isinstance(
                        TREE.find((), [group]).command, CommandGroup
                    )
                    if not filled and not re.search(r"[$]|-\{\}", words):
                        yield str(path.relative_to(ROOT)), words


ALL = sorted({*advised()})


@pytest.mark.parametrize(("file", "text"), ALL, ids=[text for _, text in ALL])
def test_advised_commands_are_accepted(file: str, text: str):
    try:
        samples = ("x", "x=1", "fips")
        faults = [wrong_with(text.replace("{}", sample).split()) for sample in samples]
        assert not all(faults), f"{file}: {faults[0]}"
    except PcsxError as error:
        raise AssertionError(f"{file}: {error}") from error


def plain(line: str) -> list[str]:
    """Return the words of a line as it is typed, without options before the command."""
    words = shlex.split(re.split(r">| <[a-z/]", line)[0].rstrip("\\ "), comments=True)
    while len(words) > 1 and words[0].startswith("-"):
        words = words[2 if words[0] in ("-f", "--shadow", "--confirmed") else 1 :]
    return words


def examples() -> Iterator[tuple[str, str]]:
    """Yield the examples of the help texts and the commands of the pages beside the manual."""
    for path in sorted(ROOT.glob("**/commands/**/*.py")):
        for block in re.findall(r"^ +Example.*:\n((?: {8}\S.*\n)+)", path.read_text(), re.M):
            for line in re.findall(r"^ +pcsx ([^{\n]*)$", block, re.M):
                yield path.stem, line
    project = ROOT.parent
    pages = [project / "README.md", project / "CHANGELOG.md", *project.glob("docs/**/*.md")]
    pages.remove(project / "docs/reference/commands.md")  # generated from the help texts
    for page in sorted([*pages, *project.glob("contrib/**/*.md")]):
        for number, part in enumerate(page.read_text().split("```")):
            command = r"^(?:sudo )?pcsx (.+)$" if number % 2 else r"`pcsx ([^`…]+)`"
            yield from ((page.name, line) for line in re.findall(command, part, re.M))


def test_examples_and_pages_name_commands_that_are_accepted():
    found = list(examples())
    assert len(found) > 350
    wrong = {f"{place}: {line}": wrong_with(plain(line)) for place, line in found}
    assert {line: why for line, why in wrong.items() if why} == {}
