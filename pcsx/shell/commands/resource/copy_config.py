"""`resource copy-config`, which has the nodes install a service's files at once."""

from collections.abc import Iterator, Sequence
from typing import Final, TypedDict

from pcsx.errors import Finding
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.text.listing import listed
lazy from pcsx.cib.edit import read
lazy from pcsx.shell.nodes.followed_files import FollowedFiles

_CODE: Final = "config-not-copied"


class CopiedFile(TypedDict):
    """An entry of the command's JSON. *kept* is where the previous version is, if there was one."""

    node: str
    path: str
    action: str
    kept: str | None


class CoveredFile(TypedDict):
    """An entry of the JSON of `--list`, with the nodes that have another version."""

    path: str
    staged: list[str]
    different: list[str]


def register(level: CommandGroup) -> None:
    """Add this module's subcommand to the command group *level*."""
    options = {
        "from=NODE": "Copy the files of this node, even over newer ones.",
        "list": "Only list the files that follow the service.",
    }
    level.verb("copy-config", usage="ID [NODE...]", options=options)(copy_config)


def copy_config(run: Run, words: list[str]) -> None:
    """Copy a service's configuration files from the active node to the others, or to NODEs.

    Changes on the active node follow automatically; this resolves conflicts. It removes files that
    the source lacks, and keeps the previous versions in /var/lib/pcsx-replaced. Nothing is
    restarted.

    \b
    Example:
        pcsx resource copy-config shop --dry-run
    """
    run.live_only("the files are on the nodes")
    id, *targets = words
    source = run.option("from", "")

    cib = run.cib()
    read.require_resource(cib, id)
    nodes = read.node_names(cib)
    run.judge(
        Finding.no_such("no-such-node", "node", name, nodes)
        for name in (*targets, source)
        if name and name not in nodes
    )

    files = FollowedFiles(id, [name for name, _ in read.agents_in(cib, id)])
    if run.flag("list"):
        _list(run, files, source or files.find_reference())
        return

    if not source:
        source = files.find_active_node()
        run.judge(_refuse_newer(files, source, targets or nodes))
    _copy(run, files, source, targets or nodes)


def _list(run: Run, files: FollowedFiles, reference: str) -> None:
    entries = [
        CoveredFile(path=path, staged=staged, different=different)
        for path, staged, different in files.compare(reference)
    ]
    run.give(entries)

    for entry in entries:
        staged = f"  (staged on {listed(entry['staged'])})" if entry["staged"] else ""
        different = f"  (differs on {listed(entry['different'])})" if entry["different"] else ""
        run.print(f"{entry['path']}{staged}{different}")


def _refuse_newer(files: FollowedFiles, source: str, targets: Sequence[str]) -> Iterator[Finding]:
    for node in targets:
        if newer := files.list_newer(node, source):
            text = f"{node} has a newer version of {listed(newer)} than the active node {source}"
            hint = f"Choose the right node with pcsx resource copy-config {files.id} --from NODE"
            yield Finding.error(_CODE, files.id, text, hint=hint, force=_CODE)


def _copy(run: Run, files: FollowedFiles, source: str, targets: Sequence[str]) -> None:
    copied: list[CopiedFile] = []
    run.give(copied)
    reached = [node for node in targets if node != source and node not in files.unreached]

    # Any file that a node would refuse keeps all from being copied.
    previews = {node: files.copy(source, node, is_preview=True) for node in reached}

    is_dry_run = run.flag("dry-run")
    for node, preview in previews.items():
        changes = preview if is_dry_run else files.copy(source, node, is_preview=False)
        for path, effect, kept in changes:
            copied.append(CopiedFile(node=node, path=path, action=effect, kept=kept or None))
            if is_dry_run:
                run.print(f"Would {effect} {path} on {node}")
            else:
                run.mark_changed()
                run.mark_acted()
                where = f" (the old version is in {kept})" if kept else ""
                run.print(f"{effect.capitalize()}d {path} on {node}{where}")

    run.mark_changed_if(bool(copied))
    if copied and not is_dry_run:
        files.refresh()  # this clears the warning in the status

    warnings = files.list_omissions(source, targets)
    run.judge(Finding.warning(_CODE, files.id, text) for text in warnings)
    if not copied and not warnings:
        run.print(f"The files of {files.id} are already the same as on {source}.")
