"""Each way to install pcsx, tried on a throw-away copy of this machine's root file system.

Each runs the demo from an empty directory, where nothing of the checkout can be imported.
"""

import os
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.packaging.ways_support import MACHINE, PATH, ROOT

IGNORED = ("./.git", "./.venv", "__pycache__", "./build", "./dist", "*.egg-info", ".*_cache")

pytestmark = pytest.mark.live


@pytest.fixture(scope="module")
def checkout(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a clean copy of the checkout, committed to a repository of its own."""
    place = tmp_path_factory.mktemp("ways") / "checkout"
    place.mkdir()
    excluded = [f"--exclude={pattern}" for pattern in IGNORED]
    packed = subprocess.run(
        ["tar", "-c", *excluded, "."], cwd=ROOT, capture_output=True, check=True
    )
    # Git refuses to work in a directory of another user, and the checkout may be one's.
    unpack = ["tar", "-x", "--no-same-owner"]
    subprocess.run(unpack, cwd=place, input=packed.stdout, check=True)
    identity = ["-c", "user.name=test", "-c", "user.email=test@example.org"]
    for words in (["init", "-q"], ["add", "-A"], [*identity, "commit", "-q", "-m", "Test"]):
        subprocess.run(["git", *words], cwd=place, check=True)
    return place


@pytest.fixture
def machine(checkout: Path, tmp_path: Path) -> Iterator[Callable[[str], str]]:
    """Return what runs a script as root on a new copy of this machine, with the checkout."""

    def run(script: str) -> str:
        words = ["unshare", "--mount", "--pid", "--fork", "--kill-child"]
        done = subprocess.run(
            [*words, "bash", "-e", "-c", MACHINE, "bash", str(tmp_path), str(checkout), script],
            capture_output=True,
            text=True,
            timeout=900,
            check=False,
            env={**os.environ, "PATH": PATH},
        )
        assert done.returncode == 0, done.stdout[-5000:] + done.stderr
        return done.stdout

    return run


def test_debian_package(machine: Callable[[str], str]):
    printed = machine(
        """
        make -C /tmp/checkout deb
        lintian --fail-on error --allow-root /tmp/checkout/dist/pcsx_*.deb
        dpkg -i /tmp/checkout/dist/pcsx_*.deb
        pcsx demo
        man --where pcsx pcsx-cluster pcsx-configure
        test -e /usr/share/bash-completion/completions/pcsx.bash
        ls /usr/lib/pcsx/current/lib/*/site-packages/pcsx/__pycache__/cli.*.pyc
        getent group pcsx
        test -e /etc/pcsx/pcsx.toml
        mkdir -p /var/lib/pcsx/0
        touch /var/lib/pcsx/0/member.json
        ls -l /usr/sbin >/tmp/before
        pcsx --force compat install
        test /usr/sbin/cibadmin -ef /usr/bin/pcsx
        dpkg --remove pcsx
        ls -l /usr/sbin | diff -I ^total - /tmp/before
        test -z "$(dpkg-divert --list pcsx; find /usr/local/sbin -lname '*pcsx')"
        test -e /var/lib/pcsx/0/member.json
        dpkg --purge pcsx
        test -e /var/lib/pcsx/0/member.json
        cmp /var/lib/pcsx/pcsx.toml.saved /tmp/checkout/contrib/pcsx.toml
        rm -rf /var/lib/pcsx /etc/pcsx
        ls -d /var/lib/pcsx /etc/pcsx /usr/lib/pcsx | grep . || echo all gone
        """
    )
    assert "service restored" in printed
    assert "still a member of a cluster" in printed and printed.strip().endswith("all gone")


def test_make_install(machine: Callable[[str], str]):
    printed = machine(
        """
        /usr/bin/python3 -m venv /opt/pcsx  # as an earlier release has left it
        make -C /tmp/checkout install
        git -C /tmp/checkout status --short
        pcsx demo
        grep -h ^ExecStart /etc/systemd/system/pcsx*.service
        man --where pcsx pcsx-cluster pcsx-configure
        env PATH=/sbin:/bin:/usr/sbin:/usr/bin pcsx --version
        (pcsx web 2>&1 || true) | grep 'cannot connect to the pcsx daemon'
        ls -l /usr/sbin >/tmp/before
        pcsx --force compat install
        test /usr/sbin/cibadmin -ef /opt/pcsx/bin/pcsx
        make -C /tmp/checkout uninstall
        ls -l /usr/sbin | diff -I ^total - /tmp/before
        test -z "$(dpkg-divert --list pcsx; find /usr/local/sbin -lname '*pcsx')"
        ls -d /opt/pcsx /usr/{,local/}bin/pcsx /etc/systemd/system/pcsx* | grep . || echo all gone
        """
    )
    assert "service restored" in printed and printed.strip().endswith("all gone")
    assert "ExecStart=/opt/pcsx/bin/pcsx daemon" in printed


def test_pip_from_a_git_url(machine: Callable[[str], str]):
    printed = machine(
        """
        git config --global --add safe.directory '*'
        python3.15 -m venv /tmp/venv
        /tmp/venv/bin/pip install --quiet git+file:///tmp/checkout
        /tmp/venv/bin/pcsx demo
        /tmp/venv/bin/pcsx install-unit --root /tmp/root
        find /tmp/root -type f
        """
    )
    assert "service restored" in printed
    for file in ("systemd/system/pcsx.service", "man8/pcsx.8", "completions/pcsx"):
        assert file in printed
