"""The agent that reads and writes configuration files for `resource copy-config`."""

from __future__ import annotations

import os
import pwd
import stat
from pathlib import Path

import pytest

from pcsx.agents.bundled import config_files
from pcsx.agents.bundled.config_files import FileRefused
from pcsx.shell.agents.runs import run_without_daemon
from pcsx.shell.nodes.config_copy import ConfigCopier, PlannedCopy

as_root = pytest.mark.skipif(os.geteuid() != 0, reason="changes the owners of files")


@pytest.fixture
def place(tmp_path: Path) -> Path:
    for name in ("n1", "n2", "elsewhere"):
        (tmp_path / name).mkdir(mode=0o755)
    (tmp_path / "n1/app.conf").write_text("new")
    (tmp_path / "n1/app.conf").chmod(0o640)
    (tmp_path / "elsewhere/app.conf").write_text("precious")
    return tmp_path


def version_for(place: Path, name: str, destination: str = ""):
    """Return the file *name* of n1 as it would be written to n2."""
    version = config_files.read(f"{place}/n1/{name}", 0)["version"]
    return version | {"path": f"{place}/n2/{destination or name}"}


def copy(place: Path, name: str, destination: str = "") -> str:
    return config_files.write(version_for(place, name, destination), f"{place}/kept")["effect"]


def kept(place: Path, name: str) -> Path:
    return Path(f"{place}/kept{place}/n2/{name}")


def test_file_is_replaced_by_a_rename_and_the_old_one_is_kept_privately(place):
    (place / "n2/app.conf").write_text("old")
    assert config_files.preview(version_for(place, "app.conf"))["effect"] == "replace"

    with open(place / "n2/app.conf") as reader:
        assert copy(place, "app.conf") == "replace"
        assert reader.read() == "old"

    assert (place / "n2/app.conf").read_text() == "new"
    assert stat.S_IMODE((place / "n2/app.conf").stat().st_mode) == 0o640
    assert os.listdir(place / "n2") == ["app.conf"]
    assert kept(place, "app.conf").read_text() == "old"
    assert stat.S_IMODE((place / "kept").stat().st_mode) == 0o700
    assert copy(place, "app.conf") == "none"


def test_file_that_the_source_lacks_is_removed_and_kept(place):
    (place / "n2/extra.conf").write_text("old")
    assert copy(place, "extra.conf") == "remove"
    assert (os.listdir(place / "n2"), kept(place, "extra.conf").read_text()) == ([], "old")


def test_file_stays_if_it_cannot_be_kept(place):
    (place / "n2/app.conf").write_text("old")
    (place / "kept").write_text("not a directory")
    with pytest.raises(NotADirectoryError):
        copy(place, "app.conf")
    assert (place / "n2/app.conf").read_text() == "old"


def test_link_is_copied_as_a_link_and_never_written_through(place):
    (place / "n1/link").symlink_to("app.conf")
    (place / "n2/app.conf").symlink_to(place / "elsewhere/app.conf")

    assert (copy(place, "link"), copy(place, "app.conf")) == ("create", "replace")
    assert os.readlink(place / "n2/link") == "app.conf"
    assert (place / "elsewhere/app.conf").read_text() == "precious"
    assert kept(place, "app.conf").is_symlink()


def give_to_nobody(path: Path) -> None:
    os.lchown(path, pwd.getpwnam("nobody").pw_uid, -1)


@pytest.mark.parametrize(
    "expose",
    [
        pytest.param(lambda directory: directory.chmod(0o775), id="group-writable"),
        pytest.param(give_to_nobody, id="owned-directory", marks=as_root),
        pytest.param(lambda path: give_to_nobody(path / "link"), id="owned-link", marks=as_root),
    ],
)
def test_link_that_a_user_controls_is_followed_neither_to_write_nor_to_read(place, expose):
    (place / "n2/link").symlink_to("../elsewhere")
    assert config_files.read(f"{place}/n2/link", 0)["target"] == f"{place}/elsewhere"
    writing = config_files.preview(version_for(place, "app.conf", "link/app.conf"))
    assert writing == {"effect": "replace", "real_path": f"{place}/elsewhere/app.conf"}

    expose(place / "n2")

    assert config_files.read(f"{place}/n2/link", 0)["target"] == ""
    with pytest.raises(FileRefused, match="an unprivileged user controls"):
        copy(place, "app.conf", "link/app.conf")
    with pytest.raises(FileRefused, match="an unprivileged user controls"):
        config_files.read(f"{place}/n2/link/app.conf", 0)
    assert (place / "elsewhere/app.conf").read_text() == "precious"


@as_root
def test_owners_go_by_name_also_for_missing_directories_and_links(place):
    (place / "n1/conf.d").mkdir(mode=0o750)
    (place / "n1/conf.d/link").symlink_to("../app.conf")
    for name in ("conf.d", "conf.d/link", "app.conf"):
        give_to_nobody(place / "n1" / name)
    (place / "n2/app.conf").write_text("old")

    copy(place, "conf.d/link")
    assert (place / "n2/app.conf").stat().st_uid == 0
    copy(place, "app.conf")

    for name in ("conf.d", "conf.d/link", "app.conf"):
        original, copied = ((place / node / name).lstat() for node in ("n1", "n2"))
        assert (copied.st_uid, copied.st_mode) == (original.st_uid, original.st_mode)


def test_missing_owner_is_refused_in_the_preview(place):
    version = version_for(place, "app.conf")
    version["ownership"]["user"] = "no-such-user"
    with pytest.raises(FileRefused, match="needs the owner no-such-user"):
        config_files.preview(version)


def test_large_file_special_file_and_acl_are_refused(place, monkeypatch):
    (place / "n1/large").write_bytes(bytes(config_files.FILE_BYTES_MAX + 1))
    os.mkfifo(place / "n1/pipe")
    monkeypatch.setattr(os, "listxattr", lambda _: ["system.posix_acl_access"])

    for name, reason in (("large", "larger"), ("pipe", "neither"), ("app.conf", "access control")):
        with pytest.raises(FileRefused, match=reason):
            version_for(place, name)


@pytest.mark.slow
def test_largest_file_fits_the_agents_environment_and_output(place):
    content = os.urandom(config_files.FILE_BYTES_MAX)
    (place / "n1/app.conf").write_bytes(content)
    copier = ConfigCopier("", run_without_daemon)
    version = copier._read(f"{place}/n1/app.conf")["version"] | {"path": f"{place}/n2/app.conf"}

    copier.apply(PlannedCopy("", "create", version), f"{place}/kept")

    assert (place / "n2/app.conf").read_bytes() == content
