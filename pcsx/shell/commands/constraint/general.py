"""`constraint config`, `delete`, `ref` and `rule`."""

from pcsx.change.intent import Intent
from pcsx.cib.changes.equivalence import repeats_sibling
from pcsx.cib.document import Cib
from pcsx.cib.edit import constraints, references
from pcsx.cib.edit.tree import configuration
from pcsx.shell.commands.constraint.location import rule_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.shell.output.constraints import show_constraints

SHOW_OPTIONS = {
    "full": "Also show ids.",
    "all": "Include constraints whose rules have expired.",
    "output-format": "The output format: text, cmd or json.",
}


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb("config", "show", "list", usage="", options=SHOW_OPTIONS)(config)
    level.verb("delete", "remove", usage="ID...", intent=Intent.DELETES)(delete)
    level.verb("ref", usage="RESOURCE...")(ref)
    rule = CommandGroup("rule", "Add and delete the rules of location constraints.")
    rule.verb(
        "add",
        usage="CONSTRAINT [id=ID] [role=ROLE] [score=SCORE | score-attribute=NAME] EXPRESSION",
    )(add_rule)
    rule.verb("delete", "remove", usage="ID", intent=Intent.DELETES)(delete_rule)
    level.add_command(rule)


def config(run: Run, words: list[str]) -> None:
    """Show all constraints. --full includes their ids.

    \b
    Example:
        pcsx constraint config --full
    """
    show_constraints(run)


def delete(run: Run, words: list[str]) -> None:
    """Delete constraints or location rules by id.

    \b
    Example:
        pcsx constraint delete location-web-n1-100
    """
    run.change(lambda base: constraints.delete(base, words))


def ref(run: Run, words: list[str]) -> None:
    """List the constraints that refer to a resource.

    \b
    Example:
        pcsx constraint ref web
    """
    conf = configuration(run.cib().tree)
    tags = {str(tag.get("id")) for tag in conf.iterfind("tags/tag")}
    ids_by_resource = {}
    for id in words:
        ids = sorted(set(references.of(conf, id)) - tags)
        ids_by_resource[id] = ids
        run.print(f"Resource: {id}")
        run.print("\n".join(f"  {name}" for name in ids or ["No Matches."]))
    run.give(ids_by_resource)


def add_rule(run: Run, words: list[str]) -> None:
    """Add a rule to a location constraint.

    \b
    Example:
        pcsx constraint rule add l-web score=50 site eq A
    """
    options, attributes, part = rule_words(words[1:], ("id",))

    def change(base: Cib) -> Cib:
        new = constraints.add_rule(
            base,
            words[0],
            part,
            rule_id=options.get("id", ""),
            attributes=attributes,
            force=run.force,
        )
        return base if run.flag("idempotent") and repeats_sibling(new, words[0]) else new

    run.change(change)


def delete_rule(run: Run, words: list[str]) -> None:
    """Delete a rule. Deleting the last rule also deletes its constraint.

    \b
    Example:
        pcsx constraint rule delete l-web-rule
    """
    notes: list[str] = []

    def change(base: Cib) -> Cib:
        new, text = constraints.delete_rule(base, words[0])
        notes[:] = [text]
        return new

    run.change(change)
    run.note(notes[0], code="removed")
