"""A swap leaves the old data or the new, keeps the other, and happens once."""

import os

import pytest

from pcsx.services.backup import server
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.volume.agent import data_sets
from pcsx.services.volume.kept_data import choose_swap, find_last_revision, is_fetched
from tests.services.volume.agent.data_sets_support import volume

__all__ = ["volume"]


def start(volume, request):
    if due := choose_swap(volume.sets.list(), request, 0):
        volume.sets.swap(due)


def test_only_its_request_swaps_a_backup_in_and_only_once(volume):
    volume.fetch("a")
    for request in ("", "b"):
        start(volume, request)
    assert volume.read() == {"live"} and is_fetched(volume.sets.list()[0])

    for _ in range(2):
        start(volume, "a")
    (kept,) = volume.sets.list()
    assert (volume.read(), volume.read(kept["path"])) == ({"backup"}, {"live"})
    assert find_last_revision(kept) == 3 and not is_fetched(kept)
    assert choose_swap([kept], "a", 0) is None


def test_restore_is_undone_and_that_loses_nothing_either(volume):
    volume.fetch("a")
    start(volume, "a")
    server._offer_set(None, volume.sets, {"name": "a", "request": "b", "replaced_revision": 4})
    assert find_last_revision(volume.sets.list()[0]) == 3

    start(volume, "b")
    (kept,) = volume.sets.list()
    assert (volume.read(), volume.read(kept["path"])) == ({"live"}, {"backup"})
    assert find_last_revision(kept) == 4


def test_promotion_completes_a_swap_that_a_power_cut_has_interrupted(volume):
    volume.fetch("a")
    data_sets.exchange(volume.sets.list()[0]["path"] + "/srv/db", f"{volume.root}/srv/db")
    assert volume.read() == {"live", "backup"}

    volume.sets.settle()
    assert volume.read() == {"backup"}


def test_unfinished_fetch_is_no_set_and_the_next_one_removes_it(volume):
    volume.write("half", f"{volume.root}/.pcsx/data/a/files")
    assert not volume.sets.list()

    volume.fetch("b")
    assert os.listdir(volume.root / ".pcsx/data") == ["b"]


def test_set_must_leave_space_for_the_service(volume):
    with pytest.raises(ActionFailed, match="MiB more"), volume.sets.creating("a"):
        volume.sets.require_space(data_sets.shutil.disk_usage(volume.root).free)
    assert os.listdir(volume.root / ".pcsx/data") == []
