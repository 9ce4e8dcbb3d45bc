"""Disk images of Debian with pcsx installed, and this checkout's code to lay over them."""

import fcntl
import filecmp
import os
import shutil
import sys
from pathlib import Path
from typing import Final

from tests.machines.cluster import ROOT
from tests.machines.images import cached_directory, image
from tests.machines.rig import sh
from tests.packaging.builds import build_deb, digest_files

RELEASE: Final = 13
SITE_PACKAGES: Final = "/usr/lib/pcsx/current/lib/python3.15/site-packages"
NEWER_KERNEL: Final = os.environ.get("PCSX_TEST_KERNEL", "")
"""See tests/rigs/machines/README.md."""

PREPARE: Final = """
mount -t proc -o ro proc "$root/proc"
chroot "$root" sh -ec '
    dpkg --force-unsafe-io --install /pcsx.deb
    rm /pcsx.deb
    sed -i "s/^hosts:.*/hosts: files/" /etc/nsswitch.conf
    mkdir -p /etc/systemd/journald.conf.d
    printf "[Journal]\\nStorage=volatile\\nForwardToConsole=yes\\n" \\
        >/etc/systemd/journald.conf.d/console.conf
    systemctl mask getty.target systemd-logind e2scrub_reap ldconfig systemd-hwdb-update \\
        systemd-journal-catalog-update
    systemd-machine-id-setup
'
umount "$root/proc"
mkfs.ext4 -q -E lazy_itable_init=0 -N 100000 -d "$root" "$disk" 6G
"""
"""The journal goes to the console, which is a file outside that no power cut can damage."""

ADAPT_INIT: Final = """
/^ip link set lo/i ip link set vec0 name eth0
s/-t hostfs -o /&hostfs=/
"""
"""A newer kernel has another name for its network card, and for the option of hostfs."""


def disk_image(packages: str) -> Path:
    """Return an ext4 image with *packages* and pcsx, whose code can be that of any checkout."""
    base = image(RELEASE, packages)

    def build(directory: Path) -> None:
        directory.mkdir()
        root = directory / "root"
        sh("cp", "--archive", "--reflink=auto", base, root)
        shutil.copy(cached_package(), root / "pcsx.deb")
        if NEWER_KERNEL:
            sh("cp", "--archive", f"{NEWER_KERNEL}/modules/.", root / "usr/lib/modules")
            sh("sed", "-i", ADAPT_INIT, root / "rig-init")

        variables = {"root": str(root), "disk": str(directory / "image")}
        sh("unshare", "--mount", "--pid", "--fork", "--uts", "sh", "-ec", PREPARE, env=variables)
        shutil.rmtree(root)

    inputs = (base.name, cached_package().parent.name, PREPARE, NEWER_KERNEL and ADAPT_INIT)
    return cached_directory("disk", inputs, build) / "image"


def cached_package() -> Path:
    """Return a Debian package that has this checkout's units. Only its code can be out of date."""

    def build(directory: Path) -> None:
        directory.mkdir()
        build_deb(directory)

    inputs = digest_files("contrib/pcsx*", "contrib/packaging/*", "contrib/runtime/*")
    return next(cached_directory("unit-package", (inputs,), build).glob("*.deb"))


def compile_code(checkout: Path = ROOT) -> Path:
    """Return a directory with the checkout's `pcsx`, compiled.

    A file that has not changed since the last call keeps its time of modification.
    """
    code = cached_directory("code", (str(checkout),), Path.mkdir)
    with (code / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        sources = {
            path.relative_to(checkout)
            for path in (checkout / "pcsx").rglob("*")
            if path.is_file() and path.suffix != ".pyc"
        }

        for copy in (code / "pcsx").rglob("*"):
            if copy.is_file() and copy.suffix != ".pyc" and copy.relative_to(code) not in sources:
                copy.unlink()

        for source in sources:
            copy = code / source
            if not copy.exists() or not filecmp.cmp(checkout / source, copy, shallow=False):
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(checkout / source, copy)

        sh(sys.executable, "-m", "compileall", "-q", code / "pcsx")
    return code
