"""`pcsx cib`: shadow configurations, which are edited offline and committed as one change."""

from datetime import datetime
from pathlib import Path

from pcsx.change.intent import Intent, Origin
from pcsx.errors import Failed
from pcsx.shell.commands.resource.describing import description
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.sources import shadows
lazy from pcsx.cib.changes.patch import merge
lazy from pcsx.shell.agents.secrets import private_names
lazy from pcsx.shell.preview import change
lazy from pcsx.shell.sources.file import FileSource

command = CommandGroup(
    "cib",
    """Prepare changes in a shadow configuration, and commit them all at once.

    \b
    Example:
        pcsx cib new plan
        pcsx --shadow plan resource create vip ocf:heartbeat:IPaddr2 ip=192.0.2.9
        pcsx cib diff plan
        pcsx cib commit plan
    """,
    default="list",
)


def _shadow_name(run: Run, words: list[str]) -> str:
    """Return the name of the shadow configuration in *words*, or of the one in use."""
    run.bypass_shadow()
    name = words[0] if words else run.option("shadow") or shadows.in_use()
    if len(words) > 1 or not name:
        raise args.misused(run.usage)
    return name


@command.verb("new", usage="NAME", intent=Intent.READS | Intent.LOCAL)
def new(run: Run, words: list[str]) -> None:
    """Create a shadow configuration. --force replaces an existing one with the same name.

    \b
    Example:
        pcsx cib new plan
    """
    name = _shadow_name(run, words)
    _refuse_existing(run, name)
    run.mark_changed()
    if run.acts(f"create the shadow configuration {name}"):
        shadows.write(name, run.cib())
        text = (
            f"Created the shadow configuration {name}. To use it, pass --shadow {name} or run "
            f"pcsx cib use {name}."
        )
        run.note(text)


def _refuse_existing(run: Run, name: str) -> None:
    if shadows.path(name).exists() and not run.force:
        raise Failed(
            f"the shadow configuration '{name}' already exists", "Use --force to replace it."
        )


@command.verb("use", usage="NAME | live", intent=Intent.READS)
def use(run: Run, words: list[str]) -> None:
    """Switch this terminal to a shadow configuration, or back to the live cluster.

    This applies only to commands that are started from the same shell.

    \b
    Example:
        pcsx cib use plan
    """
    run.bypass_shadow()
    if words[0] != shadows.LIVE:
        shadows.existing(words[0])
    if not run.acts(f"switch this terminal to the configuration {words[0]}"):
        return
    shadows.use(words[0])
    if words[0] != shadows.LIVE:
        run.note(
            f"This terminal is now using the configuration {words[0]}. To switch back, run: pcsx "
            "cib use live"
        )


@command.verb("list", usage="", intent=Intent.READS)
def list_(run: Run, words: list[str]) -> None:
    """List shadow configurations, and mark the one in use.

    \b
    Example:
        pcsx cib list
    """
    run.bypass_shadow()
    current = run.option("shadow") or shadows.in_use()
    rows = []
    for name in shadows.names():
        modified = datetime.fromtimestamp(shadows.path(name).stat().st_mtime).astimezone()
        base, contents = shadows.read(name)
        rows.append({"name": name, "in_use": name == current, "changed": base != contents})
        mark = "*" if name == current else " "
        state = "changed" if base != contents else "unchanged"
        run.print(f"{mark} {name}  {state}, {modified:%Y-%m-%d %H:%M}")
    run.give(rows)


@command.verb("diff", usage="[NAME]", intent=Intent.READS)
def diff(run: Run, words: list[str]) -> None:
    """Show the changes made in a shadow configuration.

    \b
    Example:
        pcsx cib diff plan
    """
    base, current = shadows.read(_shadow_name(run, words))
    difference = change.difference(base, current, private_names(run, base, current))
    run.give(difference.to_json())
    if difference.lines:
        run.print("\n".join(difference.lines))


@command.verb("commit", usage="[NAME]")
def commit(run: Run, words: list[str]) -> None:
    """Commit a shadow configuration to the cluster as a single change.

    Changes that others have committed in the meantime are kept. If one of them conflicts with
    yours, nothing is committed and the conflict is shown. --dry-run shows the diff and the
    resulting actions. With --confirmed, the change is rolled back unless you confirm it in time.

    \b
    Example:
        pcsx cib commit plan --confirmed 5m
    """
    name = _shadow_name(run, words)
    base, current = shadows.read(name)
    has_changed = run.change(lambda cib: merge(base, current, cib), origin=Origin.XML)
    if has_changed and not run.flag("dry-run"):
        shadows.write(name, run.cib())
        run.note(f"Committed {name}.")


@command.verb("reset", usage="[NAME]", intent=Intent.READS | Intent.LOCAL)
def reset(run: Run, words: list[str]) -> None:
    """Reset a shadow configuration to the current configuration.

    \b
    Example:
        pcsx cib reset plan
    """
    name = _shadow_name(run, words)
    shadows.existing(name)
    if run.acts(f"discard the changes in the shadow configuration {name}"):
        shadows.write(name, run.cib())


@command.verb(
    "delete", "remove", usage="NAME...", intent=Intent.READS | Intent.DELETES | Intent.LOCAL
)
def delete(run: Run, words: list[str]) -> None:
    """Delete shadow configurations.

    \b
    Example:
        pcsx cib delete plan
    """
    run.bypass_shadow()
    for name in words:
        shadows.existing(name)
    if run.acts(f"delete the shadow configurations {', '.join(words)}"):
        for name in words:
            shadows.delete(name)


@command.verb("import", usage="FILE [NAME]", intent=Intent.READS | Intent.LOCAL)
def import_(run: Run, words: list[str]) -> None:
    """Create a shadow configuration from a file. By default, it is named after the file.

    Committing it applies the differences between the file and the current configuration.

    \b
    Example:
        pcsx cib import work.xml plan
    """
    run.bypass_shadow()
    name = words[1] if len(words) == 2 else Path(words[0]).stem
    _refuse_existing(run, name)
    imported = FileSource(words[0]).cib()
    base = run.cib()
    if run.acts(f"create the shadow configuration {name}"):
        shadows.write(name, base, imported)


ELEMENT = CommandGroup("element", "Describe elements of the configuration.", intent=Intent.CONFIG)
ELEMENT.verb("description", usage="ID [TEXT]")(description)
command.add_command(ELEMENT)
