"""Root runs only code that no other user can replace. The test's own user stands in for root."""

import os
from pathlib import Path

import pytest

from pcsx.shell.install import trust


@pytest.fixture
def code(tmp_path: Path, monkeypatch) -> list[Path]:
    monkeypatch.setattr(trust, "_TRUSTED_IDS", {0, os.geteuid()})
    for name in ("opt/bin/pcsx", "opt/lib/pcsx/cli.py", "far/away/module.py", "hop/README"):
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).touch()
    for path in tmp_path.rglob("*"):
        path.chmod(0o755)
    (tmp_path / "hop/link").symlink_to("../far/away")
    (tmp_path / "opt/lib/linked").symlink_to(tmp_path / "hop/link")
    (tmp_path / "opt/lib/circle").symlink_to("../lib")
    paths = [tmp_path / "opt/bin/pcsx", tmp_path / "opt/lib"]
    assert trust.find_exposure(paths) == ""
    return paths


@pytest.mark.parametrize(
    "name", ["opt", "opt/bin/pcsx", "opt/lib/pcsx/cli.py", "hop", "far", "far/away/module.py"]
)
def test_writable_file_or_directory_on_the_way_is_reported(code, tmp_path: Path, name: str):
    (tmp_path / name).chmod(0o757)
    assert trust.find_exposure(code).endswith(f"/{name} is writable by all users")


def test_sticky_directory_may_be_passed_but_holds_no_code(code, tmp_path: Path):
    tmp_path.chmod(0o1777)
    assert trust.find_exposure(code) == ""
    assert trust.find_exposure([tmp_path / "not/yet/there"])
    (tmp_path / "opt/bin").chmod(0o1777)
    assert trust.find_exposure(code)


def test_file_of_another_user_is_reported(code, monkeypatch):
    monkeypatch.setattr(trust, "_TRUSTED_IDS", {0} - {os.geteuid()})
    assert trust.find_exposure(code).endswith("is not owned by root")


def test_file_that_a_group_can_write_is_reported(code):
    os.chown(code[0], -1, os.getegid() or 1)
    code[0].chmod(0o775)
    assert "writable by a group" in trust.find_exposure(code)


def test_directory_that_other_users_cannot_enter_is_found(tmp_path: Path):
    assert trust.find_private_directory([tmp_path / "pcsx"]) in (tmp_path, *tmp_path.parents)
    assert trust.find_private_directory([Path("/bin/sh")]) is None
