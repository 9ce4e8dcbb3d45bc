"""`description`: descriptions of resources, fence devices and all other elements."""

from pcsx.agents.invoke import NO_SECRET_COPIES
from pcsx.change.intent import Intent
from pcsx.cib.edit import descriptions
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.foreign import unsupported


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb("description", usage="ID [TEXT]", intent=Intent.CONFIG | Intent.ANNOTATES)(
        description
    )
    unsupported.register(level, {"secret": NO_SECRET_COPIES})


def description(run: Run, words: list[str]) -> None:
    """Show or set the description of an element. An empty string removes the description.

    \b
    Example:
        pcsx resource description web "The shop, until the new one is ready"
    """
    if len(words) == 2:
        run.change(lambda base: descriptions.describe(base, *words))
        return
    text = descriptions.description_of(run.cib(), words[0])
    run.give({"id": words[0], "description": text})
    run.print(text)
