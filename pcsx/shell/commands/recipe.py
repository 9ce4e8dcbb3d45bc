"""`pcsx recipe`: create the resources of a common service from a few parameters, as one change.

`shell/services/recipes/` defines what a recipe is, and has the steps of a run.
"""

from typing import Final

import click

from pcsx.apps.keys import Texts, text_of
from pcsx.apps.spec import RecipeSpec
from pcsx.change.intent import Intent
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.services.recipes.catalog import RECIPES, recipe_named
from pcsx.shell.services.recipes.recipe import Recipe, Site
lazy from pcsx.apps.configured import ResourceIndex
lazy from pcsx.shell.agents.machine_facts import local_facts
lazy from pcsx.shell.crm.printing import show as show_in_crm_syntax
lazy from pcsx.shell.services.databases.release import DatabaseRelease
lazy from pcsx.shell.services.recipes import from_words
lazy from pcsx.shell.services.recipes.survey import NodeSurvey

_PLAN: Final = {"plan": "Show what would be done, without changing anything."}


class _RecipeGroup(CommandGroup):
    """Takes `recipe NAME ...` as `recipe run NAME ...`."""

    def invoke(self, ctx: click.Context) -> object:
        if ctx.args and ctx.args[0] in RECIPES and ctx.args[0] not in self.commands:
            ctx.args.insert(0, "run")
        return super().invoke(ctx)


command = _RecipeGroup(
    "recipe",
    """Set up your own program, a web server or a database with one command.

    \b
    Example: preview a recipe
        pcsx recipe show web
        pcsx recipe run web id=shop ip=192.0.2.80 --plan
    """,
    default="list",
)


@command.verb("list", usage="", intent=Intent.READS)
def list_recipes(run: Run, words: list[str]) -> None:
    """List the recipes.

    \b
    Example:
        pcsx recipe list
    """
    summaries = {
        name: recipe.summary + (" (experimental)" if recipe.is_experimental else "")
        for name, recipe in RECIPES.items()
    }
    run.give(summaries)
    width = max(map(len, RECIPES))
    for name, summary in summaries.items():
        run.print(f"{name:<{width}}  {summary}.")


@command.verb("show", usage="NAME [VALUE=...]...", intent=Intent.READS)
def show(run: Run, words: list[str]) -> None:
    """Show a recipe's parameters, or the configuration that it would create from your values.

    \b
    Example:
        pcsx recipe show web
    """
    recipe = recipe_named(words[0])
    if words[1:]:
        text = _preview(run, recipe, _parse_arguments(words[1:]))
        run.give({"name": recipe.name, "text": text})
        run.print(text.rstrip("\n"))
        return

    values = []
    run.print(f"{recipe.summary}.")
    for key in sorted(
        recipe.spec_type.user_keys().values(), key=lambda key: key.default is not None
    ):
        default = None if key.default is None else text_of(key.default or "")
        values.append({"name": key.name, "text": key.text, "default": default})
        suffix = "" if default is None else f" ({default or 'optional'})"
        run.print(f"  {key.name:<12} {key.text}{suffix}")
    run.give({"name": recipe.name, "summary": recipe.summary, "values": values, "text": ""})


def _preview(run: Run, recipe: Recipe[RecipeSpec], texts: Texts) -> str:
    """Return in crm syntax what *recipe* builds, if this machine stands in for the nodes."""
    site = Site(ResourceIndex.from_elements([]), [local_facts()])
    spec = NodeSurvey(recipe, site).resolve(recipe.spec_type.parse_texts(texts))
    run.judge(site.findings)

    configured = ResourceIndex.from_elements(spec.build_all())
    configured.generate_ids()
    return show_in_crm_syntax(configured.root)


@command.verb("app", usage="[ID] [VALUE=TEXT]...", intent=Intent.CONFIG, options=_PLAN)
def run_app(run: Run, words: list[str]) -> None:
    """Run your own program on one node at a time, with a virtual IP and a health check.

    Ship the program with release=, or install it on every node. It must stay in the foreground.
    systemd runs it, and `pcsx logs ID` shows its output. With --wait, the command fails unless the
    program comes up.

    \b
    command='PROGRAM ARGUMENT...'   what to run, without a shell; or else
    unit=NAME                       an existing systemd unit or timer; or else
    compose=FILE                    a Compose stack; data=all mirrors its data
    schedule='30 2 * * *'           run the command as a job, in a shell
    user=, directory=, env_file=    how to run the command
    ip=ADDRESS[,ADDRESS]            virtual IPs that move with it
    via=none, via=/PATH/TO/COMMAND  how clients find it where ARP does not work
    port=N, url=/PATH               what the health check connects to
    data=DIR[,DIR]                  mirror these directories, so that they follow it
    data=none                       the files that it writes on its node are dispensable

    `pcsx recipe show app` lists all values. Running the same command again has no effect. To change
    one value, use `pcsx app set`. Or repeat the whole command with --update, which removes the
    values that you omit. Timeouts, intervals and health check options that you have tuned are kept.

    \b
    Example: as root
        pcsx recipe app shop command='/opt/shop/bin/serve' ip=192.0.2.9 port=8080 --wait
    """
    run_recipe(run, ["app", *words])


@command.verb("run", usage="NAME [ID] [VALUE=TEXT]...", intent=Intent.CONFIG, options=_PLAN)
def run_recipe(run: Run, words: list[str]) -> None:
    """Create a recipe's resources in a single change. Use --plan to preview the change.

    All nodes that can run the service are checked first, so they must be reachable. --force
    overrides failed checks. With --wait, the command fails unless the service starts and passes its
    health check.

    The recipes postgresql and redis adopt the servers that they find. They wait until the primary
    serves at the virtual IP, and otherwise let it run as before.

    With --idempotent, a second run only adds what is missing. Add --update to apply changed values.

    \b
    Example:
        pcsx recipe run web id=shop ip=192.0.2.80
    """
    if run.flag("plan"):
        run.take({"dry-run": True})
    recipe = recipe_named(words[0])
    given = _parse_arguments(words[1:])
    if recipe.is_declarative:
        run.take({"idempotent": True})

    from_words.run_recipe(run, recipe, given)


def _parse_arguments(words: list[str]) -> Texts:
    """Return the values in *words*. A first word without a name is the id."""
    if words and "=" not in words[0]:
        words = [f"id={words[0]}", *words[1:]]
    return args.pairs(words)


@command.verb("release", usage="ID", intent=Intent.WAITS_ITSELF)
def release(run: Run, words: list[str]) -> None:
    """Take a PostgreSQL or Redis database out of the cluster, and leave it running.

    The primary becomes an ordinary writable server with its present settings, and keeps the virtual
    IP until its machine reboots. The replicas keep following it asynchronously. Each server is
    restarted once, under its systemd unit. If the command is interrupted, run it again.

    \b
    Example:
        pcsx recipe release db
    """
    DatabaseRelease(run, words[0]).carry_out()
