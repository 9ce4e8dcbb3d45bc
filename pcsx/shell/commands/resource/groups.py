"""`resource group`, `ungroup`, `clone`, `promotable` and `unclone`."""

from pcsx.agents.names import parse_agent
from pcsx.change.intent import Intent
from pcsx.cib.edit import clones, groups, read
from pcsx.cib.edit.placing import with_members, with_order
from pcsx.errors import Finding
from pcsx.shell.agents.lookup import Agents
from pcsx.shell.core import args
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.shell.change.idempotence import require_update


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    group = CommandGroup(
        "group", "List groups, and add or remove their members.", intent=Intent.CONFIG
    )
    group.verb("list", usage="")(list_groups)
    group.verb(
        "add",
        usage="GROUP ID...",
        options={
            "before": "Place the resources before this group member.",
            "after": "Place the resources after this group member.",
        },
    )(add)
    group.verb("delete", "remove", usage="GROUP [ID]...", intent=Intent.DELETES)(ungroup)
    level.add_command(group)

    level.verb("ungroup", usage="GROUP [ID]...", intent=Intent.CONFIG | Intent.DELETES)(ungroup)
    level.verb("clone", usage="ID [CLONE] [meta] [NAME=VALUE]...", intent=Intent.CONFIG)(clone)
    level.verb("promotable", usage="ID [CLONE] [meta] [NAME=VALUE]...", intent=Intent.CONFIG)(
        promotable
    )
    level.verb("unclone", usage="ID", intent=Intent.CONFIG | Intent.DELETES)(unclone)


def list_groups(run: Run, words: list[str]) -> None:
    """List the groups and their members, in the order in which they start.

    \b
    Example:
        pcsx resource group list
    """
    members_by_group = read.groups(run.cib())
    run.give(members_by_group)
    for id, names in members_by_group.items():
        run.print(f"{id}: {' '.join(names)}")


def add(run: Run, words: list[str]) -> None:
    """Add resources to a group or reorder them. The group is created if necessary.

    \b
    Example:
        pcsx resource group add g-web fs web --after vip
    """
    before = run.option("before")
    after = run.option("after")
    if before and after:
        raise wrong_words("you cannot specify both --before and --after")
    group = words[0]
    ids = words[1:]
    members = read.groups(run.cib()).get(group, []) if run.flag("idempotent") else []
    if before or after or not set(ids) & set(members):
        run.change(lambda base: groups.add(base, group, ids, before=before, after=after))
        return

    # With --idempotent, existing members keep their order unless --update is given.

    ordered = with_order(run.cib(), group, [id for id in ids if id in members])
    require_update(run, group, run.cib(), ordered)
    run.change(lambda _: with_members(ordered, group, ids))


def ungroup(run: Run, words: list[str]) -> None:
    """Remove some or all resources from a group. The resources keep running.

    \b
    Example:
        pcsx resource ungroup g-web
    """
    run.change(lambda base: groups.ungroup(base, words[0], words[1:]))


def clone(run: Run, words: list[str]) -> None:
    """Run a resource or group on several nodes at once.

    \b
    Example:
        pcsx resource clone ping interleave=true
    """
    is_clone = len(words) == 1 and read.kind_of(run.cib(), words[0]) in ("clone", "master")
    if is_clone and run.flag("idempotent"):
        run.mark_no_change()
        text = f"Nothing to do: '{words[0]}' is already a clone resource"
        run.note(text, code="already-a-clone", subject=words[0])
    else:
        _clone(run, words, promoted=False)


def promotable(run: Run, words: list[str]) -> None:
    """Run a resource or group on several nodes, and promote some of the instances.

    \b
    Example:
        pcsx resource promotable db promoted-max=1 notify=true
    """
    _clone(run, words, promoted=True)


def _clone(run: Run, words: list[str], *, promoted: bool) -> None:
    if not words:
        raise args.misused(run.usage)
    parts = args.sections(words[1:], ("meta",))
    leading, options = args.leading_and_pairs(args.flat(parts[""]))
    if len(leading) > 1:
        raise wrong_words(f"missing value of '{leading[1]}' option")

    meta = {**options, **args.pairs(args.flat(parts.get("meta")))}
    if promoted:
        if "promotable" in meta:
            raise wrong_words("you cannot specify both promotable option and promotable keyword")
        meta["promotable"] = "true"
    if meta.get("promotable") == "true":
        run.judge(check_promotable(run, words[0]))

    clone_id = leading[0] if leading else ""
    run.change(lambda base: clones.clone(base, words[0], clone_id, meta))


def check_promotable(run: Run, id: str) -> list[Finding]:
    """Return findings for the agents in the resource *id* that cannot be promoted."""
    findings = []
    agents = Agents(run)
    for primitive, agent in read.agents_in(run.cib(), id):
        name = parse_agent(":".join(part for part in agent if part))
        metadata = agents.metadata(name) if name is not None else None
        if metadata is not None and not metadata.has_action("promote"):
            text = (
                f"Clone option 'promotable' is not compatible with '{name}' resource agent "
                f"of resource '{primitive}'"
            )
            if metadata.declares_promotability or agent[0] != "ocf":
                error = Finding.error("not-promotable", primitive, text, force="not-promotable")
                findings.append(error)
            else:
                findings.append(Finding.warning("not-promotable", primitive, text))
    return findings


def unclone(run: Run, words: list[str]) -> None:
    """Convert a clone back into an ordinary resource or group.

    If you specify a member of a cloned group, it is removed from the group, and the other members
    remain cloned.

    \b
    Example:
        pcsx resource unclone ping-clone
    """
    run.change(lambda base: clones.unclone(base, words[0]))
