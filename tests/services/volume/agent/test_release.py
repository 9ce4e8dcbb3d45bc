"""A release puts the volume's data in place, and never an original or another volume's seal."""

import os
from pathlib import Path

import pytest

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.volume.agent import release
from pcsx.services.volume.agent.directories import move_in, seal
from pcsx.services.volume.agent.seals import read_seal
from tests.services.volume.agent.directories_support import directory, needs_root, root

__all__ = ["directory", "root"]
pytestmark = needs_root


@pytest.fixture(autouse=True)
def mounts(directory, root, monkeypatch) -> set[str]:
    """The mounted directories, after the service has taken a fourth order on the volume."""
    move_in(root, str(directory), "v")
    seal(str(directory), "v")
    Path(f"{root}{directory}/db").write_text("four orders")

    mounted = {str(directory)}
    monkeypatch.setattr(release, "is_mounted", mounted.__contains__)
    return mounted


def test_newest_data_replaces_the_seal(directory, root, mounts):
    for _ in range(2):
        release.copy_out(root, [str(directory)])
    with pytest.raises(ActionFailed, match="still mounted"):
        release.put_in_place([str(directory)])

    mounts.clear()
    release.put_in_place([str(directory)])

    assert (directory / "db").read_text() == "four orders"
    assert sorted(os.listdir(directory.parent)) == ["shop", "shop.before-pcsx"]
    assert Path(f"{root}{directory}/db").read_text() == "four orders"


def test_nothing_is_put_in_place_without_a_copy(directory, root, mounts):
    mounts.clear()
    with pytest.raises(ActionFailed, match="not mounted"):
        release.copy_out(root, [str(directory)])
    with pytest.raises(ActionFailed, match="not been copied"):
        release.put_in_place([str(directory)])
    assert read_seal(str(directory)) == "v"


def test_standby_is_left_empty_rather_than_stale(directory, mounts):
    mounts.clear()
    release.unseal_all([str(directory)], "another")
    assert read_seal(str(directory)) == "v"

    release.unseal_all([str(directory)], "v")
    (directory / "new").touch()
    assert os.listdir(directory) == ["new"]
