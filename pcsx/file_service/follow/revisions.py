"""Decide, for one path on one node, which version it should have. This module is pure.

A change on the active node is *published* as a revision. Its clock is a version vector, which shows
what other revisions it was derived from. A node stages a revision only if that was derived from the
node's own file. So neither a file that has always differed nor a concurrent change is ever lost.
"""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from pcsx.files.local_files import FileKind, Ownership

FORMER_MAX: Final = 20

VersionVector = dict[str, int]
"""How many revisions each author has contributed."""


class StoredVersion(NamedTuple):
    """A file as it was written on *node*. Its content is the stored object *digest*."""

    kind: FileKind = "absent"
    digest: str = ""
    fingerprint: str = ""
    """A digest of the content without its comments."""
    ownership: Ownership = Ownership()
    parents: tuple[Ownership, ...] = ()
    node: str = ""
    modified_s: float = 0
    is_deployed: bool = False
    """Whether a deploy has written it, which each node then does for itself."""

    @property
    def is_stored(self) -> bool:
        """Whether it can be installed. Other files are only compared."""
        return self.kind == "absent" or bool(self.digest)

    def is_same(self, other: StoredVersion) -> bool:
        return (self.fingerprint, self.ownership) == (other.fingerprint, other.ownership)


class FileRevision(NamedTuple):
    """A *version*, and its place in the history of the path."""

    version: StoredVersion
    clock: VersionVector
    former: tuple[str, ...] = ()
    """The fingerprints of the last versions that it has replaced."""
    former_ownership: Ownership | None = None


class PathState(NamedTuple):
    """What a node knows about a path. At first, that is that the file does not exist."""

    file: StoredVersion = StoredVersion()
    """What is on the node's disk."""
    base: FileRevision = FileRevision(StoredVersion(), {})
    """The last revision that the node's file was equal to."""
    latest: FileRevision = FileRevision(StoredVersion(), {})
    """The newest revision that was derived from `base`."""
    is_diverged: bool = False
    """Whether the file was changed while the node was a standby."""

    @property
    def is_staged(self) -> bool:
        """Whether `latest` is to be installed at the next start."""
        # Otherwise a change that exists only on this node would be overwritten.
        if not self.file.is_same(self.base.version):
            return False

        # After a rollback, this would give the former release the files of the failed one.
        latest = self.latest
        if latest.version.is_deployed:
            return False

        if latest.version.fingerprint != self.file.fingerprint:
            return True

        # A changed owner or mode follows, but one that has always differed stays.
        is_newer = latest.clock != self.base.clock
        was_equal = latest.former_ownership == self.file.ownership
        return is_newer and was_equal and not latest.version.is_same(self.file)

    @property
    def effective(self) -> StoredVersion:
        """The version that the node would start with."""
        return self.latest.version if self.is_staged else self.file


class PathContext(NamedTuple):
    """What a node knows besides its own `PathState`."""

    author: str
    """Its key in the clocks."""
    peers: Sequence[PathState] = ()
    """The states of the other online nodes, with that of the active node last."""
    has_active_peer: bool = False
    has_all_peers: bool = False
    """Whether *peers* has every online node that may run the resource."""
    was_active: bool = False
    """Whether this was the active node when its file was last changed."""


def reconcile(own: PathState, context: PathContext) -> PathState:
    """Return the next state, now that the node has `own.file`."""
    base = _find_base(own, context)
    latest = own.latest if _includes(own.latest.clock, base.clock) else base

    for peer in context.peers:
        if _supersedes(peer.latest, latest):
            latest = peer.latest

    # Of two concurrent revisions, the one in use wins.
    if context.has_active_peer:
        in_use = context.peers[-1].latest
        if _supersedes(in_use, base) and not _includes(latest.clock, in_use.clock):
            latest = in_use

    return PathState(own.file, base, latest, is_diverged=not own.file.is_same(base.version))


def _find_base(own: PathState, context: PathContext) -> FileRevision:
    file = own.file
    base = own.base
    is_edited = not file.is_same(base.version)
    known = [own.latest, *(peer.latest for peer in context.peers)]

    # The same content has arrived by other means, such as Ansible or an installation.
    equals = [
        revision
        for revision in known
        if revision.version.fingerprint == file.fingerprint
        and not _includes(base.clock, revision.clock)
        and (is_edited or not own._replace(latest=revision).is_staged)
    ]
    if equals:
        return _merge(file, [base, *equals])
    if not is_edited:
        return base

    is_new = not base.clock
    fingerprints = {peer.file.fingerprint for peer in context.peers}
    is_unanimous = context.has_all_peers and fingerprints == {file.fingerprint}

    # A version that the cluster has replaced is no edit. It is from a backup, or a machine's image.
    # Only the active node can go back to it, or a failover would serve an expired certificate.
    is_superseded = any(
        file.fingerprint in revision.former and _includes(revision.clock, base.clock)
        for revision in known
    )
    is_on_active = context.was_active or (is_unanimous and context.has_active_peer)
    if is_superseded and (is_new or not is_on_active):
        return base._replace(version=file)

    # What was changed on a standby must not spread just because the service has moved there.
    is_authoritative = context.was_active and (is_new or not own.is_diverged)
    if is_authoritative or is_unanimous:
        return supersede(file, [base], context.author)

    if file.fingerprint == base.version.fingerprint:
        return base._replace(version=file)  # only a standby's owner or mode has changed
    return base


def supersede(version: StoredVersion, old: Sequence[FileRevision], author: str) -> FileRevision:
    """Return *version* as a revision that is newer than all of *old*."""
    merged = _merge(version, old)
    return merged._replace(
        clock=merged.clock | {author: merged.clock.get(author, 0) + 1},
        former_ownership=old[0].version.ownership,
    )


def _merge(version: StoredVersion, revisions: Sequence[FileRevision]) -> FileRevision:
    clock: VersionVector = {}
    former: list[str] = []
    for revision in revisions:
        former += (*revision.former, revision.version.fingerprint)
        for author, count in revision.clock.items():
            clock[author] = max(count, clock.get(author, 0))

    others = [*dict.fromkeys(entry for entry in former if entry != version.fingerprint)]
    return FileRevision(version, clock, tuple(others[-FORMER_MAX:]))


def _includes(clock: Mapping[str, int], other: Mapping[str, int]) -> bool:
    return all(clock.get(author, 0) >= count for author, count in other.items())


def _supersedes(revision: FileRevision, other: FileRevision) -> bool:
    return revision.clock != other.clock and _includes(revision.clock, other.clock)
