"""A small container image for the live tests: busybox and one agent, without pcsx and Python."""

import io
import tarfile
from pathlib import Path

from tests.live.lab import HERE

APPLETS = (
    "sh",
    "cat",
    "echo",
    "httpd",
    "kill",
    "mkdir",
    "mkfifo",
    "nc",
    "printf",
    "rm",
    "setsid",
    "sleep",
    "true",
)


def image() -> bytes:
    """Return the image's root as a tar file."""
    kept = io.BytesIO()
    with tarfile.open(fileobj=kept, mode="w") as tar:
        for path, content in (
            ("bin/busybox", Path("/bin/busybox").read_bytes()),
            ("etc/passwd", b"root:x:0:0:root:/:/bin/sh\n"),
            ("usr/lib/ocf/resource.d/lab/sql", (HERE / "sql_agent.sh").read_bytes()),
        ):
            member = tarfile.TarInfo(path)
            member.mode = 0o755
            member.size = len(content)
            tar.addfile(member, io.BytesIO(content))
        for name in APPLETS:
            link = tarfile.TarInfo(f"bin/{name}")
            link.type = tarfile.SYMTYPE
            link.linkname = "busybox"
            tar.addfile(link)
        for name in ("tmp", "run", "proc", "dev", "sys", "etc", "var"):
            folder = tarfile.TarInfo(name)
            folder.type = tarfile.DIRTYPE
            folder.mode = 0o755
            tar.addfile(folder)
    return kept.getvalue()
