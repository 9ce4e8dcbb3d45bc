"""Read and replace a service's files on this machine, and keep whatever is replaced.

This runs as root in directories that a service's user may own. So it opens each path one component
at a time, and follows only the symbolic links that nobody but root can have put there. No message
quotes the content of a file.
"""

import errno
import grp
import os
import pwd
import shutil
import stat
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from typing import Final, Literal, NamedTuple

from pcsx.errors import Failed
from pcsx.files.acl import Acl, find_id, read_acl, write_acl

FILE_BYTES_MAX: Final = 4 << 20
"""The store encrypts objects up to this size."""
REPLACED_ROOT: Final = "/var/lib/pcsx-replaced"

_LINKS_MAX: Final = 20
_OPEN_DIRECTORY: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW
_OPEN_FILE: Final = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK
_CREATE_FILE: Final = os.O_WRONLY | os.O_CREAT | os.O_EXCL

FileKind = Literal["file", "link", "absent"]
FileEffect = Literal["create", "replace", "remove", "none"]


class Ownership(NamedTuple):
    """The owner and group by name, because their numbers may differ between the nodes.

    An ID without a name, as a container's user has, is given in digits.
    """

    user: str = "root"
    group: str = "root"
    mode: int = 0o644
    acl: Acl = ()


@dataclass(frozen=True)
class FileVersion:
    """What is at *path*. The *content* of a link is its target."""

    path: str
    kind: FileKind = "absent"
    content: bytes = field(default=b"", repr=False)
    ownership: Ownership = field(default_factory=Ownership)
    parents: tuple[Ownership, ...] = field(default=(), compare=False)
    """That of each directory in *path*, from the top. An existing one gets only the ACL."""


class FileLocation(NamedTuple):
    """Where a path leads on this machine."""

    real_path: str
    """The path without links in its directories."""
    target: str
    """The absolute target of a link that may be followed, and otherwise empty."""


def read_file(path: str) -> FileVersion:
    """Return what is at *path*, or raise `Failed`."""
    with _opened(path) as entry:
        return entry.read()


def locate_file(path: str) -> FileLocation:
    """Return where *path* leads, or raise `Failed`."""
    with _opened(path) as entry:
        return FileLocation(entry.real_path, entry.find_target())


def preview_file(version: FileVersion) -> FileEffect:
    """Return what `write_file` would do, or raise what it would."""
    with _opened(version.path) as entry:
        return entry.preview(version)


def write_file(
    version: FileVersion, replaced_root: str = REPLACED_ROOT, *, keeps_copy: bool = True
) -> str:
    """Put *version* in place atomically and durably, or raise `Failed`.

    Return the path of the copy of what was there, which is below *replaced_root*, or "".
    """
    with _opened(version.path) as entry:
        effect = entry.preview(version)
        if effect == "none":
            return ""

        kept = entry.save_copy(replaced_root) if keeps_copy and effect != "create" else ""
        entry.write(version)
        return kept


def keep_copy(path: str, replaced_root: str) -> None:
    """Copy the file at *path* below *replaced_root*, or raise `Failed`."""
    with _opened(path) as entry:
        entry.save_copy(replaced_root)


class _Unusable(Exception):
    """The text completes a sentence about the file."""


@contextmanager
def _opened(path: str) -> Iterator[_Entry]:
    try:
        with ExitStack() as descriptors:
            yield _Entry(path, _Walker(descriptors))
    except _Unusable as reason:
        raise Failed(f"{path} {reason}") from None
    except OSError as error:
        raise Failed(f"{path} cannot be accessed ({error.strerror})") from None


# --- directories ----------------------------------------------------------------------------------


class _Directory(NamedTuple):
    """An open directory. It *is_trusted* if only root can change the way to it."""

    descriptor: int
    real_path: str
    is_trusted: bool

    def find(self, name: str) -> os.stat_result | None:
        try:
            return os.lstat(name, dir_fd=self.descriptor)
        except FileNotFoundError:
            return None

    def can_follow(self, link: os.stat_result) -> bool:
        """Return whether only root can have chosen where *link* leads."""
        return self.is_trusted and _is_administrator(link.st_uid)


def _is_administrator(uid: int) -> bool:
    return uid in (0, os.geteuid())


class _Walker:
    """Opens directories, which stay open until *descriptors* is closed."""

    def __init__(self, descriptors: ExitStack) -> None:
        self._descriptors = descriptors

    def open(self, name: str, flags: int, directory: int | None = None) -> int:
        descriptor = os.open(name, flags, 0o600, dir_fd=directory)
        self._descriptors.callback(os.close, descriptor)
        return descriptor

    def open_root(self) -> _Directory:
        return _Directory(self.open("/", _OPEN_DIRECTORY), "/", is_trusted=True)

    def enter(self, directory: _Directory, name: str, links_left: int = _LINKS_MAX) -> _Directory:
        path = os.path.normpath(os.path.join(directory.real_path, name))
        status = os.lstat(name, dir_fd=directory.descriptor)

        if stat.S_ISLNK(status.st_mode):
            # Its owner could otherwise have root read or replace any file.
            if not directory.can_follow(status):
                raise _Unusable(
                    f"is below {path}, a symbolic link that an unprivileged user controls"
                )
            if not links_left:
                raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))

            target = os.readlink(name, dir_fd=directory.descriptor)
            reached = self.open_root() if target.startswith("/") else directory
            for component in filter(None, target.split("/")):
                reached = self.enter(reached, component, links_left - 1)
            return reached

        descriptor = self.open(name, _OPEN_DIRECTORY, directory.descriptor)
        status = os.fstat(descriptor)
        # In a sticky directory, others cannot replace what root owns.
        is_shared = status.st_mode & 0o022 and not status.st_mode & stat.S_ISVTX
        is_trusted = directory.is_trusted and _is_administrator(status.st_uid) and not is_shared
        return _Directory(descriptor, path, is_trusted)

    def descend(self, names: Sequence[str]) -> list[_Directory]:
        """Open the root directory, and then as many of *names* as exist."""
        directories = [self.open_root()]
        for name in names:
            if directories[-1].find(name) is None:
                break
            directories.append(self.enter(directories[-1], name))
        return directories

    def create(self, parent: _Directory, name: str, ownership: Ownership | None) -> _Directory:
        """Create a directory. Without an *ownership*, it is the process's, and open to all."""
        uid, gid = _resolve_owner(ownership) if ownership else (-1, -1)
        os.mkdir(name, 0o700, dir_fd=parent.descriptor)
        directory = self.enter(parent, name)
        # The owner of *parent* may have put another directory in its place, to be given that one.
        if os.listdir(directory.descriptor):
            raise _Unusable("was changed while it was being written")

        os.fchown(directory.descriptor, uid, gid)
        os.fchmod(directory.descriptor, ownership.mode if ownership else 0o755)
        if ownership:
            write_acl(directory.descriptor, ownership.acl)
        os.fsync(parent.descriptor)
        return directory._replace(is_trusted=False)


def _split(path: str) -> tuple[list[str], str]:
    """Return the directories in *path*, and its last component."""
    is_plain = path == os.path.normpath(path) and path.strip("/") and "\0" not in path
    if not (path.startswith("/") and is_plain):
        raise _Unusable("is not a plain, absolute path")
    *directories, name = path.strip("/").split("/")
    return directories, name


# --- files ----------------------------------------------------------------------------------------


class _Entry:
    """The file or link at *path*, which need not exist."""

    def __init__(self, path: str, walker: _Walker) -> None:
        self._path = path
        self._walker = walker

        names, self._name = _split(path)
        self._directories = walker.descend(names)
        self._parent = self._directories[-1]
        self._missing = names[len(self._directories) - 1 :]
        """The directories between `_parent` and the file that do not exist."""

        self._status = None if self._missing else self._parent.find(self._name)
        self._is_link = self._status is not None and stat.S_ISLNK(self._status.st_mode)
        self.real_path = os.path.join(self._parent.real_path, *self._missing, self._name)

    def _read_link(self) -> str:
        return os.readlink(self._name, dir_fd=self._parent.descriptor)

    def find_target(self) -> str:
        # A user could otherwise have any file, such as /etc/shadow, copied to the other nodes.
        if self._status and self._is_link and self._parent.can_follow(self._status):
            return os.path.normpath(os.path.join(self._parent.real_path, self._read_link()))
        return ""

    def _open_file(self) -> int:
        # Look first, because merely opening a device, such as a watchdog, can have an effect.
        if self._status is None or not stat.S_ISREG(self._status.st_mode):
            raise _Unusable("is neither a regular file nor a symbolic link")
        return self._walker.open(self._name, _OPEN_FILE, self._parent.descriptor)

    def read(self) -> FileVersion:
        if self._status is None:
            return FileVersion(self._path)

        parents = tuple(_read_ownership(up.descriptor) for up in self._directories[1:])
        if self._is_link:
            target = os.fsencode(self._read_link())
            return FileVersion(self._path, "link", target, _describe_owner(self._status), parents)

        descriptor = self._open_file()
        status = os.fstat(descriptor)
        if status.st_size > FILE_BYTES_MAX:
            raise _Unusable(f"is larger than {FILE_BYTES_MAX >> 20} MiB")

        content = os.pread(descriptor, status.st_size, 0)
        ownership = _read_ownership(descriptor)
        if os.fstat(descriptor).st_ctime_ns != status.st_ctime_ns:
            raise _Unusable("was changed while it was being read")
        return FileVersion(self._path, "file", content, ownership, parents)

    def preview(self, version: FileVersion) -> FileEffect:
        if version.kind == "absent":
            return "none" if self._status is None else "remove"
        if self._is_same(version):
            return "none"

        parents = (*self._list_missing_owners(version), *self._find_missing_acls(version).values())
        for ownership in (version.ownership, *parents):
            _resolve_owner(ownership)
        return "create" if self._status is None else "replace"

    def _is_same(self, version: FileVersion) -> bool:
        without_acl = version.ownership._replace(acl=())
        if self._status is None or _describe_owner(self._status) != without_acl:
            return False
        if self._is_link:
            return version.kind == "link" and os.fsencode(self._read_link()) == version.content

        descriptor = self._open_file()
        content = os.pread(descriptor, len(version.content) + 1, 0)
        has_same_acl = read_acl(descriptor) == version.ownership.acl
        return version.kind == "file" and content == version.content and has_same_acl

    def _find_missing_acls(self, version: FileVersion) -> dict[int, Ownership]:
        """Return the directories, by descriptor, without whose ACL a user cannot reach the file."""
        missing = {}
        for directory, wanted in zip(self._directories[1:], version.parents, strict=False):
            if not wanted.acl:
                continue

            # One that differs in more than the ACL, whose mask is the group's bits, is left alone.
            own = _read_ownership(directory.descriptor)
            expected = Ownership(wanted.user, wanted.group, wanted.mode | 0o070)
            if own._replace(mode=own.mode | 0o070) == expected:
                missing[directory.descriptor] = wanted
        return missing

    def _list_missing_owners(self, version: FileVersion) -> Sequence[Ownership]:
        return version.parents[len(self._directories) - 1 :]

    def write(self, version: FileVersion) -> None:
        for descriptor, ownership in self._find_missing_acls(version).items():
            write_acl(descriptor, ownership.acl)

        owners = iter(self._list_missing_owners(version))
        for name in self._missing:
            self._parent = self._walker.create(self._parent, name, next(owners, None))

        if version.kind == "absent":
            os.unlink(self._name, dir_fd=self._parent.descriptor)
        else:
            self._replace(version)
        os.fsync(self._parent.descriptor)

    def _replace(self, version: FileVersion) -> None:
        """Write *version* under another name, and rename it, so that no reader sees a part."""
        uid, gid = _resolve_owner(version.ownership)
        temporary = f".pcsx-{os.urandom(8).hex()}.tmp"
        parent = self._parent.descriptor

        try:
            if version.kind == "link":
                os.symlink(os.fsdecode(version.content), temporary, dir_fd=parent)
                self._give_link(temporary, uid, gid)
            else:
                descriptor = self._walker.open(temporary, _CREATE_FILE, parent)
                with open(descriptor, "wb", closefd=False) as file:
                    file.write(version.content)
                os.fchown(descriptor, uid, gid)
                # First, or the file's group would briefly have what only named users had.
                write_acl(descriptor, version.ownership.acl)
                os.fchmod(descriptor, version.ownership.mode)
                os.fsync(descriptor)

            # An editor may have moved the file away, to save it anew.
            if self._status is None and self._parent.find(self._name):
                raise _Unusable("was changed while it was being written")
            os.rename(temporary, self._name, src_dir_fd=parent, dst_dir_fd=parent)
        finally:
            with suppress(FileNotFoundError):
                os.unlink(temporary, dir_fd=parent)

    def _give_link(self, name: str, uid: int, gid: int) -> None:
        """Change the owner of the link *name*, and not of a file that has taken its place."""
        link = self._walker.open(name, os.O_PATH | os.O_NOFOLLOW, self._parent.descriptor)
        if not stat.S_ISLNK(os.fstat(link).st_mode):
            raise _Unusable("was changed while it was being written")
        os.chown(f"/proc/self/fd/{link}", uid, gid)

    def save_copy(self, root: str) -> str:
        """Copy the file below *root*. Beside the original, a server might load it."""
        stamp = time.strftime("%Y%m%d-%H%M%S", time.gmtime())
        path = f"{root}/{stamp}-{os.urandom(2).hex()}{self.real_path}"

        directory = self._walker.open_root()
        for name in _split(path)[0]:
            if directory.find(name) is None:
                with suppress(FileExistsError):  # another thread was faster
                    os.mkdir(name, 0o700, dir_fd=directory.descriptor)
                os.fsync(directory.descriptor)
            directory = self._walker.enter(directory, name)

        if self._is_link:
            os.symlink(self._read_link(), self._name, dir_fd=directory.descriptor)
        else:
            original = self._open_file()
            _copy_file(original, self._walker.open(self._name, _CREATE_FILE, directory.descriptor))
        os.fsync(directory.descriptor)
        return path


def _copy_file(original: int, copy: int) -> None:
    with open(original, "rb", closefd=False) as source, open(copy, "wb", closefd=False) as target:
        shutil.copyfileobj(source, target)

    status = os.fstat(original)
    os.fchown(copy, status.st_uid, status.st_gid)
    os.fchmod(copy, stat.S_IMODE(status.st_mode))
    os.utime(copy, ns=(status.st_atime_ns, status.st_mtime_ns))
    os.fsync(copy)


def _read_ownership(descriptor: int) -> Ownership:
    return _describe_owner(os.fstat(descriptor))._replace(acl=read_acl(descriptor))


def _describe_owner(status: os.stat_result) -> Ownership:
    user = str(status.st_uid)
    group = str(status.st_gid)
    with suppress(KeyError):
        user = pwd.getpwuid(status.st_uid).pw_name
    with suppress(KeyError):
        group = grp.getgrgid(status.st_gid).gr_name
    return Ownership(user, group, stat.S_IMODE(status.st_mode))


def _resolve_owner(ownership: Ownership) -> tuple[int, int]:
    """Return this node's numbers of the owner and the group."""
    for entry in ownership.acl:
        try:
            find_id(entry)
        except KeyError:
            raise _Unusable(f"needs an ACL for {entry.name}, which does not exist") from None

    user = ownership.user
    group = ownership.group
    try:
        uid = int(user) if user.isdecimal() else pwd.getpwnam(user).pw_uid
        gid = int(group) if group.isdecimal() else grp.getgrnam(group).gr_gid
    except KeyError:
        raise _Unusable(f"needs the owner {user}:{group}, which does not exist") from None
    return uid, gid
