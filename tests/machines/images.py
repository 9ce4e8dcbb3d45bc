"""The roots of the Debian machines. Each is made once, and kept below /var/tmp."""

import fcntl
import hashlib
import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Final

from tests.rigs import RIGS

PLACE: Final = Path(os.environ.get("PCSX_TEST_IMAGES", "/var/tmp/debian-images"))
SUITES: Final = {12: "bookworm", 13: "trixie"}
RELEASE: Final = int(os.environ.get("PCSX_TEST_DEBIAN", "13"))

PACKAGES: Final = (
    "adduser resource-agents ipmitool nginx-light redis-server redis-tools python3-click "
    "python3-prompt-toolkit python3-lxml python3-cryptography python3-pyghmi python3-tabulate "
    "python3-zeroconf curl psmisc xz-utils less sudo"
)
"""Pacemaker is not among them, so that no test passes only because of its files."""

DISABLE: Final = """
cd /etc/systemd/system
rm -f timers.target.wants/* multi-user.target.wants/*.service
"""
"""No service starts automatically: services belong to the cluster, and timers take time."""

INSTALL: Final = """
mount -t proc -o ro proc "$root/proc"
for file in /etc/resolv.conf /etc/hosts; do
    touch "$root$file" && mount --bind -o ro "$file" "$root$file"
done
printf '#!/bin/sh\\nexit 101\\n' >"$root/usr/sbin/policy-rc.d"
chmod +x "$root/usr/sbin/policy-rc.d"
chroot "$root" env DEBIAN_FRONTEND=noninteractive LANG=C.UTF-8 sh -ec '
    apt-get -qq update
    apt-get -qqy --no-install-recommends install $(printf "%s\\n" "$@" | grep -v :)
    if older=$(printf "%s\\n" "$@" | grep ^bookworm:); then
        awk "/^deb /{ \\$3 = \\"bookworm\\"; print; exit }" /etc/apt/sources.list >/tmp/older.list
        mv /tmp/older.list /etc/apt/sources.list.d/
        apt-get -qq update
        apt-get -qqy --no-install-recommends install $(echo "$older" | cut -d: -f2)
        rm /etc/apt/sources.list.d/older.list
    fi
    for name in $(printf "%s\\n" "$@" | sed -n s/^files://p); do
        (cd /tmp && apt-get -qq download "$name" && dpkg-deb -x "$name"_*.deb / && rm "$name"_*.deb)
    done
    apt-get clean
    rm -rf /var/lib/apt/lists/*_* /usr/sbin/policy-rc.d' - "$@"
"""
"""Installs packages in the directory `$root`, and starts no service.

Of `files:NAME` only the files are unpacked, without dependencies that would bring Pacemaker.
`bookworm:NAME` is a package of Debian 12, such as one that an upgrade to Debian 13 leaves behind.
"""

UNPACK_KERNEL: Final = """
package=$(apt-cache depends linux-image-amd64 | awk '/Depends: linux-image/ { print $2; exit }')
apt-get -qq download "$package"
dpkg-deb -x "$package"_*.deb .
rm "$package"_*.deb
"""


def image(release: int = RELEASE, packages: str = "") -> Path:
    """Return the root of a machine with that release of Debian, and with more *packages*."""
    rig = RIGS / "machines"
    if not packages:
        words = ("--suite", SUITES[release], "--include", PACKAGES.replace(" ", ","))
        files = [(rig / name).read_text() for name in ("machines.py", "debian-init.sh")]
        return _kept(
            str(release),
            (PACKAGES, *files),
            lambda root: _run(rig / "machines.py", "image", root, *words),
        )
    base = image(release)
    names = sorted(packages.split())

    def extend(root: Path) -> None:
        _run("cp", "--archive", "--reflink=auto", base, root)
        script = f"root={root}\n{INSTALL}"
        _run("unshare", "--mount", "--pid", "--fork", "--uts", "sh", "-ec", script, "-", *names)

    return _kept(base.name, tuple(names), extend)


def kernel() -> tuple[Path, Path]:
    """Return a kernel for emulated machines, from the host's Debian, and its modules."""

    def unpack(root: Path) -> None:
        root.mkdir()
        _run("sh", "-ec", f"cd {root}\n{UNPACK_KERNEL}")

    root = cached_directory("kernel", (UNPACK_KERNEL,), unpack)
    return next(root.glob("boot/vmlinuz-*")), next(root.glob("**/lib/modules/*"))


def _kept(name: str, inputs: tuple[str, ...], make: Callable[[Path], None]) -> Path:
    """Return the root that was made from *inputs*; *make* it if it is absent."""

    def make_and_disable(root: Path) -> None:
        make(root)
        _run("chroot", root, "sh", "-ec", DISABLE)

    return cached_directory(name, (*inputs, DISABLE), make_and_disable)


def cached_directory(name: str, inputs: tuple[str, ...], make: Callable[[Path], None]) -> Path:
    """Return the directory that was built from *inputs*; *make* it if it is absent."""
    root = PLACE / f"{name}-{_digest(*inputs)}"
    PLACE.mkdir(parents=True, exist_ok=True)
    with Path(f"{root}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not root.exists():
            new = Path(f"{root}.new")
            shutil.rmtree(new, ignore_errors=True)
            make(new)
            new.rename(root)
    return root


def _digest(*texts: str) -> str:
    return hashlib.sha256("\0".join(texts).encode()).hexdigest()[:12]


def _run(*words: str | Path) -> None:
    ran = subprocess.run(
        words, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
    )
    assert ran.returncode == 0, f"{words}: {ran.stdout[-1500:]}{ran.stderr[-1500:]}"
