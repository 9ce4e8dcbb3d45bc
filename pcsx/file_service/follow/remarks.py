"""Word what keeps a resource's files from following it. This module is pure."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime

from pcsx.file_service.follow.model import FilesSnapshot, list_staged
from pcsx.file_service.follow.revisions import StoredVersion
from pcsx.readiness.drift import advise_ignoring, list_briefly


def describe_version(version: StoredVersion) -> str:
    if version.kind == "absent":
        return "is missing"
    return f"is from {datetime.fromtimestamp(version.modified_s, UTC):%Y-%m-%d %H:%M:%S} UTC"


def find_reference(snapshots: Mapping[str, FilesSnapshot]) -> str:
    """Return the node that is running the resource, or ran it last, or else the first."""
    return max(
        sorted(snapshots),
        key=lambda node: (bool(snapshots[node].started_s), snapshots[node].is_last_active),
    )


def list_conflicts(snapshot: FilesSnapshot, other: FilesSnapshot) -> list[str]:
    """Return the paths that would differ even if both nodes installed what they have staged."""
    return [
        path
        for path in sorted(snapshot.paths.keys() & other.paths.keys())
        if snapshot.paths[path].effective.fingerprint != other.paths[path].effective.fingerprint
    ]


def list_newer_paths(snapshot: FilesSnapshot, source: FilesSnapshot) -> list[str]:
    """Return the paths at which a copy from *source* would replace a newer version."""
    wanted = source.list_usable()
    return [
        path
        for path, own in snapshot.paths.items()
        if path in wanted
        and own.file.kind != "absent"
        and own.effective.fingerprint != wanted[path].fingerprint
        # The time at which a file was found missing says nothing about its age.
        and (own.effective.modified_s > wanted[path].modified_s or wanted[path].kind == "absent")
    ]


def describe_risks(
    resource: str, me: str, snapshots: Mapping[str, FilesSnapshot], ignored: Sequence[str]
) -> Iterator[str]:
    """Yield the warnings of the node *me*, given the *snapshots* of all online nodes."""
    own = snapshots[me]
    if staged := list_staged(own.paths):
        newest = max(staged.values(), key=lambda version: version.modified_s)
        paths = list_briefly(sorted(staged))
        if own.is_rejected:
            yield (
                f"it failed with {paths} as changed on {newest.node}, so it uses the last version "
                "that worked. Correct that on the active node"
            )
        elif own.started_s:
            yield (
                f"it is running without the change to {paths} that was made on {newest.node}. "
                f"Apply that with pcsx resource restart {resource}"
            )

    reference = find_reference(snapshots)
    theirs = snapshots[reference].paths
    if conflicts := list_conflicts(own, snapshots[reference]):
        first = conflicts[0]
        verb = "is" if len(conflicts) == 1 else "are"
        subject = "It" if len(conflicts) == 1 else first

        # The times cannot tell which is right, because a restore makes an old version look new.
        yield (
            f"{list_briefly(conflicts)} {verb} not the same as on {reference}. "
            f"{subject} {describe_version(own.paths[first].effective)} on {me}, "
            f"and {describe_version(theirs[first].effective)} on {reference}. "
            f"Compare them, and choose one with pcsx resource copy-config {resource} --from NODE, "
            f"{advise_ignoring(resource, ignored, conflicts)}"
        )
