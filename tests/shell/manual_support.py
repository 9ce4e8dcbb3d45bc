"""Helpers that `test_manual.py` shares with other tests."""

import re
import shlex
from pathlib import Path

from tests.shell.support import Shell

DOCS = Path(__file__).parents[2] / "docs"
BACKGROUND = ("reference/", "internals/", "services/postgresql-")
"""Pages whose commands are fragments. test_advised_commands.py checks their syntax."""
PAGES = [
    page
    for page in sorted(DOCS.rglob("*.md"))
    if not str(page.relative_to(DOCS)).startswith(BACKGROUND)
]
BLOCK = re.compile(r"^```sh ?(\w*)(?: \w+)?\n(.*?)^```", re.S | re.M)


def commands(page: Path, where: str) -> list[list[str]]:
    """Return the words of each command of *page* that runs there, without `pcsx`."""
    lines = [
        re.split(" [<>]", line.removeprefix("sudo "))[0]
        for place, text in BLOCK.findall(page.read_text())
        if place == where
        for line in text.replace("\\\n", "").splitlines()
    ]
    assert where == "machines" or all(line.startswith("pcsx ") for line in lines)
    return [shlex.split(line)[1:] for line in lines if line.startswith("pcsx ")]


def run_on_a_file(page: Path, shell: Shell) -> None:
    """Run the commands of *page* on a configuration with four nodes, in the current directory."""
    Path("cib.xml").write_bytes(shell.path.read_bytes())
    nodes = "".join(f'<node id="{n}" uname="n{n}"/>' for n in range(1, 5))
    shell.path.write_text(
        re.sub("<nodes>.*</nodes>", f"<nodes>{nodes}</nodes>", shell.path.read_text(), flags=re.S)
    )
    for words in commands(page, ""):
        at_once = [word for word in words if word != "--wait"]  # a file has nothing to wait for
        ran = shell.bare("-f", str(shell.path), *at_once)
        assert ran.status == 0, (" ".join(words), ran.err)
