"""The agent `ocf:pcsx:config-files`, with which `pcsx resource copy-config` reads and writes files.

A client calls it through the daemon's request for running agents, which requires full write access.
No message quotes the content of a file.

It runs as root in directories that a service's user may own. So it opens each path one component
at a time, and follows only the symbolic links that nobody but root can have put there.
"""

from __future__ import annotations

import base64
import contextlib
import errno
import grp
import json
import os
import pwd
import secrets
import shutil
import stat
import subprocess
import sys
from collections.abc import Iterator, Sequence
from typing import Final, Literal, NamedTuple, TypedDict

FILE_BYTES_MAX: Final = 256 << 10
CHUNK_BYTES: Final = 32 << 10
"""How much of a file one call returns. The daemon keeps only 64 KiB of an agent's output."""
_LINKS_MAX: Final = 20
_OPEN_DIRECTORY: Final = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW
_OPEN_FILE: Final = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK
_CREATE_FILE: Final = os.O_WRONLY | os.O_CREAT | os.O_EXCL

FileKind = Literal["file", "link", "absent"]
FileEffect = Literal["create", "replace", "remove", "none"]


class FileOwnership(TypedDict):
    """The owner and group by name, because their numbers may differ between the nodes."""

    user: str
    group: str
    mode: int


class SentVersion(TypedDict):
    """What is at *path* on the node that it is copied from."""

    path: str
    kind: FileKind
    ownership: FileOwnership | None
    parents: list[FileOwnership | None]
    """That of each directory in *path*, from the top. It is used if a directory is missing."""
    content: str
    """In base64. For a link, this is its target."""


class FileReading(TypedDict):
    """The reply to `read`. The content of its *version* is only the requested chunk."""

    version: SentVersion
    real_path: str
    target: str
    """The absolute target of a link that may be followed, and otherwise empty."""
    size: int
    stamp: str
    """A value that changes whenever the file does."""


class FileWriting(TypedDict):
    """The reply to `preview` and `write`."""

    effect: FileEffect
    real_path: str


class FileRefused(Exception):
    """A file cannot be copied. The text completes a sentence about it."""


class _Directory(NamedTuple):
    """An open directory. It *is_trusted* if only root can change the way to it."""

    descriptor: int
    real_path: str
    is_trusted: bool


# --- paths ----------------------------------------------------------------------------------------


def _is_administrator(uid: int) -> bool:
    return uid in (0, os.geteuid())


def _can_follow(directory: _Directory, link: os.stat_result) -> bool:
    """Return whether only root can have chosen where *link* leads."""
    return directory.is_trusted and _is_administrator(link.st_uid)


def _status(directory: _Directory, name: str) -> os.stat_result | None:
    try:
        return os.lstat(name, dir_fd=directory.descriptor)
    except FileNotFoundError:
        return None


def _enter(directory: _Directory, name: str, links_left: int = _LINKS_MAX) -> _Directory:
    """Open *name* in *directory*. The descriptors stay open until this short process exits."""
    path = os.path.normpath(os.path.join(directory.real_path, name))
    status = os.lstat(name, dir_fd=directory.descriptor)

    if stat.S_ISLNK(status.st_mode):
        # Its owner could otherwise have root read or replace any file.
        if not _can_follow(directory, status):
            raise FileRefused(
                f"is below {path}, a symbolic link that an unprivileged user controls"
            )
        if not links_left:
            raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))

        target = os.readlink(name, dir_fd=directory.descriptor)
        reached = _open_root() if target.startswith("/") else directory
        for component in filter(None, target.split("/")):
            reached = _enter(reached, component, links_left - 1)
        return reached

    descriptor = os.open(name, _OPEN_DIRECTORY, dir_fd=directory.descriptor)
    status = os.fstat(descriptor)
    # In a sticky directory, others cannot replace what root owns.
    is_shared = status.st_mode & 0o022 and not status.st_mode & stat.S_ISVTX
    is_trusted = directory.is_trusted and _is_administrator(status.st_uid) and not is_shared
    return _Directory(descriptor, path, is_trusted)


def _open_root() -> _Directory:
    return _Directory(os.open("/", _OPEN_DIRECTORY), "/", is_trusted=True)


def _split(path: str) -> tuple[list[str], str]:
    """Return the directories in *path*, and its last component."""
    if not path.startswith("/") or path != os.path.normpath(path) or not path.strip("/"):
        raise FileRefused("is not a plain, absolute path")
    *directories, name = path.strip("/").split("/")
    return directories, name


def _descend(names: Sequence[str]) -> list[_Directory]:
    """Open the root directory, and then as many of *names* as exist."""
    directories = [_open_root()]
    for name in names:
        if _status(directories[-1], name) is None:
            break
        directories.append(_enter(directories[-1], name))
    return directories


def _real_path(directories: Sequence[_Directory], names: Sequence[str], name: str) -> str:
    missing = names[len(directories) - 1 :]
    return os.path.join(directories[-1].real_path, *missing, name)


# --- reading --------------------------------------------------------------------------------------


def read(path: str, offset: int) -> FileReading:
    """Return what is at *path*, with its content from *offset* on."""
    names, name = _split(path)
    directories = _descend(names)
    parent = directories[-1]
    status = _status(parent, name) if len(directories) > len(names) else None

    version = SentVersion(path=path, kind="absent", ownership=None, parents=[], content="")
    real_path = _real_path(directories, names, name)
    reading = FileReading(version=version, real_path=real_path, target="", size=0, stamp="")
    if status is None:
        return reading

    if stat.S_ISLNK(status.st_mode):
        version["kind"] = "link"
        target = os.readlink(name, dir_fd=parent.descriptor)
        content = os.fsencode(target)
        # A user could otherwise have any file, such as /etc/shadow, copied to the other nodes.
        if _can_follow(parent, status):
            reading["target"] = os.path.normpath(os.path.join(parent.real_path, target))
    else:
        version["kind"] = "file"
        with _open_file(parent, name) as descriptor:
            status = os.fstat(descriptor)
            _require_copyable(descriptor, status)
            content = os.pread(descriptor, CHUNK_BYTES, offset)
        reading["size"] = status.st_size

    version["ownership"] = _ownership(status)
    if version["ownership"] is None:
        raise FileRefused("belongs to a user or group that has no name")
    version["parents"] = [_ownership(os.fstat(above.descriptor)) for above in directories[1:]]
    version["content"] = base64.b64encode(content).decode()
    reading["stamp"] = f"{status.st_ino} {status.st_size} {status.st_ctime_ns}"
    return reading


@contextlib.contextmanager
def _open_file(directory: _Directory, name: str) -> Iterator[int]:
    # Look first, because merely opening a device, such as a watchdog, can have an effect.
    status = _status(directory, name)
    if status is not None and not stat.S_ISREG(status.st_mode):
        raise FileRefused("is neither a regular file nor a symbolic link")

    descriptor = os.open(name, _OPEN_FILE, dir_fd=directory.descriptor)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _require_copyable(descriptor: int, status: os.stat_result) -> None:
    if status.st_size > FILE_BYTES_MAX:
        raise FileRefused(f"is larger than {FILE_BYTES_MAX >> 10} KiB")

    # Without its ACL, the same mode would give the file's group what only named users had.
    attributes: list[str] = []
    with contextlib.suppress(OSError):  # not every file system has them
        attributes = os.listxattr(descriptor)
    if "system.posix_acl_access" in attributes:
        raise FileRefused("has an access control list")


def _ownership(status: os.stat_result) -> FileOwnership | None:
    try:
        user = pwd.getpwuid(status.st_uid).pw_name
        group = grp.getgrgid(status.st_gid).gr_name
    except KeyError:
        return None
    return FileOwnership(user=user, group=group, mode=stat.S_IMODE(status.st_mode))


# --- writing --------------------------------------------------------------------------------------


def preview(version: SentVersion) -> FileWriting:
    """Return what `write` would do, or raise what it would."""
    names, name = _split(version["path"])
    directories = _descend(names)
    real_path = _real_path(directories, names, name)
    status = _status(directories[-1], name) if len(directories) > len(names) else None

    effect: FileEffect
    if status is None:
        effect = "none" if version["kind"] == "absent" else "create"
    elif _is_same(directories[-1], name, status, version):
        effect = "none"
    else:
        effect = "remove" if version["kind"] == "absent" else "replace"

    if effect in ("create", "replace"):
        for ownership in (version["ownership"], *version["parents"][len(directories) - 1 :]):
            _resolve(ownership)
    return FileWriting(effect=effect, real_path=real_path)


def write(version: SentVersion, backup_directory: str) -> FileWriting:
    """Put *version* in place, after saving what is there below *backup_directory*."""
    writing = preview(version)
    if writing["effect"] == "none":
        return writing

    names, name = _split(version["path"])
    directories = _descend(names)
    parent = directories[-1]
    existing = len(directories) - 1
    for missing, ownership in zip(names[existing:], version["parents"][existing:], strict=False):
        parent = _create_directory(parent, missing, ownership)

    if writing["effect"] != "create":
        _save(parent, name, backup_directory, writing["real_path"])

    if writing["effect"] == "remove":
        os.unlink(name, dir_fd=parent.descriptor)
    else:
        _replace(parent, name, version)
    os.fsync(parent.descriptor)
    return writing


def _is_same(
    directory: _Directory, name: str, status: os.stat_result, version: SentVersion
) -> bool:
    wanted = base64.b64decode(version["content"])
    if stat.S_ISLNK(status.st_mode):
        target = os.fsencode(os.readlink(name, dir_fd=directory.descriptor))
        return version["kind"] == "link" and target == wanted

    with _open_file(directory, name) as descriptor:
        content = os.pread(descriptor, FILE_BYTES_MAX + 1, 0)
    return (version["kind"], version["ownership"], wanted) == ("file", _ownership(status), content)


def _resolve(ownership: FileOwnership | None) -> tuple[int, int, int]:
    """Return this node's numbers of the owner and the group, and the mode."""
    if ownership is None:
        raise FileRefused("needs a directory whose owner or group has no name")

    user = ownership["user"]
    group = ownership["group"]
    try:
        return pwd.getpwnam(user).pw_uid, grp.getgrnam(group).gr_gid, ownership["mode"]
    except KeyError:
        raise FileRefused(f"needs the owner {user}:{group}, which does not exist there") from None


def _create_directory(parent: _Directory, name: str, ownership: FileOwnership | None) -> _Directory:
    uid, gid, mode = _resolve(ownership)
    os.mkdir(name, 0o700, dir_fd=parent.descriptor)
    directory = _enter(parent, name)
    # The owner of *parent* may have put another directory in its place, to be given that one.
    if os.listdir(directory.descriptor):
        raise FileRefused("was changed while it was being written")

    os.fchown(directory.descriptor, uid, gid)
    os.fchmod(directory.descriptor, mode)
    os.fsync(parent.descriptor)
    return directory._replace(is_trusted=False)


def _replace(directory: _Directory, name: str, version: SentVersion) -> None:
    """Write *version* under another name, and rename it, so that no reader sees a part of it."""
    uid, gid, mode = _resolve(version["ownership"])
    content = base64.b64decode(version["content"])
    temporary = f".pcsx-{secrets.token_hex(8)}.tmp"
    parent = directory.descriptor

    try:
        if version["kind"] == "link":
            os.symlink(os.fsdecode(content), temporary, dir_fd=parent)
            _give_link(directory, temporary, uid, gid)
        else:
            with open(os.open(temporary, _CREATE_FILE, 0o600, dir_fd=parent), "wb") as file:
                file.write(content)
                file.flush()
                os.fchown(file.fileno(), uid, gid)
                os.fchmod(file.fileno(), mode)
                os.fsync(file.fileno())
        os.rename(temporary, name, src_dir_fd=parent, dst_dir_fd=parent)
    finally:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(temporary, dir_fd=parent)


def _give_link(directory: _Directory, name: str, uid: int, gid: int) -> None:
    """Change the owner of the link *name*, and not of a file that has taken its place meanwhile."""
    link = os.open(name, os.O_PATH | os.O_NOFOLLOW, dir_fd=directory.descriptor)
    if not stat.S_ISLNK(os.fstat(link).st_mode):
        raise FileRefused("was changed while it was being written")
    os.chown(f"/proc/self/fd/{link}", uid, gid)


def _save(directory: _Directory, name: str, backup_directory: str, real_path: str) -> None:
    """Keep a copy of *name*. Beside the original, a server might load it as configuration."""
    names, _ = _split(backup_directory + real_path)
    backups = _open_root()
    for component in names:
        if _status(backups, component) is None:
            os.mkdir(component, 0o700, dir_fd=backups.descriptor)
            os.fsync(backups.descriptor)
        backups = _enter(backups, component)

    status = os.lstat(name, dir_fd=directory.descriptor)
    if stat.S_ISLNK(status.st_mode):
        target = os.readlink(name, dir_fd=directory.descriptor)
        os.symlink(target, name, dir_fd=backups.descriptor)
    else:
        with (
            _open_file(directory, name) as descriptor,
            open(descriptor, "rb", closefd=False) as original,
            open(os.open(name, _CREATE_FILE, 0o600, dir_fd=backups.descriptor), "wb") as copy,
        ):
            status = os.fstat(descriptor)
            shutil.copyfileobj(original, copy)
            copy.flush()
            os.fchown(copy.fileno(), status.st_uid, status.st_gid)
            os.fchmod(copy.fileno(), stat.S_IMODE(status.st_mode))
            os.fsync(copy.fileno())
    os.fsync(backups.descriptor)


# --- actions --------------------------------------------------------------------------------------


def _reload_systemd() -> None:
    result = subprocess.run(["systemctl", "daemon-reload"], capture_output=True, check=False)
    if result.returncode:
        raise FileRefused(f"systemctl daemon-reload exited with status {result.returncode}")


def _read_request() -> str:
    """Join the parameters `part0`, `part1` and so on. The kernel limits the size of each."""
    parts: list[str] = []
    while part := os.environ.get(f"OCF_RESKEY_part{len(parts)}"):
        parts.append(part)
    return "".join(parts)


def run_action(action: str, request: str) -> FileReading | FileWriting | None:
    """Carry out *action*, whose arguments are the JSON list *request*."""
    match action, json.loads(request or "null"):
        case "read", [path, offset]:
            return read(path, offset)
        case "preview", [version]:
            return preview(version)
        case "write", [version, backup_directory]:
            return write(version, backup_directory)
        case "reload-systemd", []:
            _reload_systemd()
            return None
    sys.exit(3)  # not implemented


if __name__ == "__main__":
    try:
        print(json.dumps(run_action(sys.argv[-1], _read_request())))
    except FileRefused as refusal:
        sys.exit(f"ocf-exit-reason:{refusal}")
    except OSError as error:
        sys.exit(f"ocf-exit-reason:cannot be accessed ({error.strerror})")
