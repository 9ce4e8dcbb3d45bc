"""What this version offers to programs, read from the program itself."""

import inspect
from collections.abc import Iterator

import click

from pcsx import cli, client
from pcsx import errors as family
from pcsx.shell.core.codes import MEANINGS


def commands() -> Iterator[tuple[str, ...]]:
    """Yield each command with its options."""
    yield from sorted(_below(cli.root, ()))


def _below(command: click.Command, path: tuple[str, ...]) -> Iterator[tuple[str, ...]]:
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            if (found := command.get_command(context, name)) is not None:
                yield from _below(found, (*path, name))
    if path:
        yield (*path, *sorted(options_of(command)))


def options_of(command: click.Command) -> set[str]:
    """Return the options that *command* takes, beside those that all take."""
    return {
        f"--{name}" if len(name) > 1 else f"-{name}" for name in getattr(command, "options", ())
    }


def codes() -> list[str]:
    """Return the codes of findings."""
    return sorted(MEANINGS)


def errors() -> list[tuple[str, str]]:
    """Return the code and the exit status of each error."""
    found = [each for each in vars(family).values() if isinstance(each, type)]
    errors = [each for each in found if issubclass(each, family.PcsxError)]
    return sorted({(getattr(e, "code", ""), str(getattr(e, "exit_status", ""))) for e in errors})


def client_calls() -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield each method of the one class that the manual names, with its parameters.

    A parameter with `?` has a default.
    """
    for name, function in sorted(vars(client.Instance).items()):
        if callable(function) and (name == "__init__" or not name.startswith("_")):
            yield f"Instance.{name}", _parameters(function)[1:]


def _parameters(function: object) -> tuple[str, ...]:
    assert callable(function)
    found = inspect.signature(function).parameters.values()
    return tuple(each.name + ("" if each.default is each.empty else "?") for each in found)


def lines() -> Iterator[str]:
    """Yield all of it, a line each."""
    yield from (" ".join(("command", *words)) for words in commands())
    yield from (f"code {code}" for code in codes())
    yield from (" ".join(("error", *words)) for words in errors())
    yield from (" ".join(("client", name, *words)) for name, words in client_calls())
