"""Reading and replacing a service's files."""

import os
import pwd
import stat
from dataclasses import replace
from pathlib import Path

import pytest

from pcsx.errors import Failed
from pcsx.files.acl import AclEntry, write_acl
from pcsx.files.local_files import (
    FILE_BYTES_MAX,
    FileVersion,
    Ownership,
    locate_file,
    preview_file,
    read_file,
    write_file,
)
from pcsx.files.store import SMALL_BYTES_MAX

as_root = pytest.mark.skipif(os.geteuid() != 0, reason="changes the owners of files")


@pytest.fixture
def place(tmp_path: Path) -> Path:
    for name in ("n1", "n2", "elsewhere"):
        (tmp_path / name).mkdir(mode=0o755)
    (tmp_path / "n1/app.conf").write_text("new")
    (tmp_path / "n1/app.conf").chmod(0o640)
    (tmp_path / "elsewhere/app.conf").write_text("precious")
    return tmp_path


def version_for(place: Path, name: str, destination: str = "") -> FileVersion:
    """Return the file *name* of n1 as it would be written to n2."""
    return replace(read_file(f"{place}/n1/{name}"), path=f"{place}/n2/{destination or name}")


def copy(place: Path, name: str, destination: str = "") -> str:
    return write_file(version_for(place, name, destination), f"{place}/kept")


def mode_of(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


def test_file_is_replaced_by_a_rename_and_the_old_one_is_kept_privately(place):
    (place / "n2/app.conf").write_text("old")
    assert preview_file(version_for(place, "app.conf")) == "replace"

    with open(place / "n2/app.conf") as reader:
        kept = copy(place, "app.conf")
        assert reader.read() == "old"

    assert (place / "n2/app.conf").read_text() == "new"
    assert mode_of(place / "n2/app.conf") == 0o640
    assert os.listdir(place / "n2") == ["app.conf"]
    assert Path(kept).read_text() == "old"
    assert mode_of(place / "kept") == 0o700
    assert copy(place, "app.conf") == ""


def test_file_that_the_source_lacks_is_removed_and_kept(place):
    (place / "n2/extra.conf").write_text("old")
    assert Path(copy(place, "extra.conf")).read_text() == "old"
    assert os.listdir(place / "n2") == []


def test_file_stays_if_it_cannot_be_kept(place):
    (place / "n2/app.conf").write_text("old")
    (place / "kept").write_text("not a directory")
    with pytest.raises(Failed, match="Not a directory"):
        copy(place, "app.conf")
    assert (place / "n2/app.conf").read_text() == "old"


def test_link_is_copied_as_a_link_and_never_written_through(place):
    (place / "n1/link").symlink_to("app.conf")
    (place / "n2/app.conf").symlink_to(place / "elsewhere/app.conf")

    assert copy(place, "link") == ""
    assert Path(copy(place, "app.conf")).is_symlink()
    assert os.readlink(place / "n2/link") == "app.conf"
    assert (place / "elsewhere/app.conf").read_text() == "precious"


def test_directories_that_the_version_does_not_describe_are_open_to_all(place):
    write_file(replace(version_for(place, "app.conf", "a/b/app.conf"), parents=()))
    assert mode_of(place / "n2/a") == mode_of(place / "n2/a/b") == 0o755


def test_no_descriptor_stays_open(place):
    (place / "n2/app.conf").write_text("old")
    before = len(os.listdir("/proc/self/fd"))
    copy(place, "app.conf")
    assert len(os.listdir("/proc/self/fd")) == before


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
    assert locate_file(f"{place}/n2/link").target == f"{place}/elsewhere"
    assert locate_file(f"{place}/n2/link/app.conf").real_path == f"{place}/elsewhere/app.conf"

    expose(place / "n2")

    assert locate_file(f"{place}/n2/link").target == ""
    with pytest.raises(Failed, match="an unprivileged user controls"):
        copy(place, "app.conf", "link/app.conf")
    with pytest.raises(Failed, match="an unprivileged user controls"):
        read_file(f"{place}/n2/link/app.conf")
    assert (place / "elsewhere/app.conf").read_text() == "precious"


@as_root
def test_owners_go_by_name_or_else_by_number_also_for_missing_directories_and_links(place):
    (place / "n1/conf.d").mkdir(mode=0o750)
    (place / "n1/conf.d/link").symlink_to("../app.conf")
    for name in ("conf.d", "conf.d/link"):
        give_to_nobody(place / "n1" / name)
    os.chown(place / "n1/app.conf", 54321, -1)
    (place / "n2/app.conf").write_text("old")

    copy(place, "conf.d/link")
    assert (place / "n2/app.conf").stat().st_uid == 0
    copy(place, "app.conf")

    for name in ("conf.d", "conf.d/link", "app.conf"):
        original, copied = ((place / node / name).lstat() for node in ("n1", "n2"))
        assert (copied.st_uid, copied.st_mode) == (original.st_uid, original.st_mode)


def test_missing_owner_is_refused_in_the_preview(place):
    version = replace(version_for(place, "app.conf"), ownership=Ownership("no-such-user"))
    with pytest.raises(Failed, match="needs the owner no-such-user"):
        preview_file(version)


def test_large_file_and_special_file_are_refused(place):
    assert FILE_BYTES_MAX == SMALL_BYTES_MAX
    (place / "n1/large").write_bytes(bytes(FILE_BYTES_MAX + 1))
    os.mkfifo(place / "n1/pipe")

    for name, reason in (("large", "larger"), ("pipe", "neither")):
        with pytest.raises(Failed, match=reason):
            version_for(place, name)


def build_acl(user: str) -> tuple[AclEntry, ...]:
    rows = ((1, "", 7), (2, user, 5), (4, "", 0), (16, "", 5), (32, "", 0))
    return tuple(AclEntry(*row) for row in rows)


def test_acls_follow_for_a_file_and_for_new_and_existing_directories(place):
    for name in ("n1/archive", "n1/archive/shop", "n2/archive"):
        (place / name).mkdir(mode=0o700)
    (place / "n1/archive/shop/key").write_text("key")

    acl = build_acl(pwd.getpwuid(os.getuid()).pw_name)
    for name in ("archive", "archive/shop", "archive/shop/key"):
        descriptor = os.open(place / "n1" / name, os.O_RDONLY)
        write_acl(descriptor, acl)
        os.close(descriptor)

    copy(place, "archive/shop/key")
    copied = read_file(f"{place}/n2/archive/shop/key")
    assert [owner.acl for owner in (*copied.parents[-2:], copied.ownership)] == [acl] * 3
    assert preview_file(version_for(place, "archive/shop/key")) == "none"


def test_acl_for_a_missing_user_is_refused_in_the_preview(place):
    version = replace(version_for(place, "app.conf"), ownership=Ownership(acl=build_acl("no-one")))
    with pytest.raises(Failed, match="needs an ACL for no-one"):
        preview_file(version)
