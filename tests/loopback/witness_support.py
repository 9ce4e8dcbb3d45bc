"""Helpers that `test_witness.py` shares with other tests."""

import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.loopback.conftest import Daemons


class Stand:
    """A witness's daemon at an address in the nodes' network."""

    def __init__(self, place: Path, address: str) -> None:
        self.place = place
        self.address = address
        self.process: subprocess.Popen[bytes] | None = None

    def words(self, *words: str) -> list[str]:
        where = ["--state-dir", str(self.place), "--address", self.address, "--port", "5451"]
        return [sys.executable, "-m", "pcsx", "witness", *words, *where]

    def start(self) -> None:
        log = (self.place.parent / "witness.log").open("ab")
        self.process = subprocess.Popen(self.words(), stderr=log, stdin=subprocess.DEVNULL)
        log.close()

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            self.words(*words), capture_output=True, text=True, timeout=60, check=False
        )

    def end(self) -> None:
        if self.process is not None:
            self.process.terminate()
            assert self.process.wait(30) == 0
            self.process = None


@pytest.fixture
def stand(tmp_path: Path, daemons: Daemons) -> Iterator[Stand]:
    address = daemons["n1"].address.rpartition(".")[0] + ".77"
    witness = Stand(tmp_path / "witness", address)
    witness.start()
    try:
        yield witness
    finally:
        witness.end()


def until_answers(daemons: Daemons, at: str) -> None:
    for _ in range(200):
        witness = daemons.json(at, "quorum", "witness", "status")["witness"]
        if witness is not None and witness["here"]:
            return
        time.sleep(0.1)
    raise AssertionError(f"the witness does not answer {at}: {witness}\n{daemons.logs()}")
