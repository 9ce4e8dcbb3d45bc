"""The archives of what the agents of each release have stored."""

import subprocess
import tarfile
from pathlib import Path
from typing import Final

STORED: Final = Path(__file__).parent
AGENT_ARCHIVES: Final = sorted(file.name for file in STORED.glob("agents-*.tar.xz"))


def pack(directory: Path, archive: Path) -> None:
    # With a large dictionary, the copies of a file take almost no space.
    compress = "--use-compress-program=xz --lzma2=preset=6,dict=192MiB"
    subprocess.run(
        ["tar", compress, "--sort=name", "-C", directory, "-cf", archive, "."], check=True
    )


def unpack(archive: Path, directory: Path) -> None:
    def disown(member: tarfile.TarInfo, _directory: str) -> tarfile.TarInfo:
        return member.replace(uid=None, gid=None, uname=None, gname=None)

    # A minimal system has no xz for tar to call.
    with tarfile.open(archive) as tar:
        tar.extractall(directory, filter=disown)
