"""`pcsx apply`: change the configuration to match a file, and show the changes first."""

import re
import sys
from pathlib import Path
from typing import Final

from pcsx.change.intent import Intent
from pcsx.change.preserve import with_meta_kept
from pcsx.cib.editable import unseal
from pcsx.cib.properties.options import REVISIONS
from pcsx.errors import Failed, Finding
from pcsx.shell.base.asking import yes
from pcsx.shell.core import args
from pcsx.shell.core.words import top_level_command
from pcsx.shell.crm import owners
from pcsx.shell.crm.workspace import Workspace
from pcsx.shell.editing import formats
from pcsx.shell.editing.session import Session, read_file, refuse_to_empty
from pcsx.text.listing import listed
lazy from pcsx.shell.agents.secrets import private_names
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.crm.reading import read
lazy from pcsx.shell.preview import change
lazy from pcsx.shell.services.recipes.from_file import FileChange

OPERATOR_META: Final = ("target-role", "is-managed", "maintenance")
"""Meta attributes that operators set manually. They are kept unless the file sets them."""
_MOVE_PREFIXES: Final = ("cli-ban-", "cli-prefer-")


def apply(run: Run, words: list[str]) -> None:
    """Apply the file that *words* name."""
    if len(words) != 1:
        raise args.misused(run.usage)
    if run.flag("plan"):
        run.take({"dry-run": True, "exit-code": True})
    file_owner = owners.owner_of_file(words[0])
    owner = run.option("owner") or file_owner
    if "owner" in run.given and not owners.OWNER.fullmatch(run.option("owner")):
        hint = "Use letters, digits and . : / @ + - _"
        raise args.wrong_words(f"--owner='{run.option('owner')}' is not a valid name", hint=hint)

    text = read_file(words[0])
    if run.flag("prune") and owner == owners.UNKNOWN:
        raise args.wrong_words(
            "--prune needs --owner if the configuration does not come from a regular file",
            hint="Give each configuration a name of its own, such as --owner website.",
        )

    session = Session(run)
    before = owners.owners_in(session.workspace)
    services = _read_services(run, session, words[0], text)
    defined = services.define_all() if services else _load_definitions(run, session, text)

    # An element is obsolete once its last owner no longer defines it.
    after = owners.after_apply(
        before, owner, defined, file_owner=file_owner, prunes=run.flag("prune")
    )
    obsolete = [name for name in before if name not in defined and after.get(name) == set()]
    if obsolete := [name for name in obsolete if session.workspace.find(name)]:
        if not defined:
            refuse_to_empty(run)
        parts = services.list_parts(obsolete) if services else obsolete
        _prune(run, session.workspace, [name for name in parts if session.workspace.find(name)])
    _report_shared(run, after, defined)

    # Merely comparing the cluster with a copy of a file, or with a saved one, is not a change.
    owners.mark(session.workspace, owners.without_sharing(before, after))
    if session.changed or run.flag("prune") or run.option("owner"):
        owners.mark(session.workspace, after)

    if services:
        services.check()
    if not run.flag("dry-run") and session.changed and not _confirm(run, session):
        raise Failed("nothing was changed", "Use --yes to apply the changes without confirmation.")

    if services:
        services.commit()
    else:
        session.commit(shown=run.findings)
        run.mark_no_change()


def _read_services(run: Run, session: Session, path: str, text: str) -> FileChange | None:
    """Return the change for a TOML file, or None for any other format."""
    requested = run.option("format")
    if not (requested == "toml" if requested else _is_toml(path, text)):
        return None

    # Each run dates its revision, so of two at once, the slower one must start again.
    run.take({"idempotent": True})
    return FileChange(run, session, text, Path(path).parent)


def _is_toml(path: str, text: str) -> bool:
    """No other format begins with a `[`, or with a word and a `=`."""
    first_line = re.search(r"(?m)^[ \t]*[^#\s].*", text)
    looks_so = first_line is not None and re.match(r"\s*(\[|\w+\s*=)", first_line[0]) is not None
    return looks_so or path.lower().endswith(".toml")


def _load_definitions(run: Run, session: Session, text: str) -> set[str]:
    """Load a file in crm syntax, XML or JSON, and return the names that it defines."""
    defined = _defined_names(run, text)
    run.wanted.names.update(defined)
    formats.load(session, text, way="update", format=formats.format_of(text, run.option("format")))

    # What operators have set by hand stays, whatever the file says.
    new, kept = with_meta_kept(
        session.base, session.document(), lambda name, _: name in (*OPERATOR_META, REVISIONS)
    )
    if kept:
        session.workspace = Workspace(unseal(new))
    return defined


def _prune(run: Run, workspace: Workspace, names: list[str]) -> None:
    """Delete *names*. Refuse if other objects depend on them, and would be deleted too."""
    existing = owners.owners_in(workspace).keys()
    notes = workspace.delete(names)
    deleted = existing - owners.owners_in(workspace).keys()

    # A move or a ban is an operator's state of the resource, and ends with it.
    others = sorted(name for name in deleted - {*names} if not name.startswith(_MOVE_PREFIXES))
    if others:
        text = f"--prune would also delete {listed(others)}, which this file did not create"
        hint = "Nothing was changed. Remove the references to the pruned objects first."
        run.judge(
            [Finding.error("prunes-others", others[0], text, hint=hint, force="prunes-others")]
        )

    run.note(f"Deleting objects that are no longer in the file: {', '.join(names)}", code="removed")
    for note in notes:
        run.note(note, code="also-changed")


def _report_shared(run: Run, after: owners.Owners, defined: set[str]) -> None:
    """Say which objects the file has dropped, but that stay because they have other owners."""
    for name, remaining in sorted(after.items()):
        if remaining and name not in defined:
            run.note(f"{name} is kept, because it also belongs to {listed(sorted(remaining))}.")


def _defined_names(run: Run, text: str) -> set[str]:
    """Return the names of all elements that the file defines."""
    form = formats.format_of(text, run.option("format"))
    session = formats.scratch_session(run)
    if form == "crm":
        return {definition.name for definition in read(text, session.find_agent)}
    formats.load(session, text, way="push", format=form)
    return set(session.workspace.names())


def _confirm(run: Run, session: Session) -> bool:
    """Show the difference and ask whether to apply it. Without a terminal, return True at once."""
    is_interactive = (
        sys.stdin.isatty() and sys.stderr.isatty() and not (run.flag("yes") or run.as_json)
    )
    if not is_interactive:
        return True

    new = session.document()
    lines = change.difference(session.base, new, private_names(run, session.base, new)).lines
    print("\n".join(lines), file=sys.stderr)
    run.judge(session.review().findings)
    return yes("Apply these changes? [y/N] ")


command = top_level_command(
    "apply",
    """Apply the configuration in a TOML, crm, XML or JSON file (use - for standard input).

    A TOML file defines services, each in a table such as `[app.shop]` with the keys of its recipe.
    A resource's setting that was changed by hand stays, and is an error if the file changes it
    too. The same goes for values from `pcsx app set`.

    Objects defined in the file are created or updated, and all other objects are left unchanged.
    Resources that an operator has disabled, set to unmanaged or put into maintenance keep that
    state, unless the file sets target-role, is-managed or maintenance. --prune deletes the objects
    that the same file has created (and marked with a comment) and no longer defines. A file is
    identified by its full path, or by --owner if you specify that. --plan shows the diff and the
    resulting actions without changing anything, and exits with status 2 if there are changes to
    apply.

    \b
    Example:
        pcsx apply shop.toml --wait
        pcsx apply web.crm --plan
        pcsx apply web.crm --prune --yes
    """,
    usage="FILE",
    intent=Intent.CONFIG | Intent.REPLACES,
    body=apply,
    options={
        "plan": "Show what would be done, without changing anything.",
        "prune": "Delete the objects that this file has created and no longer defines.",
        "owner": "Identify the file by this name instead of its path.",
        "yes": "Do not ask for confirmation.",
        "format": "The file format: toml, crm, xml, cmd or json.",
        "overwrite": "With a TOML file, replace the settings that were changed by hand.",
    },
)
