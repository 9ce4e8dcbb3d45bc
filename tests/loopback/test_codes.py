"""`cluster setup` without a key: people at three terminals compare codes."""

import os
import pty
import select
import signal
import subprocess
import sys
import time
from collections.abc import Iterator

import pytest

from tests.loopback.conftest import Daemons

pytestmark = pytest.mark.gate


class Terminal:
    """A terminal in which a person runs one pcsx command."""

    def __init__(self, daemons: Daemons, at: str, *words: str) -> None:
        self.screen = ""
        self._fd, theirs = pty.openpty()
        self.process = subprocess.Popen(
            [sys.executable, "-m", "pcsx", *words],
            env={**os.environ, "PCSX_SOCKET": daemons[at].socket},
            stdin=theirs,
            stdout=theirs,
            stderr=theirs,
            start_new_session=True,
        )
        os.close(theirs)

    def until(self, text: str) -> str:
        """Read the screen until *text* is there, or the command has ended."""
        while text not in self.screen:
            assert select.select([self._fd], [], [], 60)[0], self.screen
            try:
                self.screen += os.read(self._fd, 4096).decode()
            except OSError:
                break
        assert text in self.screen, self.screen
        return self.screen

    def type(self, text: str) -> None:
        os.write(self._fd, text.encode())

    def interrupt(self) -> None:
        time.sleep(0.3)  # Python misses a signal that comes just as it begins to wait
        self.process.send_signal(signal.SIGINT)
        self.until("Interrupted.")
        self.end()

    def end(self) -> int:
        """Return the exit status."""
        return self.process.wait(60)


@pytest.fixture
def keyless(daemons: Daemons) -> Iterator[Daemons]:
    """Return three daemons without a bootstrap key."""
    daemons.nodes._key = daemons.nodes._key.with_name("missing.key")
    daemons.start()
    yield daemons


def test_setup_waits_for_the_people_and_asks_one_question_after_the_other(keyless: Daemons):
    setup = Terminal(keyless, "n1", "cluster", "setup", "web", *keyless.words())
    setup.until("waiting for someone to run pcsx cluster accept on n2")
    setup.until("waiting for someone to run pcsx cluster accept on n3")
    setup.interrupt()

    setup = Terminal(keyless, "n1", "cluster", "setup", "web", *keyless.words())
    others = [Terminal(keyless, name, "cluster", "accept") for name in ("n2", "n3")]
    for other in others:
        other.until("[y/N]")
    others[0].interrupt()
    others[0] = Terminal(keyless, "n2", "cluster", "accept")
    for other in others:
        other.until("[y/N]")
        other.type("y\n")
        other.until("The code is confirmed")
    setup.until("[y/N]")
    assert setup.screen.count("[y/N]") == 1
    setup.type("y\n")
    setup.until("y\r\nDoes n")
    setup.type("y\n")
    setup.until("The cluster web is ready: n1 n2 n3")
    assert [each.end() for each in (setup, *others)] == [0, 0, 0]


def test_person_who_says_no_ends_the_setup(keyless: Daemons):
    setup = Terminal(keyless, "n1", "cluster", "setup", "web", *keyless.words("n1", "n2"))
    other = Terminal(keyless, "n2", "cluster", "accept")
    other.until("[y/N]")
    setup.until("[y/N]")
    other.type("n\n")
    setup.until("[y/N] \r\nError: n2: the confirmation codes do not match")
    assert (setup.end(), other.end()) == (1, 1)
    assert keyless.json("n2", "cluster", "info")["cluster"] == ""
