"""`pcsx config`: show, save, load, convert and draw the whole configuration."""

import json
import sys
from typing import Any

from pcsx.change.intent import Intent, Origin
from pcsx.errors import Failed
from pcsx.shell.commands.confirm import keep
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.cib.document import Cib
lazy from pcsx.cib.edit import levels, properties, read
lazy from pcsx.cib.editable import unseal
lazy from pcsx.cib.objects.document import Document
lazy from pcsx.cib.objects.resources import PrimitiveDefinition, Template
lazy from pcsx.cib.sections import with_configuration
lazy from pcsx.shell.agents.secrets import shown_cib
lazy from pcsx.shell.commands.diff import compare, state_of
lazy from pcsx.shell.commands.history import list_changes
lazy from pcsx.shell.editing import formats
lazy from pcsx.shell.editing.formats import (
    commands,
    draw,
    format_of,
    omitted_sections,
    write,
    write_output,
)
lazy from pcsx.shell.editing.session import Session, read_file
lazy from pcsx.shell.history.backup import (
    ENDING,
    archive_path,
    pack_backup,
    read_archive,
    unpack_backup,
)
lazy from pcsx.shell.history.lasting import without_temporary_changes
lazy from pcsx.shell.output.constraints import TITLES, constraints_object, kind_lines
lazy from pcsx.shell.output.defaults import defaults_lines
lazy from pcsx.shell.output.levels import level_lines
lazy from pcsx.shell.output.others import alert_lines, alert_objects, tag_lines
lazy from pcsx.shell.output.pairs import indented
lazy from pcsx.shell.output.resources import resource_lines, resources_object

command = CommandGroup(
    "config",
    """Show, save, load, compare and convert the whole configuration.

    \b
    Example: show the configuration
        pcsx config
    Example: save it, and load it into another cluster
        pcsx config save web.crm
        pcsx config load --replace web.crm
    """,
    default="show",
)


@command.verb(
    "show",
    options={
        "output-format": "The output format: text, cmd or json.",
        "show-secrets": "Show passwords in clear text.",
    },
    intent=Intent.CONFIG,
)
def show(run: Run, words: list[str]) -> None:
    """Show nodes, resources, fence devices, constraints, alerts, defaults, properties and tags.

    \b
    Example:
        pcsx -f cib.xml config show
    """
    cib = shown_cib(run)
    if run.output_format == "cmd":
        run.print("\n".join(commands(cib)))
        return

    document = Document(cib)
    resources = [resource for resource in document.resources if not isinstance(resource, Template)]
    devices = [r for r in resources if isinstance(r, PrimitiveDefinition) and r.class_ == "stonith"]
    others = [r for r in resources if r not in devices]
    options = properties.properties(cib)

    data = {
        "cluster_name": options.get("cluster-name", ""),
        "nodes": read.node_names(cib),
        "resources": resources_object(others),
        "stonith": resources_object(devices),
        "constraints": constraints_object(document.constraints),
        "alerts": alert_objects(cib),
        "properties": options,
        "tags": read.tags(cib),
    }
    run.give(data)
    if run.output_format == "json":
        run.print(json.dumps(data, ensure_ascii=False))
        return

    lines = [f"Cluster Name: {options.get('cluster-name', '')}".rstrip()]
    lines += ["Pacemaker Nodes:", f" {' '.join(read.node_names(cib))}", "", "Resources:"]
    lines += indented(line for resource in others for line in resource_lines(resource))
    lines += ["", "Stonith Devices:"]
    lines += indented(line for resource in devices for line in resource_lines(resource))
    lines += ["Fencing Levels:", *indented(level_lines(levels.levels(cib))), ""]

    for kind in TITLES:
        lines += kind_lines(document, kind, ids=True, show_expired=True)
    lines += ["", *alert_lines(cib), "", "Resources Defaults:"]
    lines += _indent_defaults(defaults_lines(document.rsc_defaults, ids=True, show_expired=True))
    lines += ["Operations Defaults:"]
    lines += _indent_defaults(defaults_lines(document.op_defaults, ids=True, show_expired=True))

    lines += ["", "Cluster Properties:"]
    lines += [f" {name}: {value}" for name, value in sorted(options.items())]
    lines += ["", "Tags:", *(indented(tag_lines(cib), 1) or [" No tags defined"])]
    run.print("\n".join(lines))


def _indent_defaults(lines: list[Any]) -> list[str]:
    return indented(lines or ["No defaults set"])


@command.verb(
    "save",
    usage="FILE [ID]...",
    intent=Intent.CONFIG,
    options={"format": "The file format: crm, xml, cmd or json."},
)
def save(run: Run, words: list[str]) -> None:
    """Save the configuration, or the specified objects, to a file (use - for standard output).

    The default format is crm syntax. To select another, use --format or a file extension (.xml,
    .json). Because the file contains passwords, it is readable only by you.

    \b
    Example:
        pcsx config save web.crm
    """
    form = _format_to_write(run, words[0])
    wanted = None
    if words[1:]:
        if form != "crm":
            raise args.misused("pcsx config save FILE ID... (only in crm syntax)")
        wanted = Session(run).wanted(words[1:])
    cib = without_temporary_changes(run, run.cib())
    _warn_left_out(run, cib, form)
    write_output(run, words[0], write(cib, form, wanted=wanted))


def _format_to_write(run: Run, path: str) -> str:
    extension = path.rpartition(".")[2]
    return format_of(
        "", run.option("format") or (extension if extension in ("xml", "json") else "crm")
    )


def _warn_left_out(run: Run, cib: Cib, form: str) -> None:
    for section in omitted_sections(cib, form):
        run.warn(
            f"omitted {section}, which cannot be exported as commands",
            code="left-out",
        )


@command.verb(
    "load",
    usage="FILE",
    intent=Intent.CONFIG | Intent.REPLACES,
    options={
        "replace": "Replace the whole configuration.",
        "push": "Same as --replace.",
        "format": "The file format: crm, xml, cmd or json.",
    },
)
def load(run: Run, words: list[str]) -> None:
    """Load a crm, XML or JSON file into the configuration (use - for standard input).

    Objects that are not in the file are kept, unless you use --replace (or --push). The whole file
    is applied as a single change, which you can preview with --dry-run.

    \b
    Example:
        pcsx config load web.crm --dry-run
    """
    text = read_file(words[0])
    way = "replace" if run.flag("replace") or run.flag("push") else "update"
    session = Session(run)
    formats.load(session, text, way=way, format=formats.format_of(text, run.option("format")))
    session.commit()
    run.mark_no_change()


@command.verb("diff", usage="[A [B]]", intent=Intent.READS)
def diff(run: Run, words: list[str]) -> None:
    """Compare two versions of the configuration, like pcsx diff.

    \b
    Example:
        pcsx config diff web.xml live
    """
    compare(run, words)


@command.verb(
    "convert",
    usage="FILE",
    intent=Intent.READS,
    options={"format": "The file format: crm, xml, cmd or json."},
)
def convert(run: Run, words: list[str]) -> None:
    """Convert a configuration file to another format: crm, xml, json or cmd.

    Without --format, XML is converted to crm syntax, and everything else to XML.

    \b
    Example:
        pcsx config convert cib.xml --format json
    """
    text = read_file(words[0])
    if not text.strip():
        raise Failed(f"{'standard input' if words[0] == '-' else words[0]} is empty")
    source = formats.format_of(text)
    wanted = formats.format_of(text, run.option("format") or ("crm" if source == "xml" else "xml"))
    cib = formats.read(run, text, source)
    _warn_left_out(run, cib, wanted)
    run.print(formats.write(cib, wanted).rstrip("\n"))


@command.verb("graph", usage="[FILE.svg | FILE.dot]", intent=Intent.CONFIG)
def graph(run: Run, words: list[str]) -> None:
    """Draw resources with their order and colocation constraints, as SVG or Graphviz dot.

    Without a file, the dot source is written to standard output.

    \b
    Example:
        pcsx config graph web.svg
    """
    draw(run, unseal(run.cib()), words)


@command.verb("backup", usage="[FILE]", intent=Intent.READS)
def backup(run: Run, words: list[str]) -> None:
    """Write the configuration to an archive. It includes passwords, but not the cluster's keys.

    Without a file, the archive is written to standard output.

    \b
    Example:
        pcsx config backup before
    """

    data = pack_backup(run)
    if not words:
        if run.as_json or sys.stdout.isatty():
            raise Failed(
                "an archive cannot be printed as text", "Specify a file: pcsx config backup FILE"
            )
        sys.stdout.buffer.write(data)
        return
    path = words[0] if words[0].endswith(ENDING) else words[0] + ENDING
    run.write_file(path, data)
    run.give({"file": path})
    if not run.flag("dry-run"):
        run.note(f"Wrote {path}")


@command.verb(
    "restore",
    usage="[FILE]",
    intent=Intent.CONFIG | Intent.REPLACES,
    options={"local": "Not supported."},
)
def restore(run: Run, words: list[str]) -> None:
    """Restore the configuration from an archive, as one change that you can undo.

    Cluster membership, links and votes are not affected. You can omit the .tar.bz2 extension.
    Without a file, the archive is read from standard input.

    \b
    Example:
        pcsx config restore before.tar.bz2 --dry-run
    """
    if run.flag("local"):
        raise Failed(
            "--local is not supported, because all nodes have the same configuration",
            "Omit --local, or restore into a file: pcsx -f FILE config restore ARCHIVE",
        )
    path = archive_path(words[0]) if words else ""
    _restore(run, unpack_backup(read_archive(path), path or "standard input"))


def _restore(run: Run, past: Cib) -> None:
    """Replace the configuration with *past*, whose errors count only as warnings."""
    run.treat_as_import()
    run.change(lambda base: with_configuration(base, past), origin=Origin.XML)


command.verb("keep", usage="[CHANGE]", intent=Intent.READS)(keep)

checkpoint = CommandGroup(
    "checkpoint",
    """View and restore earlier versions of the configuration.

    \b
    Example:
        pcsx config checkpoint restore 17
    """,
    default="list",
)
command.add_command(checkpoint)


@checkpoint.verb(
    "list", usage="", intent=Intent.READS, options={"limit": "Show at most N entries."}
)
def list_checkpoints(run: Run, words: list[str]) -> None:
    """List the checkpoints. A checkpoint is created for every change.

    \b
    Example:
        pcsx config checkpoint list
    """
    list_changes(run, [])


@checkpoint.verb(
    "view",
    usage="ID",
    intent=Intent.READS,
    options={
        "format": "The file format: crm, xml, cmd or json.",
        "show-secrets": "Show passwords in clear text.",
    },
)
def view_checkpoint(run: Run, words: list[str]) -> None:
    """Show the configuration as it was after a change.

    \b
    Example:
        pcsx config checkpoint view 17
    """
    cib = _read_checkpoint(run, words[0])
    form = _format_to_write(run, "")
    run.print(write(shown_cib(run, cib), form).rstrip("\n"))


@checkpoint.verb("diff", usage="ID [ID | live]", intent=Intent.READS)
def diff_checkpoints(run: Run, words: list[str]) -> None:
    """Compare two checkpoints, or one checkpoint with the current configuration.

    \b
    Example:
        pcsx config checkpoint diff 17 live
    """
    compare(run, words)


@checkpoint.verb("restore", usage="ID", intent=Intent.CONFIG | Intent.REPLACES)
def restore_checkpoint(run: Run, words: list[str]) -> None:
    """Restore the configuration as it was after a change. All later changes are undone.

    \b
    Example:
        pcsx config checkpoint restore 17 --dry-run
    """
    _restore(run, _read_checkpoint(run, words[0]))


def _read_checkpoint(run: Run, word: str) -> Cib:
    return without_temporary_changes(run, state_of(run, word))
