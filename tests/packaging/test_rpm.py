"""The rpm's files. tests/machines/test_rpm.py installs it."""

import re
import runpy
import shutil
import sys
from pathlib import Path

import pytest

from tests.machines.rig import sh

ROOT = Path(__file__).parents[2]
BUILD = runpy.run_path(str(ROOT / "contrib/rpm/build.py"))
SYSTEMS = BUILD["SYSTEMS"]


def as_numbers(version: str) -> tuple[int, ...]:
    return tuple(map(int, version.split(".")))


@pytest.mark.parametrize("system", SYSTEMS)
def test_each_dependency_is_bundled_or_taken_from_the_system(system: str):
    versions = {library.name: library.version for library in BUILD["read_bundled"]()}
    versions |= SYSTEMS[system]["libraries"]
    project = BUILD["PYPROJECT"]["project"]
    for dependency in project["dependencies"] + project["optional-dependencies"]["web"]:
        name, minimum = dependency.split(">=")
        assert as_numbers(versions[name]) >= as_numbers(minimum), name


def test_cluster_units_start_the_entry_point_that_selinux_labels(tmp_path: Path):
    BUILD["stage_data"](tmp_path)
    module = (tmp_path / "usr/share/selinux/packages/pcsx.cil").read_text()
    (entry_point,) = re.findall(r'filecon "(\S+)" file \S+ \S+ cluster_exec_t', module)
    units = tmp_path.glob("usr/lib/systemd/system/*.service")
    labelled = {unit.stem for unit in units if f"\nExecStart={entry_point} " in unit.read_text()}
    assert labelled == {"pcsx", "pcsx-corosync", "pcsx-sbd"}


def test_debian_package_and_rpm_run_the_same_hooks():
    debian = "".join(path.read_text() for path in ROOT.glob("debian/pcsx.p*"))
    for scripts in (debian, (ROOT / "contrib/rpm/pcsx.spec").read_text()):
        hooks = re.findall(r"/usr/share/pcsx/hooks ([\w-]+)", scripts)
        assert sorted(hooks) == ["add-accounts", "remove", "restart"]


@pytest.mark.live
@pytest.mark.skipif(shutil.which("rpmlint") is None, reason="needs rpmlint: make test-live")
@pytest.mark.parametrize("system", SYSTEMS)
def test_package_is_complete_and_rpmlint_finds_no_error(system: str, tmp_path: Path):
    package = sh(
        sys.executable, ROOT / "contrib/rpm/build.py", system, "--output", tmp_path
    ).strip()
    assert " 0 errors" in sh("rpmlint", "--rpmlintrc", ROOT / "contrib/rpm/rpmlintrc", package)

    files = sh("rpm", "--query", "--list", "--package", package).split()
    assert {
        f"/usr/lib/pcsx/lib/python{SYSTEMS[system]['python']}/site-packages/pcsx/cli.py",
        "/usr/lib/firewalld/services/pcsx.xml",
        "/usr/share/bash-completion/completions/pcsx.bash",
        "/usr/share/man/man8/pcsx.8.gz",
    } <= set(files)
    assert not [file for file in files if re.search(r"\.so$|packages/(lxml|cryptography)", file)]
    licenses = sh("rpm", "--query", "--licensefiles", "--package", package)
    for name, version, _ in BUILD["read_bundled"]():
        assert f"/{name.replace('-', '_')}-{version}/" in licenses
