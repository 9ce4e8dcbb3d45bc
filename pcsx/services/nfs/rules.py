"""Refuse NFS exports that their agent accepts, but that would break the server or its clients."""

from collections.abc import Iterator
from pathlib import PurePosixPath

from pcsx.change.facts import PendingChange
from pcsx.cib.document import Cib
from pcsx.cib.edit.read import every_parameter
from pcsx.errors import Finding, added_findings

_UUID_DIGITS = 32


def check_exports(change: PendingChange) -> list[Finding]:
    """Return an error for each fault of the NFS servers that *change* introduces."""
    faults = list(_find_faults(change.new))
    return list(added_findings(_find_faults(change.base), faults)) if faults else []


def _find_faults(cib: Cib) -> Iterator[Finding]:
    for id, text in (*_ambiguous_exports(cib), *_paths_off_the_disk(cib)):
        yield Finding.error("nfs-export", id, text, force="nfs-export")


def _ambiguous_exports(cib: Cib) -> Iterator[tuple[str, str]]:
    directories: dict[tuple[str, str], str] = {}
    for export in cib.tree.iterfind("configuration/resources//primitive[@type='exportfs']"):
        id = export.get("id", "")
        params = every_parameter(cib, id)
        if len(params.get("clientspec", "").split()) > 1:
            yield id, f"clientspec of {id} takes one network or host; add an export for each"

        # The exports of one group belong to one server, which tells them apart only by their fsid.
        group = next((parent.get("id") for parent in export.iterancestors("group")), None)
        fsid = params.get("fsid", "").replace("root", "0")
        if not (group and fsid):
            continue

        # The agent numbers several directories consecutively.
        for index, path in enumerate(params.get("directory", "").split()):
            directory = path.rstrip("/")
            if index and fsid.isdecimal() and len(fsid) < _UUID_DIGITS:
                fsid = str(int(fsid) + 1)
            first = directories.setdefault((group, fsid), directory)
            if first != directory:
                both = " and ".join(sorted((first or "/", directory or "/")))
                text = f"{both} are both exported with fsid={fsid}, so clients would confuse them"
                yield group, text


def _paths_off_the_disk(cib: Cib) -> Iterator[tuple[str, str]]:
    """Yield the directories of the `nfs` recipe's servers that would be on a node's own disk."""
    for group in cib.tree.iterfind("configuration/resources//primitive[@type='nfsstate']/.."):
        paths = [
            (member.get("id", ""), member.get("type"), PurePosixPath(path))
            for member in group.iterfind("primitive")
            for path in every_parameter(cib, member.get("id", "")).get("directory", "").split()
        ]
        mounts = [path for _, agent, path in paths if agent == "Filesystem"]
        if not mounts or group.tag != "group":
            continue

        for id, agent, path in paths:
            if agent in ("nfsstate", "exportfs") and not any(map(path.is_relative_to, mounts)):
                yield id, f"{id} uses {path}, which is not on a file system of {group.get('id')}"
