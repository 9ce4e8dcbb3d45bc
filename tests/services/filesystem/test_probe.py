"""The write probe, on a temporary directory and on real file systems."""

import errno
import fcntl
import os
import subprocess

import pytest

from pcsx.services.filesystem import probe
from pcsx.services.filesystem.probe import WriteState, probe_writes

EXT4_IOC_SHUTDOWN = 0x8004587D


@pytest.fixture
def ask(tmp_path):
    def ask(directory, timeout_s=30):
        return probe_writes(str(directory), lock_file=str(tmp_path / "lock"), timeout_s=timeout_s)

    return ask


def test_writable_directory_is_left_empty(ask, tmp_path):
    (tmp_path / "data").mkdir()
    assert ask(tmp_path / "data").state is WriteState.WRITABLE
    assert os.listdir(tmp_path / "data") == []


@pytest.mark.parametrize(
    ("error", "state", "needs_recovery"),
    [
        (errno.EIO, WriteState.DEAD, True),
        (errno.EROFS, WriteState.READ_ONLY, True),
        (errno.ENOSPC, WriteState.FULL, False),
        (errno.EMFILE, WriteState.UNKNOWN, False),
    ],
)
def test_only_storage_errors_need_recovery(
    ask, tmp_path, monkeypatch, error, state, needs_recovery
):
    monkeypatch.setattr(probe, "_write_block", lambda directory: error)
    result = ask(tmp_path)
    assert (result.state, result.needs_recovery) == (state, needs_recovery)


def test_unusable_lock_says_nothing_about_the_storage(tmp_path):
    result = probe_writes(str(tmp_path), lock_file=str(tmp_path / "no/lock"), timeout_s=30)
    assert result.state is WriteState.UNKNOWN


def test_waiting_write_is_abandoned_and_not_repeated(ask, tmp_path, monkeypatch):
    gate = tmp_path / "gate"
    os.mkfifo(gate)

    def wait_for_gate(directory):
        with open(tmp_path / "writers", "a") as writers:
            writers.write("x")
        gate.read_text()
        return 0

    monkeypatch.setattr(probe, "_write_block", wait_for_gate)
    assert ask(tmp_path, 0.1).state is WriteState.NO_ANSWER
    assert ask(tmp_path, 0.1).state is WriteState.NO_ANSWER

    gate.write_text("")
    monkeypatch.undo()
    assert ask(tmp_path).state is WriteState.WRITABLE
    assert (tmp_path / "writers").read_text() == "x"


@pytest.fixture
def ext4(tmp_path):
    image = tmp_path / "image"
    mount = tmp_path / "mount"
    mount.mkdir()
    subprocess.run(["mkfs.ext4", "-q", image, "32M"], check=True)
    subprocess.run(["mount", "-o", "loop", image, mount], check=True)
    yield mount
    subprocess.run(["umount", "--lazy", mount], check=True)


@pytest.mark.live
def test_states_of_a_real_file_system(ask, ext4):
    assert ask(ext4).state is WriteState.WRITABLE

    subprocess.run(["fsfreeze", "--freeze", ext4], check=True)
    try:
        assert ask(ext4, 0.5).state is WriteState.NO_ANSWER
    finally:
        subprocess.run(["fsfreeze", "--unfreeze", ext4], check=True)
    assert ask(ext4).state is WriteState.WRITABLE

    space = os.statvfs(ext4)
    size = str(space.f_bavail * space.f_frsize)
    subprocess.run(["fallocate", "--length", size, ext4 / "filler"], check=True)
    assert ask(ext4).state is WriteState.FULL
    (ext4 / "filler").unlink()

    subprocess.run(["mount", "-o", "remount,ro", ext4], check=True)
    assert ask(ext4).state is WriteState.READ_ONLY
    subprocess.run(["mount", "-o", "remount,rw", ext4], check=True)

    descriptor = os.open(ext4, os.O_RDONLY)
    fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, b"\1\0\0\0")
    os.close(descriptor)
    assert ask(ext4).needs_recovery
