"""`cluster cib`, `cib-push`, `cib-upgrade`, `edit` and `verify`: work on the whole CIB."""

from collections.abc import Callable
from pathlib import Path
from typing import Final

from pcsx.change.intent import Intent, Origin
from pcsx.cib import sections
from pcsx.cib.changes import patch
from pcsx.cib.document import MAX_BYTES, SECTIONS, Cib
from pcsx.cib.pacemaker import upgrade
from pcsx.cib.pacemaker.of_pacemaker import pacemaker_version
from pcsx.cib.validation.change_check import check_cib
from pcsx.errors import Failed
from pcsx.shell.base import editor
from pcsx.shell.base.called import is_called
from pcsx.shell.base.files import read_bytes, xml_of
from pcsx.shell.core import args
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.sources.file import FileSource
lazy from pcsx.change.rules.advice import check_agents
lazy from pcsx.shell.agents.lookup import Agents

SCOPES = ("configuration", *SECTIONS)
_CODES_OF_PCSX_ONLY: Final = ("needs-corosync", "option-no-effect", "option-rule")
"""These findings describe how pcsx differs from Pacemaker, so they do not apply to its CIB."""


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb(
        "cib",
        usage="[FILE] [scope=SECTION]",
        intent=Intent.CONFIG,
        options={"config": "Operate only on the configuration section of the CIB."},
    )(cib)
    level.verb(
        "cib-push",
        usage="FILE [scope=SECTION | diff-against=FILE]",
        intent=Intent.CONFIG,
        options={"config": "Operate only on the configuration section of the CIB."},
    )(cib_push)

    level.verb("cib-upgrade")(cib_upgrade)
    level.verb(
        "edit",
        usage="[scope=SECTION]",
        intent=Intent.CONFIG,
        options={"config": ("Operate only on the configuration section of the CIB.")},
    )(edit)
    level.verb(
        "verify",
        usage="[FILE]",
        intent=Intent.CONFIG,
        options={"full": "List the checks that were run."},
    )(verify)


def _parse_scope(run: Run, options: dict[str, str]) -> str:
    if set(options) - {"scope", "diff-against"}:
        raise args.misused(run.usage)
    scope = options.get("scope", "")
    if run.flag("config"):
        if scope:
            raise args.misused(run.usage)
        return "configuration"
    if scope and scope not in SCOPES:
        raise wrong_words(f"invalid CIB scope '{scope}'", hint=f"Scopes: {', '.join(SCOPES)}")
    return scope


def cib(run: Run, words: list[str]) -> None:
    """Print the CIB, or save it to a file that you can then modify with -f.

    \b
    Example:
        pcsx cluster cib work.xml
    """
    names, options = args.leading_and_pairs(words)
    if len(names) > 1:
        raise args.misused(run.usage)
    scope = _parse_scope(run, options)
    text = sections.section_bytes(run.cib(), scope) if scope else run.cib().to_bytes()
    if not names:
        run.print(text.decode().rstrip("\n"))
        return
    run.write_file(names[0], text)


def _read_xml(path: str) -> bytes:
    return xml_of(read_bytes(path, MAX_BYTES + 1), path)


def _validate_and_commit(run: Run, edit: Callable[[Cib], Cib]) -> None:
    """Commit the result of *edit*, after the same validation that individual commands apply."""

    # Scripts for pcs use --force on individual edits of a file, and then push it without.
    if is_called("pcs"):
        run.treat_as_import()
    run.change(edit, origin=Origin.XML)


def cib_push(run: Run, words: list[str]) -> None:
    """Load a CIB file into the cluster: the whole file, one section, or only your changes.

    With diff-against=ORIGINAL, only the differences between the two files are applied, so changes
    that others have made in the meantime are kept. Without diff-against, the file must not be older
    than the cluster's CIB. With scope=SECTION, the file can be a whole CIB or only that section, as
    printed by `cluster cib scope=SECTION`.

    \b
    Example:
        pcsx cluster cib-push work.xml diff-against=original.xml
    """
    names, options = args.leading_and_pairs(words)
    if len(names) != 1:
        raise args.misused(run.usage)
    scope = _parse_scope(run, options)
    original = options.get("diff-against", "")
    if scope and original:
        raise wrong_words("cannot use both scope and diff-against")

    text = _read_xml(names[0])
    if original:
        change = patch.diff(upgrade.read_document(_read_xml(original)), upgrade.read_document(text))
        if not change:
            run.note("The new CIB is the same as the original CIB, nothing to push.")
            run.mark_no_change()
            return
        _validate_and_commit(run, lambda base: patch.rebase(base, change))
    elif scope:
        _validate_and_commit(run, lambda base: sections.from_section(base, text, scope))
    else:
        new = upgrade.read_document(text)
        base = run.cib()
        if new.version < base.version and not run.force:
            raise Failed(
                f"Unable to push cib: the file has version {new.version}, but the cluster has "
                f"version {base.version}",
                "Use diff-against=ORIGINAL or --config.",
            )
        _validate_and_commit(run, lambda base: sections.with_configuration(base, new))

    run.done("CIB updated")


def cib_upgrade(run: Run, words: list[str]) -> None:
    """Upgrade the configuration to the newest schema.

    \b
    Example:
        pcsx cluster cib-upgrade
    """
    has_changed = run.change(lambda cib: cib.edited(upgrade.upgrade_in_place))
    if not has_changed and run.source.old_schema and not run.flag("dry-run"):
        run.source.commit(run.cib(), run.cib(), run.command)  # reading has already upgraded it
    run.done("Cluster CIB has been upgraded to latest version")


def edit(run: Run, words: list[str]) -> None:
    """Edit the configuration in an editor, and commit the changes.

    \b
    Example:
        pcsx cluster edit --config
    """
    names, options = args.leading_and_pairs(words)
    if names:
        raise args.misused(run.usage)
    scope = _parse_scope(run, options)
    if not editor.configured_editor():
        raise Failed("$EDITOR environment variable is not set")
    base = run.cib()

    def commit(path: str) -> None:
        new = sections.from_section(base, Path(path).read_bytes(), scope)
        _validate_and_commit(run, lambda current: patch.merge(base, new, current))

    before = sections.section_bytes(base, scope) if scope else base.to_bytes()
    load = "pcsx cluster cib-push {}" + (f" scope={scope}" if scope else "")
    if not editor.edit(before, ".xml", commit, load=load):
        run.note("CIB not updated, no changes detected")
        run.mark_no_change()


def verify(run: Run, words: list[str]) -> None:
    """Check the configuration: schema, references, loops, values, scores and fencing.

    --full also checks the configuration against the locally installed agents. This finds unknown
    parameters, duplicates of values that must be unique, and timeouts that are shorter than
    recommended.

    \b
    Example:
        pcsx cluster verify --full
    """
    document = FileSource(words[0]).cib() if words else run.cib()
    findings = check_cib(document)
    if (run.is_read_only and not words) or pacemaker_version(document):
        findings = [finding for finding in findings if finding.code not in _CODES_OF_PCSX_ONLY]
    if run.flag("full"):
        findings += check_agents(document, Agents(run))
    run.give([finding.to_json() for finding in findings])
    run.judge(findings)
