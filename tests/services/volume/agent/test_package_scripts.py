"""The real dpkg runs the hook, with a stand-in for chattr."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from pcsx.services.volume.agent import package_scripts
from pcsx.services.volume.agent.seals import MARKER


@pytest.fixture
def hook(tmp_path, monkeypatch):
    for name in ("HOOK_FILE", "LINKS", "PID_FILE"):
        monkeypatch.setattr(package_scripts, name, str(tmp_path / name))
    return Path(package_scripts.HOOK_FILE)


@pytest.mark.skipif(not shutil.which("dpkg"), reason="needs dpkg")
def test_dpkg_lifts_only_seals_and_only_while_it_runs(hook, tmp_path):
    sealed, mounted = tmp_path / "it's sealed", tmp_path / "mounted"
    for directory in (sealed, mounted):
        directory.mkdir()
    (sealed / MARKER).touch()
    package_scripts.register([str(sealed), str(mounted), "/missing"])
    shutil.copy(hook, tmp_path / ".dpkg.cfg")

    chattr = tmp_path / "chattr"
    chattr.write_text(
        f"#!{sys.executable}\nimport os, sys\n"
        "from pcsx.services.volume.agent import package_scripts\n"
        f"package_scripts.PID_FILE = {package_scripts.PID_FILE!r}\n"
        "print(sys.argv[1], os.path.realpath(sys.argv[2]), package_scripts.is_dpkg_running())"
    )
    chattr.chmod(0o755)

    (tmp_path / "root/var/lib/dpkg").mkdir(parents=True)
    options = (f"--root={tmp_path}/root", "--force-not-root", "--force-bad-path", "--log=/dev/null")
    environment = {"HOME": str(tmp_path), "PATH": f"{tmp_path}:{os.defpath}"}
    environment["PYTHONPATH"] = os.pathsep.join(sys.path)  # pcsx need not be installed
    output = subprocess.check_output(
        ["dpkg", *options, "--configure", "--pending"], env=environment, text=True
    )
    assert output.splitlines() == [f"-i {sealed} True", f"+i {sealed} False"]


def test_hook_goes_with_the_last_directory(hook):
    package_scripts.register(["/srv/a", "/srv/b"])
    package_scripts.unregister(["/srv/a"])
    assert hook.exists()

    package_scripts.unregister(["/srv/b"])
    assert not hook.exists()


def test_pid_of_a_killed_dpkg_does_not_keep_the_seals_open(hook):
    Path(package_scripts.PID_FILE).write_text(f"{os.getpid()}\n")
    assert not package_scripts.is_dpkg_running()
