"""The rpm's files. tests/machines/test_rpm.py installs it."""

import re
import runpy
import shutil
from pathlib import Path

import pytest

from tests.machines.rig import sh
from tests.packaging.builds import build_rpm

ROOT = Path(__file__).parents[2]
BUILD = runpy.run_path(str(ROOT / "contrib/rpm/build.py"))


def as_numbers(version: str) -> tuple[int, ...]:
    return tuple(map(int, version.split(".")))


def test_each_dependency_is_bundled():
    versions = {library.name: library.version for library in BUILD["read_bundled"]()}
    project = BUILD["PYPROJECT"]["project"]
    for dependency in project["dependencies"] + project["optional-dependencies"]["web"]:
        name, minimum = dependency.split(">=")
        assert as_numbers(versions[name]) >= as_numbers(minimum), name


def test_cluster_units_start_the_entry_point_that_selinux_labels(tmp_path: Path):
    (tmp_path / "usr/bin").mkdir(parents=True)
    (tmp_path / "usr/bin/pcsx").touch()
    shutil.copytree(ROOT / "contrib", tmp_path / "usr/lib/systemd/system")

    BUILD["stage_selinux"](tmp_path)

    module = (tmp_path / "usr/share/selinux/packages/pcsx.cil").read_text()
    (entry_point,) = re.findall(r'filecon "(\S+)" file \S+ \S+ cluster_exec_t', module)
    units = tmp_path.glob("usr/lib/systemd/system/*.service")
    labelled = {unit.stem for unit in units if f"\nExecStart={entry_point} " in unit.read_text()}
    assert labelled == {"pcsx", "pcsx-corosync", "pcsx-sbd"}


def test_debian_package_and_rpm_run_the_same_hooks():
    debian = "".join(path.read_text() for path in ROOT.glob("debian/pcsx.p*"))
    for scripts in (debian, (ROOT / "contrib/rpm/pcsx.spec").read_text()):
        hooks = re.findall(r"/usr/share/pcsx/hooks ([\w-]+)", scripts)
        assert sorted(hooks) == ["add-accounts", "remove", "restart", "unpack"]


@pytest.mark.live
@pytest.mark.skipif(shutil.which("rpmlint") is None, reason="needs rpmlint: make test-live")
def test_package_is_complete_and_rpmlint_finds_no_error(tmp_path: Path):
    package = build_rpm(tmp_path)
    assert " 0 errors" in sh("rpmlint", "--rpmlintrc", ROOT / "contrib/rpm/rpmlintrc", package)

    files = sh("rpm", "--query", "--list", "--package", package).split()
    assert {
        "/usr/lib/pcsx/runtime.tar.gz",
        "/usr/lib/firewalld/services/pcsx.xml",
        "/usr/share/bash-completion/completions/pcsx.bash",
        "/usr/share/man/man8/pcsx.8.gz",
    } <= set(files)
    provides = sh("rpm", "--query", "--provides", "--package", package)
    assert "bundled(openssl) = 3." in provides and "bundled(python) = 3.15" in provides
    for name, version, _ in BUILD["read_bundled"]():
        assert f"bundled(python3dist({name})) = {version}" in provides
