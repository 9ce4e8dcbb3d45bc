"""`pcsx shell`: the interactive prompt, with levels, completion and a working copy."""

import sys

import click

from pcsx.errors import Usage
from pcsx.shell.core.words import Command
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.core.tree import Tree
lazy from pcsx.shell.editing.session import read_file
lazy from pcsx.shell.prompt.app import Prompt
lazy from pcsx.shell.prompt.interpreter import run_script


def shell(run: Run, words: list[str]) -> None:
    """Open the interactive shell, or run commands from a file or standard input.

    Commands are organized in levels. Type `resource` and then `status`, or `/resource status` from
    any level. Press Tab to complete a word, or type `?` after a word to get help on it. You can
    pipe output, as in `show | grep web`. `configure` collects changes until you `commit` them, and
    keeps them even if the terminal closes. A script stops at the first command that fails, and
    exits with that command's status.

    \b
    Example: edit a file, without a cluster
        pcsx -f cib.xml shell
    Example: run a script
        pcsx shell setup.txt
    """
    options = _options(run)
    root = click.get_current_context().find_root().command
    assert isinstance(root, click.Group)
    tree = Tree(root)
    if words or not sys.stdin.isatty() or not sys.stdout.isatty():
        script = read_file(words[0] if words else "-")
        run.set_exit_status(run_script(tree, options, script, level=run.option("level")))
        return
    if run.option("level"):
        raise Usage(
            "--level can be used only with scripts; at the interactive prompt, type the name of "
            "the level instead"
        )

    run.set_exit_status(Prompt(tree, options).loop(configures=run.words[:1] == ["configure"]))


def _options(run: Run) -> list[str]:
    """Return the options of this invocation, which apply to every line."""
    options = []
    for name, value in run.given.items():
        if name == "level":
            continue
        flag = f"-{name}" if len(name) == 1 else f"--{name}"
        if value is True:
            options.append(flag)
        elif value:
            options += [flag, str(value)] if len(name) == 1 else [f"{flag}={value}"]
    return options


command: click.Command = Command(
    "shell",
    shell,
    usage="[SCRIPT]",
    options={"level": "Start the script at this level of the shell."},
)
