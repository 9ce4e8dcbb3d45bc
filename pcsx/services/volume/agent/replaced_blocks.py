"""The blocks that repairs have replaced in this node's copy, in the directory `replaced` beside it.

`DATE.img` is a sparse file that has each block at its place in the volume, and `DATE.txt` lists the
numbers of those that differed. Until that is known, the list is `DATE.pending`, and has them all.
"""

import glob
import os
import time
from collections.abc import Iterable, Mapping, Sequence

from pcsx.services.ocf.files import read, remove
from pcsx.services.volume.settings import storage_directory
from pcsx.system.files import sync, write_atomically

from .blocks import BLOCK_BYTES, read_blocks


class ReplacedBlocks:
    """The kept blocks of the volume *name*. At most one repair is pending."""

    def __init__(self, name: str) -> None:
        self.directory = f"{storage_directory(name)}/replaced"

    def _find_pending(self) -> str:
        """Return the path of the pending repair's files without their suffix, or ""."""
        lists = glob.glob(f"{glob.escape(self.directory)}/*.pending")
        return min(lists, default="").removesuffix(".pending")

    def is_pending(self) -> bool:
        return bool(self._find_pending())

    def keep(self, blocks: Mapping[int, bytes]) -> None:
        """Store *blocks* durably. A block that the pending repair has already is not replaced."""
        os.makedirs(self.directory, mode=0o700, exist_ok=True)
        stem = self._find_pending() or f"{self.directory}/{time.strftime('%Y%m%d-%H%M%S')}"
        kept = set(_read_numbers(f"{stem}.pending"))

        with open(os.open(f"{stem}.img", os.O_WRONLY | os.O_CREAT, 0o600), "wb") as image:
            for number in sorted(blocks.keys() - kept):
                image.seek(number * BLOCK_BYTES)
                image.write(blocks[number])

        sync(f"{stem}.img")
        self._write_numbers(f"{stem}.pending", kept | blocks.keys())

    def read_pending(self) -> dict[int, bytes]:
        """Return the blocks of the pending repair, by their numbers."""
        stem = self._find_pending()
        return read_blocks(f"{stem}.img", _read_numbers(f"{stem}.pending"))

    def conclude(self, differing: Sequence[int]) -> None:
        """End the pending repair. It is kept only if some blocks were really *differing*."""
        stem = self._find_pending()
        if differing:
            self._write_numbers(f"{stem}.txt", differing)

        remove(f"{stem}.pending")
        if not differing:
            remove(f"{stem}.img")

    def _write_numbers(self, path: str, numbers: Iterable[int]) -> None:
        write_atomically(path, "".join(f"{number}\n" for number in sorted(numbers)))
        sync(os.path.dirname(self.directory))


def _read_numbers(path: str) -> list[int]:
    return [int(word) for word in read(path).split() if word.isdecimal()]
