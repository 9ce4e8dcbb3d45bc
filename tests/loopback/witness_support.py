"""Helpers that `test_witness.py` shares with other tests."""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.loopback.conftest import Town


class Stand:
    """A witness's daemon at an address of the town's net."""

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
def stand(tmp_path: Path, town: Town) -> Iterator[Stand]:
    address = town["n1"].address.rpartition(".")[0] + ".77"
    made = Stand(tmp_path / "witness", address)
    made.start()
    try:
        yield made
    finally:
        made.end()


def until_answers(town: Town, at: str) -> None:
    for _ in range(200):
        witness = town.json(at, "quorum", "witness", "status")["witness"]
        if witness is not None and witness["here"]:
            return
        time.sleep(0.1)
    raise AssertionError(f"the witness does not answer {at}: {witness}\n{town.logs()}")
