"""A daemon of the last release still finds each agent after an upgrade has replaced its files."""

import ast
import json
import re
import subprocess
import sys
from collections.abc import Iterator
from importlib import import_module
from importlib.util import resolve_name
from itertools import chain
from pathlib import Path

import pytest

import pcsx
from tests.released.tree import unpack_released

RELEASED_DAEMON = """
import asyncio, json, os, sys
from pcsx.agents import bundled
from pcsx.agents.invoke import Call, Host, invocation_of
from pcsx.catalog import tables as catalog
from pcsx.daemon.io import agent_forks
from pcsx.daemon.io.children import Children

os.rename("pcsx", "replaced")
os.symlink(sys.argv[1], "pcsx")

loop = asyncio.new_event_loop()
children = Children(loop, lambda _, exit: future.set_result(exit), group_begins=lambda _: None)
host = Host(run_dir=os.getcwd())
exits = {}
for type in (*bundled.TEST_AGENTS, *catalog.BUNDLED_PROGRAMS):
    for action in ("meta-data", "no-such-action"):
        future = loop.create_future()
        children.spawn(1, invocation_of(Call(("ocf", "pcsx", type), action, "a"), host))
        exit = loop.run_until_complete(future)
        exits[f"{type} {action}"] = exit.code, exit.stdout.decode(), exit.stderr.decode()
has_forked = bool(children._forks._pid)
children.close()

tables = bundled.INTERNAL_AGENTS, bundled.SUBSTITUTES, bundled.FENCE_AGENTS, bundled.HELPERS
files = [file for table in (*tables, bundled.CONTAINER_SCRIPTS) for file in table.values()]
files += [bundled.ALERT_AGENT, bundled.CONTAINER_TOOL, bundled.CONTAINER_ENGINE]
files += ["adapters/__main__.py", "fence_glue.py", "fork_server.py"]
missing = [file for file in files if not os.path.exists(host.bundled(file)[-1])]
print(json.dumps([exits, has_forked, missing, list(catalog.ADAPTERS.values())]))
"""


@pytest.mark.gate
def test_released_daemon_reaches_each_agent_by_path_and_through_its_fork_server(tmp_path: Path):
    unpack_released(tmp_path)
    command = [sys.executable, "-c", RELEASED_DAEMON, str(Path(pcsx.__file__).parent)]
    output = subprocess.check_output(command, cwd=tmp_path, text=True)
    exits, has_forked, missing_files, adapters = json.loads(output)

    assert has_forked and missing_files == []
    for name in adapters:
        assert callable(import_module(f"pcsx.services.{name}.adapter").observe)

    for call, (code, stdout, stderr) in exits.items():
        type, action = call.split()
        assert not re.search("Traceback|cannot run the agent|can't open", stderr), call
        if action == "meta-data":
            assert code == 0 and f'name="{type}"' in stdout, call
        else:
            assert code > 1, (call, stderr)


def find_late_imports(file: Path, root: Path) -> Iterator[tuple[str, str]]:
    """Yield the module and the name of everything that the functions in *file* import from pcsx."""
    package = ".".join(file.parent.relative_to(root).parts)
    nodes = ast.walk(ast.parse(file.read_text()))
    functions = [node for node in nodes if isinstance(node, ast.FunctionDef)]

    for node in chain.from_iterable(map(ast.walk, functions)):
        if isinstance(node, ast.ImportFrom):
            module = resolve_name("." * node.level + (node.module or ""), package)
            if module.startswith("pcsx"):
                yield from ((module, alias.name) for alias in node.names)


def can_import(module: str, name: str) -> bool:
    try:
        return hasattr(__import__(module, fromlist=[name]), name)
    except ImportError:
        return False


@pytest.mark.gate
def test_unfinished_call_of_a_released_agent_finds_what_it_imports_late(tmp_path: Path):
    unpack_released(tmp_path)
    files = [
        *tmp_path.glob("pcsx/services/*/agent/**/*.py"),
        *tmp_path.glob("pcsx/services/ocf/*.py"),
    ]
    late_imports = [entry for file in files for entry in find_late_imports(file, tmp_path)]

    assert len(late_imports) > 10
    assert [entry for entry in late_imports if not can_import(*entry)] == []
