"""The archives of what the agents of each release have stored."""

import subprocess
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
    directory.mkdir(exist_ok=True)
    subprocess.run(["tar", "--no-same-owner", "-C", directory, "-xf", archive], check=True)
