"""The watchdog's device: a pipe stands for it; what is no watchdog is refused with its reason."""

from __future__ import annotations

import contextlib
import errno
import os
import struct
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from pcsx.system import watchdog
from pcsx.system.watchdog import Watchdog


def test_it_is_petted_by_bytes_and_disarmed_by_the_magic_letter(tmp_path: Path):
    pipe = tmp_path / "watchdog"
    os.mkfifo(pipe)
    reader = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)
    dog = Watchdog(str(pipe), 7, untimed=True)
    assert (dog.arm(), dog.refused) == (7000, "")
    dog.pet()
    assert os.read(reader, 10) == b"\0\0"
    dog.disarm()
    assert os.read(reader, 10) == b"V"
    assert os.read(reader, 10) == b"", "it is closed"
    dog.pet()
    os.close(reader)


def test_what_is_no_watchdog_is_not_armed(tmp_path: Path):
    (tmp_path / "plain").touch()
    for path, why in (("plain", "Inappropriate ioctl"), ("none", "No such file")):
        dog = Watchdog(str(tmp_path / path), 7)
        assert dog.arm() == 0
        assert why in dog.refused
    assert (Watchdog("", 7).arm(), Watchdog("", 7).refused) == (0, "")


def test_a_device_that_cannot_be_disarmed_is_petted_until_the_next_daemon_has_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    """The driver was loaded with nowayout: an orderly leave must not end in a reset."""
    monkeypatch.setattr(watchdog, "is_nowayout", lambda fd: True)
    pipe = tmp_path / "watchdog"
    os.mkfifo(pipe)
    reader = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)
    dog = Watchdog(str(pipe), 7, untimed=True)
    dog.arm()
    assert os.read(reader, 10) == b"\0"
    dog.disarm()
    petted = b""
    limit = time.monotonic() + 20
    while len(petted) < 2 and time.monotonic() < limit:
        with contextlib.suppress(BlockingIOError):
            petted += os.read(reader, 10)
        time.sleep(0.05)
    assert petted == b".."
    following = Watchdog(str(pipe), 7, untimed=True)
    assert following.arm() == 7000
    monkeypatch.undo()
    following.disarm()
    time.sleep(1)
    assert os.read(reader, 10).strip(b".") == b"\0V"
    assert os.read(reader, 10) == b"", "nobody holds it any more"
    os.close(reader)


def test_the_reset_is_the_kernels_shortest_way(tmp_path: Path):
    trigger = tmp_path / "sysrq-trigger"
    trigger.touch()
    watchdog.press_reset(str(trigger))
    assert trigger.read_text() == "b"


@pytest.mark.parametrize(("machine", "number"), [("x86_64", 0x80045707), ("ppc64le", 0x40045707)])
def test_the_numbers_are_those_of_the_machine(machine: str, number: int):
    assert watchdog.ioctl_read_bit(machine) | 0x045707 == number


def test_only_the_machines_own_daemon_may_reset_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """A demonstration that root runs must not take the workstation down."""
    done: list[str] = []
    # Nothing here reaches the kernel, whatever is decided.
    kernel = SimpleNamespace(reboot=lambda word: done.append("reboot"))
    monkeypatch.setattr(
        watchdog, "ctypes", SimpleNamespace(CDLL=lambda *_, **__: kernel, get_errno=int)
    )
    monkeypatch.setattr(watchdog, "press_reset", lambda trigger: done.append("sysrq"))
    monkeypatch.setattr(watchdog, "_may_reset", False)
    watchdog.allow_reset(str(tmp_path))
    assert "not the system daemon" in watchdog.reset_machine()
    assert done == []
    watchdog.allow_reset("/run/pcsx")
    watchdog.reset_machine()
    assert done[-1] == "reboot"


def test_a_device_that_its_last_holder_has_not_released_yet_is_tried_again(tmp_path, monkeypatch):
    device = tmp_path / "device"
    real_open = os.open
    device.touch()
    refusals = [OSError(errno.EBUSY, "busy")] * 3

    def busy_open(path, *rest):
        if path == str(device) and refusals:
            raise refusals.pop()
        return real_open(path, *rest)

    monkeypatch.setattr(os, "open", busy_open)
    dog = Watchdog(str(device), 5, untimed=True)
    assert dog.arm() == 0 and "another program" in dog.refused
    assert dog.arm(600) == 5000
    dog.disarm()


@pytest.mark.parametrize(
    ("identity", "action", "refusal"),
    [
        (b"IPMI", "reset", ""),
        (b"IPMI", "none", "does not reset the machine"),
        (b"other", "reset", "stops its timer"),
    ],
)
def test_of_drivers_without_options_only_ipmi_with_an_action_is_armed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, identity: bytes, action: str, refusal: str
):
    def ioctl(_fd, _request, argument):
        return struct.pack("II32s", 0, 1, identity) if len(argument) > 4 else struct.pack("i", 7)

    (tmp_path / "watchdog").touch()
    (tmp_path / "action").write_text(f"{action}\n")
    monkeypatch.setattr(watchdog.fcntl, "ioctl", ioctl)
    monkeypatch.setattr(watchdog, "IPMI_ACTION", str(tmp_path / "action"))
    device = Watchdog(str(tmp_path / "watchdog"), 7)
    assert device.arm() == (0 if refusal else 7000)
    assert refusal in device.refused
    device.disarm()
