"""Write the files that the deb and the rpm have in common.

    python3 stage.py BUILD TREE

BUILD has the results of `make runtime`. A package manager deletes the previous version's files, so
the packages contain the runtime as an archive, which `hooks` unpacks to a directory of its own.
"""

import gzip
import shutil
import sys
import tarfile
from pathlib import Path
from typing import Final

CHECKOUT: Final = Path(__file__).resolve().parents[2]
DATA_DIRECTORIES: Final = ("share", "lib/systemd", "lib/firewalld")
"""Where pip has put the units, man pages and completions."""


def normalize(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    """Return *entry* without traces of the builder, so that the same files give the same id."""
    mode = 0o755 if entry.mode & 0o100 else 0o644
    return entry.replace(mode=mode, mtime=0, uid=0, gid=0, uname="", gname="", deep=False)


def archive_runtime(runtime: Path, target: Path) -> None:
    """Pack the directory *runtime* into the file *target*."""
    target.parent.mkdir(parents=True)
    with (
        gzip.GzipFile(target, "wb", compresslevel=4, mtime=0) as stream,
        tarfile.open(fileobj=stream, mode="w") as archive,
    ):
        archive.add(runtime, ".", filter=normalize)


def copy(source: Path, target: Path) -> None:
    """Copy a file with its mode, and create its directory."""
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(source, target)


def stage(build: Path, tree: Path) -> None:
    """Write the files below *tree*."""
    archive_runtime(build / "runtime", tree / "usr/lib/pcsx/runtime.tar.gz")
    for directory in DATA_DIRECTORIES:
        shutil.copytree(build / "runtime" / directory, tree / "usr" / directory)

    copy(build / "command", tree / "usr/bin/pcsx")
    copy(CHECKOUT / "contrib/packaging/hooks", tree / "usr/share/pcsx/hooks")
    copy(CHECKOUT / "contrib/pcsx.toml", tree / "etc/pcsx/pcsx.toml")


if __name__ == "__main__":
    stage(*map(Path, sys.argv[1:]))
