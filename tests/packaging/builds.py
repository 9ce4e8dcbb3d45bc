"""This checkout's runtime, and the deb, the rpm and the standalone binary that carry it."""

import fcntl
import functools
import hashlib
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Final

import pytest

ROOT: Final = Path(__file__).parents[2]
_CACHE: Final = ROOT / "build/tested-runtimes"
_SOURCES: Final = ("pyproject.toml", "completions/*", "contrib/**/*", "man/*", "pcsx/**/*")


def digest_files(*patterns: str) -> str:
    """Return a digest of the checkout's files that match *patterns*."""
    digest = hashlib.sha256()
    for pattern in patterns:
        for path in sorted(ROOT.glob(pattern)):
            if path.is_file() and path.suffix != ".pyc":
                digest.update(bytes(path.relative_to(ROOT)) + path.read_bytes())
    return digest.hexdigest()[:12]


@functools.cache
def current_build() -> Path:
    """Return the results of `make runtime`, which are kept until the sources change."""
    if not shutil.which("micromamba"):
        pytest.skip("building the runtime needs micromamba")

    build = _CACHE / digest_files(*_SOURCES)
    _CACHE.parent.mkdir(exist_ok=True)
    with _CACHE.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not build.exists():
            shutil.rmtree(_CACHE, ignore_errors=True)
            _run(sys.executable, ROOT / "contrib/runtime/build.py", _CACHE / "new")
            (_CACHE / "new").rename(build)
    return build


def later_build(place: Path) -> Path:
    """Return a build in *place* that has another id, as after a security fix."""
    build = place / "later-build"
    shutil.copytree(current_build(), build)
    (build / "runtime/lib/fix").write_text(str(place))
    return build


def build_deb(place: Path, build: Path | None = None) -> Path:
    """Build the Debian package into *place*, and return its file."""
    script = ("env", f"PYTHON={sys.executable}", ROOT / "debian/build")
    return Path(_run(*script, build or current_build(), place))


def build_rpm(place: Path, build: Path | None = None, *, release: int = 1) -> Path:
    """Build the rpm into *place*, and return its file."""
    script = (sys.executable, ROOT / "contrib/rpm/build.py", f"--release={release}")
    return Path(_run(*script, build or current_build(), place))


def build_binary(place: Path, build: Path | None = None) -> Path:
    """Build the standalone binary into *place*, and return its file."""
    script = (sys.executable, ROOT / "contrib/onefile/build.py")
    return Path(_run(*script, build or current_build(), place / "pcsx"))


def _run(*words: str | Path) -> str:
    result = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert result.returncode == 0, f"{words}: {result.stdout[-3000:]}{result.stderr[-3000:]}"
    return result.stdout.strip()
