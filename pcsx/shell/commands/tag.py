"""`pcsx tag`: names for sets of resources."""

from pcsx.change.intent import Intent
from pcsx.cib.edit import read, tags
from pcsx.errors import Finding, Refused
from pcsx.shell.core import args
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.shell.output.exports import tags_as

command = CommandGroup(
    "tag",
    """Manage tags, which let commands refer to several resources by one name.

    \b
    Example:
        pcsx tag create shop web db vip
    """,
    default="config",
    intent=Intent.CONFIG | Intent.ANNOTATES,
)


@command.verb(
    "config",
    "list",
    "show",
    usage="[TAG]...",
    options={"output-format": "The output format: text, cmd or json."},
)
def config(run: Run, words: list[str]) -> None:
    """Show tags and their resources.

    \b
    Example:
        pcsx tag config shop
    """
    members_by_tag = read.tags(run.cib())
    missing = [id for id in words if id not in members_by_tag]
    if missing:
        raise Refused([Finding.no_such("no-such-tag", "tag", id, members_by_tag) for id in missing])
    shown = {id: members_by_tag[id] for id in words or members_by_tag}
    run.give(shown)
    if run.output_format != "text":
        run.print(tags_as(run.output_format, shown))
        return
    if not shown:
        run.note(" No tags defined", code="none")
    for id, ids in shown.items():
        run.print("\n".join([id, *(f"  {name}" for name in ids)]))


@command.verb("create", usage="TAG ID...")
def create(run: Run, words: list[str]) -> None:
    """Create a tag for resources.

    \b
    Example:
        pcsx tag create shop web db
    """
    run.change(lambda base: tags.create(base, words[0], words[1:]))


@command.verb("delete", "remove", usage="TAG...", intent=Intent.DELETES)
def delete(run: Run, words: list[str]) -> None:
    """Delete tags, but keep their resources.

    \b
    Example:
        pcsx tag delete shop
    """
    run.change(lambda base: tags.delete(base, words))


@command.verb(
    "update",
    usage="TAG [add ID...] [remove|delete ID...]",
    options={
        "before": "Place the new ids before this id.",
        "after": "Place the new ids after this id.",
    },
)
def update(run: Run, words: list[str]) -> None:
    """Add, reorder or remove the resources in a tag.

    \b
    Example:
        pcsx tag update shop add cache --before db
    """
    parts = args.sections(words[1:], ("add", "remove", "delete"))
    add = args.flat(parts.get("add"))
    remove = args.flat(parts.get("remove")) + args.flat(parts.get("delete"))
    before = run.option("before")
    after = run.option("after")

    if args.flat(parts[""]) or not (add or remove):
        raise args.misused(run.usage)
    if before and after:
        raise wrong_words("you cannot specify both --before and --after")
    if (before or after) and not add:
        raise wrong_words("you cannot use --before or --after without ids to add")

    # With --idempotent, leave out what is already as requested.
    current = read.tag_members(run.cib(), words[0]) if run.flag("idempotent") else None
    if current is not None:
        add = [id for id in add if before or after or id in remove or id not in current]
        remove = [id for id in remove if id in current or id in add]
    run.change(lambda base: tags.update(base, words[0], add, remove, before=before, after=after))
