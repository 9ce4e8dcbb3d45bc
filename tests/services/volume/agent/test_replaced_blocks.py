"""What a repair replaces is kept, unless no block really differed."""

from pathlib import Path

import pytest

from pcsx.services.volume.agent import replaced_blocks
from pcsx.services.volume.agent.blocks import BLOCK_BYTES

FIRST, SECOND = b"1" * BLOCK_BYTES, b"2" * BLOCK_BYTES


@pytest.fixture
def kept(monkeypatch, tmp_path):
    monkeypatch.setattr(replaced_blocks, "storage_directory", lambda name: str(tmp_path))
    return replaced_blocks.ReplacedBlocks("shop-1")


def test_repeated_attempt_does_not_overwrite_the_first_version(kept):
    kept.keep({5: FIRST})
    kept.keep({5: SECOND, 2: SECOND})

    assert kept.read_pending() == {2: SECOND, 5: FIRST}


def test_differing_blocks_stay_at_their_places_with_a_list(kept):
    kept.keep({5: FIRST, 2: SECOND})
    assert kept.is_pending()

    kept.conclude([5])

    image, numbers = sorted(Path(kept.directory).iterdir())
    assert image.read_bytes()[5 * BLOCK_BYTES :] == FIRST
    assert numbers.read_text() == "5\n"
    assert not kept.is_pending()


def test_false_alarm_leaves_no_files(kept):
    kept.keep({5: FIRST})
    kept.conclude([])

    assert list(Path(kept.directory).iterdir()) == []
