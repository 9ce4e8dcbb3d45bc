"""Two passes give an exact copy, whatever the program does between them."""

import os
import random
import shutil
import stat
from contextlib import suppress
from pathlib import Path

import pytest

from pcsx.services.volume.agent import tree_copy
from pcsx.services.volume.agent.tree_copy import TreeCopy


@pytest.fixture(autouse=True)
def without_flushes(monkeypatch):
    monkeypatch.setattr(tree_copy, "sync_file_system", lambda _: None)


@pytest.fixture
def live(tmp_path):
    (tmp_path / "live").mkdir()
    return tmp_path / "live"


def copy(live, known, *, is_running=False):
    tree = TreeCopy(str(live), known, is_running=is_running)
    tree.update(str(live), str(live.with_name("copy")))
    return tree.stamps


def describe(top):
    first_names = {}
    entries = {}
    for path in sorted([top, *top.rglob("*")]):
        status = path.lstat()
        name = path.relative_to(top)
        names = os.listxattr(path, follow_symlinks=False)
        entries[name] = (
            status.st_mode,
            status.st_mtime_ns,
            first_names.setdefault(status.st_ino, name),
            stat.S_ISREG(status.st_mode) and path.read_bytes(),
            path.is_symlink() and path.readlink(),
            {key: os.getxattr(path, key, follow_symlinks=False) for key in names},
        )
    return entries


def change(live, draw):
    def choose():
        return Path(live, *draw.choices("abc", k=draw.randint(1, 2)))

    def overwrite():
        with open(os.open(path, os.O_RDWR | os.O_NOFOLLOW), "r+b") as file:
            file.seek(draw.randrange(60_000))
            file.write(draw.choice([bytes(20_000), draw.randbytes(9)]))

    path = choose()
    steps = [
        path.mkdir,
        path.unlink,
        overwrite,
        lambda: path.exists() or path.write_bytes(draw.randbytes(draw.randrange(50_000))),
        lambda: os.truncate(path, draw.randrange(50_000)),
        lambda: path.rename(choose()),
        lambda: path.symlink_to("/nowhere/at/all"),
        lambda: path.hardlink_to(choose()),
        lambda: path.chmod(draw.choice([0o700, 0o4755])),
        lambda: os.setxattr(path, "user.a", draw.randbytes(3)),
        lambda: os.removexattr(path, "user.a"),
        lambda: os.mkfifo(path),
        lambda: path.is_dir() and shutil.rmtree(path),
    ]
    with suppress(OSError):
        draw.choice(steps)()


@pytest.mark.parametrize("seed", range(40))
def test_second_pass_gives_an_exact_copy(live, seed):
    draw = random.Random(seed)
    stamps = {}
    for is_running in (True, True, False):
        for _ in range(60):
            change(live, draw)
        stamps = copy(live, stamps, is_running=is_running)

    assert describe(live.with_name("copy")) == describe(live)


def test_second_pass_reads_only_what_has_changed(live, monkeypatch):
    monkeypatch.setattr(tree_copy, "_SETTLED_NS", -(10**9))
    for name in "ab":
        (live / name).write_text("old")
    stamps = copy(live, {}, is_running=True)

    # Its size and its time of modification stay.
    before = (live / "b").stat()
    while (live / "b").stat().st_ctime_ns == before.st_ctime_ns:
        (live / "b").write_text("new")
    os.utime(live / "b", ns=(before.st_atime_ns, before.st_mtime_ns))

    (live.parent / "copy/a").write_text("not read")
    copy(live, stamps)
    assert [(live.parent / "copy" / name).read_text() for name in "ab"] == ["not read", "new"]


def test_file_that_has_just_been_written_is_read_again(live):
    (live / "a").write_text("order")
    assert copy(live, {}, is_running=True) == {}


def test_only_the_last_pass_fails_if_a_file_vanishes(live, monkeypatch):
    monkeypatch.setattr(os, "listdir", lambda path: ["gone"] if path == str(live) else [])
    copy(live, {}, is_running=True)
    with pytest.raises(FileNotFoundError):
        copy(live, {})
