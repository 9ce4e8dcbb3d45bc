"""Data is moved onto a volume without loss, and what stays behind cannot be written to."""

import os
import pwd
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.volume.agent import directories
from pcsx.services.volume.agent.directories import bind, move_in, seal
from pcsx.services.volume.agent.founding import has_files
from pcsx.services.volume.agent.seals import (
    MARKER,
    find_copy,
    list_originals,
    read_seal,
    set_immutable,
)
from tests.services.volume.agent.directories_support import directory, needs_root, root

__all__ = ["directory", "root"]
pytestmark = needs_root


def test_copy_keeps_owners_modes_attributes_links_and_holes(directory, root):
    os.chown(directory, 1234, 4321)
    directory.chmod(0o2710)
    os.setxattr(directory / "db", "user.kind", b"sqlite")
    os.link(directory / "db", directory / "same")
    (directory / "link").symlink_to("/nowhere")
    with (directory / "sparse").open("w") as sparse:
        sparse.truncate(1 << 30)

    move_in(root, str(directory), "v")

    copy = Path(f"{root}{directory}")
    status = copy.stat()
    assert (status.st_uid, status.st_gid, status.st_mode & 0o7777) == (1234, 4321, 0o2710)
    assert os.getxattr(copy / "db", "user.kind") == b"sqlite"
    assert (copy / "db").samefile(copy / "same")
    assert os.readlink(copy / "link") == "/nowhere"
    assert (copy / "sparse").stat().st_blocks == 0
    assert (directory / "db").read_text() == "three orders"
    assert Path(root).stat().st_mode & 0o77 == 0


def test_older_copy_on_the_volume_is_set_aside(directory, root):
    move_in(root, str(directory), "v")
    (directory / "db").write_text("four orders")
    move_in(root, str(directory), "v")

    assert Path(f"{root}{directory}/db").read_text() == "four orders"
    assert Path(f"{root}{directory}.before-pcsx/db").read_text() == "three orders"


def test_missing_directory_is_created_for_its_owner(directory, root):
    move_in(root, f"{directory}-new", "v", "nobody")
    assert os.stat(f"{root}{directory}-new").st_uid == pwd.getpwnam("nobody").pw_uid

    with pytest.raises(ActionFailed, match="does not exist"):
        move_in(root, f"{directory}-other", "v", "no-such-user")


def test_open_database_is_not_copied(directory, root, monkeypatch):
    monkeypatch.setattr(directories, "WRITERS_WAIT_S", 0)
    with (directory / "db").open("a"), pytest.raises(ActionFailed, match=f"PID {os.getpid()}"):
        move_in(root, str(directory), "v")

    with (directory / "db").open():
        move_in(root, str(directory), "v")


def test_write_during_the_copy_fails_it(directory, root, monkeypatch):
    run = directories._run

    def run_and_write(*argv):
        run(*argv)
        copied_ns = (directory / "db").stat().st_ctime_ns
        while (directory / "db").stat().st_ctime_ns == copied_ns:
            (directory / "db").write_text("a late order")

    monkeypatch.setattr(directories, "_run", run_and_write)
    with pytest.raises(ActionFailed, match="changed while"):
        move_in(root, str(directory), "v")
    assert os.listdir(f"{root}{directory.parent}") == []


def test_sealed_directory_never_replaces_the_data(directory, root):
    move_in(root, str(directory), "v")
    seal(str(directory), "v")

    move_in(root, str(directory), "v")
    assert os.listdir(f"{root}{directory}") == ["db"]

    with pytest.raises(ActionFailed, match="on the volume v"):
        move_in(root, str(directory), "another")

    shutil.rmtree(root + str(directory))
    with pytest.raises(ActionFailed, match="on the volume v"):
        move_in(root, str(directory), "v")


def test_only_the_directory_that_was_copied_counts_as_being_on_the_volume(directory, root):
    move_in(root, str(directory), "v")
    seal(str(directory), "v")
    assert find_copy(f"{directory}.before-pcsx") == "v"

    shutil.copytree(f"{directory}.before-pcsx", restored := f"{directory}.restored")
    assert find_copy(restored) == ""


def test_directory_has_files_unless_they_are_all_empty(directory):
    assert has_files(str(directory.parent))
    (directory / "db").write_text("")
    assert not has_files(str(directory)) and not has_files(f"{directory}/absent")


def test_seal_keeps_the_original_and_stops_even_root(directory):
    os.chown(directory, 1234, 4321)
    for _ in range(2):
        seal(str(directory), "v")
        with pytest.raises(PermissionError):
            (directory / "db").write_text("a second set")

    assert list_originals(str(directory)) == [f"{directory}.before-pcsx"]
    assert Path(f"{directory}.before-pcsx/db").read_text() == "three orders"
    assert (read_seal(str(directory)), directory.stat().st_uid) == ("v", 1234)


def test_files_written_into_an_opened_seal_are_set_aside(directory):
    seal(str(directory), "v")
    set_immutable(str(directory), False)
    (directory / "flag").write_text("from a package's script")

    seal(str(directory), "v")

    assert os.listdir(directory) == [MARKER]
    assert [*map(os.listdir, list_originals(str(directory)))] == [["db"], ["flag"]]


def test_empty_or_missing_directory_leaves_no_original(directory):
    (directory / "db").unlink()
    for path in (str(directory), f"{directory}/../deep/er"):
        seal(path, "v")
        assert (read_seal(path), list_originals(path)) == ("v", [])


def test_bind_hides_nothing(directory, root):
    with pytest.raises(ActionFailed, match="does not have"):
        bind(root, str(directory))

    move_in(root, str(directory), "v")
    code = f"""
import pytest, subprocess
from pcsx.services.volume.agent.directories import ActionFailed, bind, move_in, seal
root, directory = {root!r}, {str(directory)!r}
with pytest.raises(ActionFailed, match="not been sealed"):
    bind(root, directory)
for _ in range(2):
    seal(directory, "v")
    bind(root, directory)
print(open(directory + "/db").read())
subprocess.check_call(["umount", directory])
subprocess.check_call(["mount", "-t", "tmpfs", "none", directory])
with pytest.raises(ActionFailed, match="another file system"):
    bind(root, directory)
with pytest.raises(ActionFailed, match="is mounted at"):
    move_in(root, directory, "v")
"""
    output = subprocess.check_output(["unshare", "--mount", sys.executable, "-c", code], text=True)
    assert output == "three orders\n"
