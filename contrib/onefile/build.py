"""`make onefile`: pack the results of `make runtime` into the standalone binary.

    python3 build.py BUILD TARGET

The file has three parts:

1. The launcher, from `launcher.c`.
2. The runtime, as a gzip stream. Each entry is a line `MODE SIZE PATH`, followed by its content.
3. Three strings that each end in a zero byte: the build's id, which is a digest of the first two
   parts; the offset of the runtime; and `pcsx-bin`.
"""

import gzip
import hashlib
import io
import stat
import sys
from pathlib import Path
from typing import Final

SIZE_MAX: Final = 70_000_000


def pack(launcher: Path, runtime: Path) -> bytes:
    """Return the content of the standalone binary."""
    output = io.BytesIO()
    offset = output.write(launcher.read_bytes())
    with gzip.GzipFile(fileobj=output, mode="wb", compresslevel=6, mtime=0) as payload:
        for path in sorted(runtime.rglob("*")):
            content = b"" if path.is_dir() else path.read_bytes()
            mode = path.stat().st_mode
            mode = stat.S_IFMT(mode) | (0o755 if mode & stat.S_IXUSR else 0o644)
            payload.write(f"{mode:o} {len(content)} {path.relative_to(runtime)}\n".encode())
            payload.write(content)
    build_id = hashlib.sha256(output.getvalue()).hexdigest()[:32]
    output.write(f"{build_id}\0{offset:016x}\0pcsx-bin\0".encode())
    return output.getvalue()


def main() -> None:
    """Build the binary that the command line asks for."""
    build, target = map(Path, sys.argv[1:])
    content = pack(build / "launcher", build / "runtime")
    if len(content) > SIZE_MAX:
        sys.exit(f"Error: the binary has {len(content):,} bytes, and the limit is {SIZE_MAX:,}")

    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_bytes(content)
    target.chmod(0o755)
    print(target)


if __name__ == "__main__":
    main()
