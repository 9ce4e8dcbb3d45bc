"""What a node stores about the files of a resource, and what it tells the others."""

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple, TypedDict

from pcsx.file_service.follow.revisions import PathState, StoredVersion
from pcsx.files.local_files import FileEffect
from pcsx.readiness.round_model import FileCoverage

COVER: Final = "follow-cover"
EXCHANGE: Final = "follow-exchange"
COPY: Final = "follow-copy"
DESCRIBE: Final = "follow-describe"

FileSet = dict[str, StoredVersion]
"""By path."""


class Fallbacks(NamedTuple):
    """Earlier files of the active node. Of two records, the higher *serial* is the newer."""

    serial: int
    previous: FileSet
    """Those before the last change. A server may have reloaded them without any start."""
    proven: FileSet
    """Those with which the resource has last started and stayed healthy."""


class Probation(NamedTuple):
    """Files have been installed, and have not proven to work on this node yet."""

    fallbacks: list[FileSet]
    """What to try next, in this order. The last set has the node's own former files."""
    has_started: bool = False


class FollowState(TypedDict):
    """The durable state of one resource on one node."""

    coverage: FileCoverage
    author: str
    """A random key for the clocks, so that a replaced machine does not continue the old one's."""
    paths: dict[str, PathState]
    active_since_s: float
    """Since when the resource has run on no other node than this one; else 0."""
    fallbacks: Fallbacks
    probation: Probation | None
    rejected: dict[str, str]
    """The fingerprints of all latest revisions, if the resource has failed with them here."""
    program: str
    parameters: str
    """Digests of what was deployed and configured then. With others, the files get a new chance."""
    writing: FileSet
    """What is being written, so that it is not taken for an edit after a power failure."""
    install_error: str


def is_rejected(state: FollowState) -> bool:
    return bool(state["rejected"]) and state["rejected"] == list_latest(state)


def list_latest(state: FollowState) -> dict[str, str]:
    fingerprints = {path: own.latest.version.fingerprint for path, own in state["paths"].items()}
    return {path: fingerprint for path, fingerprint in fingerprints.items() if fingerprint}


def list_staged(paths: Mapping[str, PathState]) -> FileSet:
    return {path: own.latest.version for path, own in paths.items() if own.is_staged}


def list_digests(paths: Mapping[str, PathState], *sets: FileSet) -> Iterator[str]:
    """Yield the stored objects that *paths* and *sets* refer to."""
    versions = [version for files in sets for version in files.values()]
    for own in paths.values():
        versions += (own.file, own.latest.version)
    return (version.digest for version in versions if version.digest)


class FilesSnapshot(NamedTuple):
    """A node's view of the files of one resource."""

    paths: dict[str, PathState]
    listed: list[str]
    """The paths that the node's own configuration leads to."""
    fallbacks: Fallbacks
    started_s: float = 0
    """When the resource started on the node, if it is running there."""
    is_last_active: bool = False
    is_rejected: bool = False
    failures: tuple[str, ...] = ()
    """Why some files cannot follow."""

    def list_usable(self) -> FileSet:
        """Return the files that the node would start with, and that can be copied."""
        return {
            path: own.file if self.is_rejected else own.effective
            for path, own in self.paths.items()
            if own.file.is_stored
        }


class NodeSnapshots(TypedDict):
    """The request and the reply of `EXCHANGE`, and the reply of `DESCRIBE`."""

    node: str
    sent_s: float
    """The node's clock, in which the times of its starts are given."""
    resources: dict[str, FilesSnapshot]
    unread: list[str]
    """The resources that it watches, but has no snapshot of yet."""


class CoverRequest(TypedDict):
    covered: dict[str, FileCoverage]
    unchecked: list[str]
    """The resources that exist, but were not checked, for example because they are disabled."""
    healthy: list[str]
    """The resources that were running and had passed their health checks at `checked_s`."""
    checked_s: float
    staged: dict[str, list[str]]
    """The staged paths that the checks have allowed for."""


class FollowRemarks(NamedTuple):
    """What the readiness report says about a resource's files."""

    risks: tuple[str, ...] = ()
    unchecked: tuple[str, ...] = ()


class CoverReply(TypedDict):
    remarks: dict[str, FollowRemarks]


class DescribeRequest(TypedDict):
    resources: list[str]


class CopyRequest(TypedDict):
    """Make the files of *resource* the same as those of the *source* node."""

    resource: str
    source: FilesSnapshot
    is_preview: bool


class InstalledFile(NamedTuple):
    path: str
    effect: FileEffect
    kept: str = ""
    """The directory below which the replaced version is kept."""


class CopyReply(TypedDict):
    changes: list[InstalledFile]
