"""The death of a watchdog's owner does not close the device, which Linux would take for a feed."""

import os
import select
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from pcsx.system.watchdog import Watchdog
from pcsx.system.watchdog_holder import kill_orphaned_holders
from tests.waiting import until

OWNER = """
import sys
from pcsx.system.watchdog import Watchdog
watchdog = Watchdog(sys.argv[1], int(sys.argv[2]), untimed=True)
print(watchdog.arm(), flush=True)
for _ in sys.stdin:
    print(watchdog.pet(), flush=True)
"""


class Device:
    """A pipe in place of a watchdog, and a process that arms it."""

    def __init__(self, path: Path) -> None:
        self.path = str(path)
        os.mkfifo(path)
        self.reader = os.open(path, os.O_RDONLY | os.O_NONBLOCK)

    def start_owner(self, timeout_s: int = 60) -> None:
        self.owner = subprocess.Popen(
            [sys.executable, "-c", OWNER, self.path, str(timeout_s)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env={name: value for name, value in os.environ.items() if name != "INVOCATION_ID"},
            process_group=0,
        )
        assert int(self.owner.stdout.readline()) == timeout_s * 1000

    def kill_owner(self) -> None:
        os.killpg(self.owner.pid, signal.SIGKILL)
        self.owner.communicate()

    def find_holder(self) -> int:
        pid = self.owner.pid
        return int(Path(f"/proc/{pid}/task/{pid}/children").read_text())

    @property
    def is_closed(self) -> bool:
        poll = select.poll()
        poll.register(self.reader, select.POLLHUP)
        return bool(poll.poll(0))


@pytest.fixture
def device(tmp_path: Path) -> Iterator[Device]:
    device = Device(tmp_path / "watchdog")
    yield device
    if device.owner.poll() is None:
        device.kill_owner()
    kill_orphaned_holders(device.path)
    os.close(device.reader)


def test_device_stays_open_and_unfed_until_the_next_owner_has_it(device: Device):
    device.start_owner()
    device.kill_owner()
    assert not device.is_closed
    assert os.read(device.reader, 10) == b"\0"

    following = Watchdog(device.path, 60, untimed=True)
    following.arm()
    following.disarm()
    until(lambda: device.is_closed, 20, "the former holder has exited")


def test_holder_exits_if_no_reset_comes(device: Device):
    device.start_owner(timeout_s=1)
    device.kill_owner()
    until(lambda: device.is_closed, 20, "the holder has exited")


def test_holder_of_a_living_owner_is_spared(device: Device):
    device.start_owner()
    assert not kill_orphaned_holders(device.path)

    device.kill_owner()
    assert kill_orphaned_holders(device.path)


def test_killed_holder_is_replaced_at_the_next_feed(device: Device):
    device.start_owner()
    holder = device.find_holder()
    os.kill(holder, signal.SIGKILL)

    def feed_until_replaced() -> bool:
        device.owner.stdin.write(b"\n")
        device.owner.stdin.flush()
        assert device.owner.stdout.readline() == b"\n"
        return device.find_holder() != holder

    until(feed_until_replaced, 20, "another holder is running")
    device.kill_owner()
    assert not device.is_closed
