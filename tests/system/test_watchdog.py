"""The watchdog device, with a pipe in its place. Anything else is refused with a reason."""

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
    watchdog = Watchdog(str(pipe), 7, untimed=True)
    assert (watchdog.arm(), watchdog.refused) == (7000, "")
    watchdog.pet()
    assert os.read(reader, 10) == b"\0\0"
    watchdog.disarm()
    assert os.read(reader, 10) == b"V"
    assert os.read(reader, 10) == b"", "it is closed"
    watchdog.pet()
    os.close(reader)


def test_file_that_is_not_a_watchdog_is_not_armed(tmp_path: Path):
    (tmp_path / "plain").touch()
    for path, why in (("plain", "Inappropriate ioctl"), ("none", "No such file")):
        watchdog = Watchdog(str(tmp_path / path), 7)
        assert watchdog.arm() == 0
        assert why in watchdog.refused
    assert (Watchdog("", 7).arm(), Watchdog("", 7).refused) == (0, "")


def test_a_device_that_cannot_be_disarmed_is_petted_until_the_next_daemon_has_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    """The driver was loaded with nowayout: an orderly leave must not end in a reset."""
    monkeypatch.setattr(watchdog, "is_nowayout", lambda fd: True)
    pipe = tmp_path / "watchdog"
    os.mkfifo(pipe)
    reader = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)
    opened = Watchdog(str(pipe), 7, untimed=True)
    opened.arm()
    assert os.read(reader, 10) == b"\0"
    opened.disarm()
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
    monkeypatch.setattr(watchdog, "press_reset", lambda *_: done.append("sysrq"))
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
    watchdog = Watchdog(str(device), 5, untimed=True)
    assert watchdog.arm() == 0 and "another program" in watchdog.refused
    assert watchdog.arm(600) == 5000
    watchdog.disarm()


class Driver:
    """Answers the requests of linux/watchdog.h for a regular file. *errors* are by request."""

    def __init__(self, identity=b"board", options=0x8180, pretimeout=0, errors=None):
        self.info = struct.pack("II32s", options, 1, identity)
        self.values = {"timeout": 30, "pretimeout": pretimeout}
        self.errors = errors or {}

    def ioctl(self, _fd, request, argument):
        names = {0: "support", 4: "set options", 6: "set timeout", 7: "get timeout"}
        name = (names | {8: "set pretimeout", 9: "get pretimeout"})[request & 0xFF]
        if name in self.errors:
            raise OSError(self.errors[name], os.strerror(self.errors[name]))
        if name == "support":
            return self.info

        verb, key = name.split()
        if verb == "set":
            (self.values[key],) = struct.unpack("i", argument)
        return struct.pack("i", self.values[key])


@pytest.fixture
def device_with(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """Return a function that creates a watchdog with a timeout of 7 s for a driver."""
    (tmp_path / "watchdog").touch()
    monkeypatch.setattr(watchdog, "IPMI_ACTION", str(tmp_path / "action"))
    device = Watchdog(str(tmp_path / "watchdog"), 7)

    def create(driver: Driver) -> Watchdog:
        monkeypatch.setattr(watchdog.fcntl, "ioctl", driver.ioctl)
        return device

    yield create
    device.disarm()


@pytest.mark.parametrize(
    ("driver", "refusal"),
    [
        (Driver(options=0), "stops its timer"),
        (Driver(options=0x8580), "only raises an alarm"),
        (Driver(pretimeout=3, errors={"set pretimeout": errno.EOPNOTSUPP}), "pretimeout of 3 s"),
        (Driver(errors={"set timeout": errno.EIO}), "Input/output error"),
        (Driver(b"IPMI", 0, errors={"set timeout": errno.EINVAL}), "Invalid argument"),
    ],
)
def test_unreliable_driver_is_refused(device_with, driver, refusal):
    device = device_with(driver)
    assert device.arm() == 0 and refusal in device.refused
    assert device._fd < 0


@pytest.mark.parametrize(("action", "timeout_ms"), [("reset", 7000), ("none", 0)])
def test_ipmi_is_armed_only_if_it_has_an_action(device_with, tmp_path, action, timeout_ms):
    (tmp_path / "action").write_text(f"{action}\n")
    assert device_with(Driver(b"IPMI", 0)).arm() == timeout_ms


def test_pretimeout_is_cleared(device_with):
    driver = Driver(pretimeout=3)
    assert device_with(driver).arm() == 7000
    assert driver.values["pretimeout"] == 0


def test_driver_with_a_fixed_timeout_reports_that_one(device_with):
    driver = Driver(errors={"set timeout": errno.EOPNOTSUPP, "get pretimeout": errno.ENOTTY})
    assert device_with(driver).arm() == 30_000


def test_every_rejected_write_is_reported(device_with, monkeypatch):
    def reject(_fd, _data):
        raise OSError(errno.EINVAL, "Invalid argument")

    driver = Driver(b"IPMI", 0)
    device = device_with(driver)
    device.arm()
    with monkeypatch.context() as patch:
        patch.setattr(os, "write", reject)
        assert device.pet() == "Invalid argument"

    driver.values["timeout"] = 600  # the BMC has restarted
    assert device.pet() == "" and driver.values["timeout"] == 7

    with monkeypatch.context() as patch:
        patch.setattr(os, "write", reject)
        assert device.disarm() == "Invalid argument"
        assert device.arm() == 0 and "Invalid argument" in device.refused
