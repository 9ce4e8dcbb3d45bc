"""`pcsx recipe`: ready-made sets of resources, built from a few values as one change."""

from __future__ import annotations

import re

from pcsx.cib.document import Cib
from pcsx.cib.editable import unseal
from pcsx.cib.equivalence import completed, is_like, replaced
from pcsx.errors import Failed
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.crm.recipes import RECIPES, recipe_named
from pcsx.shell.crm.workspace import Workspace

command = CommandGroup(
    "recipe",
    """Create common sets of resources from a few values: a web server with its address, a database.

    \b
    Example: see first, then do
        pcsx recipe show web
        pcsx recipe run web id=shop ip=192.0.2.80 --plan
    """,
    default="list",
)


@command.verb("list", usage="")
def list_recipes(run: Run, words: list[str]) -> None:
    """List the recipes.

    \b
    Example:
        pcsx recipe list
    """
    run.give({name: recipe.summary for name, recipe in RECIPES.items()})
    width = max(map(len, RECIPES))
    for name, recipe in RECIPES.items():
        run.print(f"{name:<{width}}  {recipe.summary}.")


@command.verb("show", usage="NAME [VALUE=...]...")
def show(run: Run, words: list[str]) -> None:
    """Show the values that a recipe takes, or the configuration that it makes of given values.

    \b
    Example:
        pcsx recipe show web
    """
    recipe = recipe_named(words[0])
    if words[1:]:
        text = recipe.made(args.pairs(words[1:]))
        run.give({"name": recipe.name, "text": text})
        run.print(text.rstrip("\n"))
        return
    run.give(
        {
            "name": recipe.name,
            "summary": recipe.summary,
            "values": [
                {"name": one.name, "text": one.text, "default": one.default}
                for one in recipe.values
            ],
            "text": recipe.text,
        }
    )
    run.print(f"{recipe.summary}.")
    for one in recipe.values:
        default = "" if one.default is None else f" ({one.default or 'may be left out'})"
        run.print(f"  {one.name:<12} {one.text}{default}")
    if recipe.text:
        run.print(recipe.text.rstrip("\n"))


@command.verb(
    "run",
    usage="NAME [VALUE=TEXT]...",
    options={"plan": "Show what would be done, and change nothing."},
)
def run_recipe(run: Run, words: list[str]) -> None:
    """Create the resources of a recipe, as one change; with --plan it is only shown.

    With --idempotent, a second run changes nothing, and --update applies other values.

    \b
    Example:
        pcsx recipe run web id=shop ip=192.0.2.80
    """
    from pcsx.shell.crm.session import Session
    from pcsx.shell.readiness import could_run

    if run.flag("plan"):
        run.take({"dry-run": True})
    recipe = recipe_named(words[0])
    given = args.pairs(words[1:])
    recipe.completed(given)  # wrong values are reported without a cluster, too
    session = Session(run)
    values = recipe.completed(given, session.base)
    text = recipe.text_of(values)
    there = [name for name in _names(text) if session.workspace.find(name)]
    if there and not run.flag("idempotent"):
        raise Failed(
            f"already exists: {', '.join(there)}",
            "Use another id, or delete the existing resources first.",
        )
    settings = [line.split() for line in text.splitlines() if line.startswith("set ")]
    rest = "\n".join(line for line in text.splitlines() if not line.startswith("set "))
    session.load("update", rest)
    for _, path, value in settings:
        owner, _, option = path.rpartition(".")
        session.set_meta(owner, option, value)
        run.wanted.names.add(owner)
    if there:
        session.workspace = Workspace(unseal(_repeated(run, session.document(), there)))
    if recipe.is_checked and not there and run.is_live:
        run.judge(could_run(session.document(), _names(text)))
    session.commit()
    run.changed = bool(run.changed)
    if recipe.advice is not None and run.changed and not there and not run.flag("dry-run"):
        run.print(recipe.advice(values))


def _repeated(run: Run, wished: Cib, there: list[str]) -> Cib:
    """Return *wished* with what others have set in the existing elements *there*.

    Raise `Different` if the recipe would change one of them, unless `--update` is given.
    """
    from pcsx.shell.core.idempotence import require_update

    present = run.cib()
    for name in there:
        wished = completed(present, wished, name)
    for name in there:
        if is_like(present, wished, name):
            wished = replaced(wished, present, name)
        else:
            require_update(run, name, present, wished)
    return wished


def _names(text: str) -> list[str]:
    """Return the ids that the text of a recipe defines."""
    heads = (line.split() for line in text.splitlines() if re.match(r"(?!set )[a-z]", line))
    return [words[1] for words in heads if len(words) > 1]
