"""Every command in docs/ is accepted, and does what its page promises.

The word behind `sh` at a block says where its commands run: without one, on a file that begins
anew with each page; `demo`, on one cluster on loopback that all pages share, made as `pcsx demo
--keep` makes it; `machines`, nowhere: there only the words are checked. tests/machines runs the
whole page of the first cluster; a second word names the machines: `each`, or the `others`.
"""

import ast
import json
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from pcsx.shell.core.words import split_leading
from tests.shell.advised_commands_support import ROOT, texts, wrong_with
from tests.shell.demo_cluster import DemoCluster, demo
from tests.shell.manual_support import DOCS, PAGES, commands, run_on_a_file
from tests.shell.support import Shell, shell

pytestmark = pytest.mark.gate

__all__ = ["demo", "shell"]

OPERATIONS = [{"name": name, "timeout": "30s"} for name in ("start", "stop", "promote", "demote")]
OPERATIONS += [{"name": "monitor", "interval": "10s", "timeout": "20s"}, {"name": "notify"}]
BUILT = DOCS.parent / "tests/apps/built_by_templates.crm"
names = pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)


def agents_of(commands: list[list[str]]) -> dict[str, dict]:
    """Return the agents that commands and recipes name; each takes what any of these sets."""
    built = re.sub(r"(?m)^(primitive \S+) ([\w-]+) ", r"\1 ocf:heartbeat:\2 ", BUILT.read_text())
    text = "\n".join([*map(" ".join, commands), built])
    known = {name: {"type": "string"} for name in re.findall(r"([\w-]+)=", text)}
    found = re.findall(r"\b((?:ocf:\w+|systemd):[\w-]+)|\b(fence_\w+)", text)
    return {
        agent or f"stonith:{device}": {"parameters": known, "actions": OPERATIONS}
        for agent, device in found
    }


@names
def test_commands_work_on_a_file(page: Path, shell: Shell, monkeypatch, tmp_path: Path):
    (tmp_path / "agents.json").write_text(json.dumps(agents_of(commands(page, ""))))
    monkeypatch.chdir(tmp_path)
    run_on_a_file(page, shell)


@names
def test_commands_for_machines_are_accepted(page: Path):
    for words in commands(page, "machines"):
        assert not wrong_with(split_leading(words)[1] or words), " ".join(words)


@names
def test_commands_in_the_text_are_accepted(page: Path):
    text = re.sub(r"^```.*?^```", "", page.read_text(), flags=re.S | re.M)
    for line in re.findall(r"`pcsx ([^`…]+)`", text):
        assert not wrong_with(shlex.split(line)), line


def test_readme_has_the_commands_of_the_manual():
    """The tests of the manual's commands then cover those of the README too."""
    manual = (DOCS / "start/first-cluster.md").read_text()
    readme = (DOCS.parent / "README.md").read_text()
    fenced = re.findall(r"^```(\w*)\n(.*?)^```", readme, re.S | re.M)
    lines = [
        line
        for language, block in fenced
        for line in ([block] if language == "toml" else block.splitlines())
        if line not in ("make demo", "make test")
    ]

    assert len(lines) == 4
    assert [line for line in lines if line not in manual] == []


def test_code_blocks_are_closed():
    assert [page.name for page in DOCS.rglob("*.md") if page.read_text().count("```") % 2] == []


def test_links_are_not_broken():
    project = DOCS.parent
    broken = []
    for page in [*DOCS.rglob("*.md"), *project.glob("*.md"), *project.glob("contrib/**/*.md")]:
        for target, anchor in re.findall(r"\]\(([^)#:]*)(?:#([\w-]+))?\)", page.read_text()):
            path = (page.parent / target if target else page).resolve()
            is_outside_site = page.is_relative_to(DOCS) and not path.is_relative_to(DOCS.resolve())
            if is_outside_site or not path.exists() or (anchor and anchor not in anchors_of(path)):
                broken.append(f"{page.relative_to(project)}: {target}#{anchor}")
    assert not broken, "\n".join(broken)


def anchors_of(page: Path) -> list[str]:
    headings = re.findall(r"^#+ (.*)$", page.read_text(), re.M)
    return [re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings]


def test_index_and_site_navigation_list_every_page():
    listings = [(DOCS / "index.md").read_text(), (DOCS.parent / "mkdocs.yml").read_text()]
    pages = [str(page.relative_to(DOCS)) for page in DOCS.glob("*/*.md")]
    assert [page for page in pages if not all(page in text for text in listings)] == []


@pytest.mark.slow
def test_site_builds_without_warnings(tmp_path: Path):
    command = [sys.executable, "-m", "mkdocs", "build", "--strict", "--site-dir", tmp_path]
    subprocess.run(command, cwd=DOCS.parent, check=True)
    assert "split brain" in (tmp_path / "search/search_index.json").read_text()


def test_messages_of_the_table_exist():
    page = DOCS / "reference/messages.md"
    printed = "\n".join(
        text.replace("{}", " ")
        for path in sorted(ROOT.rglob("*.py"))
        for text in texts(ast.parse(path.read_text()))
    ).lower()
    table = page.read_text().split("| message |")[1]
    for message in re.findall(r"^\| ([^-|][^|]*) \|", table, re.M):
        for part in message.split("…"):
            assert part.strip().lower() in printed, message


@pytest.mark.parametrize(
    "page", [page for page in PAGES if commands(page, "demo")], ids=lambda page: page.stem
)
def test_commands_work_on_a_cluster(page: Path, demo: DemoCluster):
    for words in commands(page, "demo"):
        ran = demo(*words)
        fine = (0, 1) if words == ["status", "--check"] else (0,)  # 1: something failed before
        assert ran.returncode in fine, (" ".join(words), ran.stdout + ran.stderr)
