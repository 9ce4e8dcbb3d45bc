"""`description`: descriptions of resources, fence devices and all other elements."""

from __future__ import annotations

from typing import Final

from pcsx.agents.invoke import SECRETS_DIR as SECRETS
from pcsx.cib.edit import descriptions
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.foreign import unsupported

SECRET: Final = (
    "pcsx does not copy secrets between nodes: each node needs the file",
    f"On each node: install -D -m 600 FILE {SECRETS}/ID/NAME, then once: pcsx resource update ID "
    "NAME=lrm://",
)


def register(level: CommandGroup) -> None:
    """Add the commands of this file to *level*."""
    level.verb("description", usage="ID [TEXT]")(description)
    unsupported.register(level, {"secret": SECRET})


def description(run: Run, words: list[str]) -> None:
    """Show or set the description of an element; an empty text removes it.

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
