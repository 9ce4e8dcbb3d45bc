"""Seal the directories of a volume, so that no program can create a second set of data in them.

A *sealed* directory is an immutable mount point whose only file says which volume belongs there.
What was in its place is the *original*, which is kept beside it until the administrator deletes it.
"""

import errno
import fcntl
import glob
import os
import struct
from contextlib import suppress
from itertools import count
from typing import Final

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read, remove
from pcsx.system.files import sync

MARKER: Final = "DATA-IS-ON-A-PCSX-VOLUME"
ORIGINAL_SUFFIX: Final = ".before-pcsx"
_COPIED: Final = "user.pcsx.copied"
_EXPLANATION: Final = """\
The data of this directory is on the volume that the first line names. It is mounted here only on
the node that runs the service. To see where that is, run: pcsx volume status

If the volume or the cluster has been deleted, the data is still in /var/lib/pcsx-volumes, or on the
volume's device. To get it back, run `pcsx recipe app` with this directory in data=.
"""

# From linux/fs.h. The requests declare a long, but the kernel transfers an int.
_FS_IOC_GETFLAGS: Final = 0x80006601 | struct.calcsize("l") << 16
_FS_IOC_SETFLAGS: Final = 0x40006602 | struct.calcsize("l") << 16
_FS_IMMUTABLE_FL: Final = 0x10


def read_seal(directory: str) -> str:
    """Return the volume for which *directory* is sealed; empty if it is not sealed."""
    return read(f"{directory}/{MARKER}").partition("\n")[0]


def list_originals(directory: str) -> list[str]:
    """Return the directories that were set aside in favour of the volume."""
    return sorted(glob.glob(f"{glob.escape(directory)}{ORIGINAL_SUFFIX}*"))


def mark_copied(directory: str, volume: str) -> None:
    """Note that *directory* has been copied onto *volume*. The note survives a rename."""
    with suppress(OSError):  # then the original is merely not offered for deletion
        os.setxattr(directory, _COPIED, _describe_copy(directory, volume))


def find_copy(original: str) -> str:
    """Return the volume onto which the directory *original* was copied; empty if none is known."""
    with suppress(OSError):
        note = os.getxattr(original, _COPIED)
        volume = note.decode(errors="replace").partition(" ")[0]
        return volume if note == _describe_copy(original, volume) else ""
    return ""


def _describe_copy(directory: str, volume: str) -> bytes:
    # A backup restores the attribute too, but on a directory with other files.
    return f"{volume} {os.stat(directory).st_ino}".encode()


def place_seal(directory: str, volume: str) -> None:
    """Set aside whatever is at *directory*, which must not be mounted, and seal it."""
    if read_seal(directory) == volume and os.listdir(directory) == [MARKER]:
        set_immutable(directory, True)
        return

    # The new mount point is complete before it gets its name. After a power cut, a program must
    # not find an empty directory in which it can write.
    staged = f"{directory}.pcsx-seal"
    os.makedirs(staged, exist_ok=True)
    with open(f"{staged}/{MARKER}", "w") as marker:
        marker.write(f"{volume}\n{_EXPLANATION}")
    with suppress(FileNotFoundError):
        original = os.stat(directory)
        os.chown(staged, original.st_uid, original.st_gid)
        os.chmod(staged, original.st_mode)
    sync(f"{staged}/{MARKER}", staged)

    set_aside(directory)
    os.rename(staged, directory)
    set_immutable(directory, True)
    sync(os.path.dirname(directory))


def unseal(directory: str) -> None:
    """Turn the sealed *directory* into an ordinary, empty one."""
    if read_seal(directory):
        set_immutable(directory, False)
        remove(f"{directory}/{MARKER}")
        sync(directory)


def set_aside(path: str) -> None:
    """Give *path* the first free name of an original. An empty directory is removed instead."""
    if not os.path.lexists(path):
        return

    if os.path.isdir(path) and not os.path.islink(path):
        set_immutable(path, False)
        if os.listdir(path) in ([], [MARKER]):
            remove(f"{path}/{MARKER}")
            os.rmdir(path)
            return

    names = (f"{path}{ORIGINAL_SUFFIX}" + (f".{number}" if number else "") for number in count())
    original = next(name for name in names if not os.path.lexists(name))
    os.rename(path, original)
    # A package's script may have written into a sealed directory. Its files are ordinary ones.
    if not os.path.islink(original):
        with suppress(NotADirectoryError):
            remove(f"{original}/{MARKER}")


def set_immutable(directory: str, is_immutable: bool) -> None:
    """Set or clear the attribute that `chattr +i` sets, which even stops root from writing."""
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        (flags,) = struct.unpack("i", fcntl.ioctl(descriptor, _FS_IOC_GETFLAGS, bytes(4)))
        wanted = flags | _FS_IMMUTABLE_FL if is_immutable else flags & ~_FS_IMMUTABLE_FL
        if wanted != flags:
            fcntl.ioctl(descriptor, _FS_IOC_SETFLAGS, struct.pack("i", wanted))
            os.fsync(descriptor)
    except OSError as error:
        # Without the attribute, a stray program can write here. The next seal sets that aside.
        if error.errno not in (errno.ENOTTY, errno.EOPNOTSUPP):
            raise ActionFailed(f"cannot change the attributes of {directory}: {error}") from None
    finally:
        os.close(descriptor)
