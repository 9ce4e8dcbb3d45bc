"""One process flushes a volume and counts in it, until it is unmounted."""

import fcntl
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from pcsx.services.volume.agent import flushing
from tests.waiting import until

# The real program would flush the whole disk of the machine that runs the tests.
SYNC = """#!/bin/sh
echo "$PPID $*" >>"${0%/*}/calls"
[ ! -e "${0%/*}/broken" ] || { echo "sync: Input/output error" >&2; exit 1; }
"""
SLEEP = "#!/bin/sh\nexec /bin/sleep 0.02\n"


class Volume:
    """A directory that stands for a mounted volume."""

    def __init__(self, place: Path) -> None:
        self.place = place
        self.root = place / "root"
        self.counter = self.root / ".pcsx/counter"
        (self.root / "the data").mkdir(parents=True)
        (place / "calls").touch()

    def keep_flushing(self, first_count: int = 0) -> None:
        flushing.keep_flushing(str(self.root), "/the data", str(self.place), first_count)

    def await_flushes(self) -> None:
        count = len(self.calls()) + 3
        until(lambda: len(self.calls()) >= count, 60, "it flushes again", 0.02)

    def calls(self) -> list[str]:
        return (self.place / "calls").read_text().splitlines()

    def confirmed_count(self) -> int:
        return int((self.place / flushing.COUNTER).read_text())

    def is_flushing(self) -> bool:
        with (self.place / "flushing").open() as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                return True
        return False


@pytest.fixture
def volume(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Volume]:
    for name, text in (("sync", SYNC), ("sleep", SLEEP)):
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.defpath}")

    volume = Volume(tmp_path)
    yield volume

    (volume.root / "the data").rmdir()
    until(lambda: not volume.is_flushing(), 60, "it exits", 0.02)


def test_one_process_flushes_and_counts(volume: Volume):
    for _ in range(2):
        volume.keep_flushing()
    volume.await_flushes()

    (call,) = set(volume.calls())
    assert call.endswith(f" -f {volume.root}/the data")
    assert 2 <= volume.confirmed_count() <= int(volume.counter.read_text())


def test_failed_flush_is_reported_and_not_counted_and_flushing_goes_on(volume: Volume):
    volume.keep_flushing()
    volume.await_flushes()
    assert flushing.read_flush_error(str(volume.place)) == ""

    (volume.place / "broken").touch()
    volume.await_flushes()
    count = volume.confirmed_count()
    volume.await_flushes()
    assert volume.confirmed_count() == count

    (volume.place / "broken").unlink()
    volume.await_flushes()
    assert volume.confirmed_count() > count
    assert flushing.read_flush_error(str(volume.place)) == "sync: Input/output error"

    os.utime(volume.place / flushing.FLUSH_ERROR, (0, 0))
    assert flushing.read_flush_error(str(volume.place)) == ""


@pytest.mark.parametrize("content", ["", "\0\0\0", "089\n"])
def test_damaged_counter_begins_at_the_count_in_the_record(volume: Volume, content: str):
    volume.counter.parent.mkdir()
    volume.counter.write_text(content)

    volume.keep_flushing(first_count=5000)
    volume.await_flushes()

    assert volume.confirmed_count() > 5000


def test_volume_without_room_for_the_counter_is_flushed(volume: Volume):
    volume.counter.parent.touch()

    with pytest.raises(OSError, match=r"\.pcsx"):
        volume.keep_flushing()
    volume.await_flushes()

    assert not (volume.place / flushing.COUNTER).exists()


@pytest.mark.skipif(not shutil.which("debugfs"), reason="e2fsprogs is not installed")
def test_counter_is_read_from_an_image_and_is_zero_without_one(tmp_path: Path):
    image = tmp_path / "data.img"
    (tmp_path / "root/.pcsx").mkdir(parents=True)

    def read_counter() -> int:
        subprocess.run(["mkfs.ext4", "-qF", "-d", tmp_path / "root", image, "4M"], check=True)
        return flushing.read_counter(str(image))

    assert read_counter() == 0
    (tmp_path / "root/.pcsx/counter").write_text("1234\n")
    assert read_counter() == 1234

    image.write_bytes(bytes(1 << 20))
    assert flushing.read_counter(str(image)) == 0
