"""A copy's files are identified, and what may be someone's data is never overwritten."""

import shutil
import stat
from pathlib import Path
from types import SimpleNamespace

import pytest

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.volume import decisions
from pcsx.services.volume.agent import backing as module
from pcsx.services.volume.agent.backing import Backing
from pcsx.services.volume.settings import SIZE_MAX, VolumeSettings
from tests.waiting import until

PARAMS = {"name": "shop-1", "directories": "/srv/shop", "size": "32M", "minor": "1", "port": "7"}
RECORD = decisions.created("n1", "aa")


@pytest.fixture
def storage(monkeypatch, tmp_path) -> Path:
    monkeypatch.setattr(module, "STORAGE_DIRECTORY", str(tmp_path))
    monkeypatch.setattr(module, "storage_directory", lambda name: str(tmp_path / name))
    monkeypatch.setattr(module, "_attach_file", lambda path: "/dev/loop0")
    return tmp_path


def backing_with(**params) -> Backing:
    return Backing(VolumeSettings.parse(PARAMS | params))


def create_copy(storage: Path) -> Backing:
    backing = backing_with()
    backing.prepare(0, keeps_old=False)
    backing.set_token("aa")
    backing.save(RECORD)
    with open(storage / "shop-1/data.img", "r+b") as image:
        image.write(b"orders")
    return backing


def images_with_orders(storage: Path) -> list[Path]:
    return [path for path in storage.glob("*/data.img") if path.read_bytes()[:6] == b"orders"]


def test_storage_is_a_copy_only_while_it_is_complete(storage):
    backing = backing_with()
    backing.prepare(0, keeps_old=False)
    assert backing.read_copy().token == ""

    backing.set_token("aa")
    assert backing.read_copy().token == "aa"

    (storage / "shop-1/meta.img").unlink()
    assert backing.read_copy().token == ""


def test_an_older_record_does_not_replace_a_newer_one(storage):
    backing = create_copy(storage)

    backing.save(RECORD._replace(revision=3))
    backing.save(RECORD._replace(revision=2))

    assert backing.read_copy().saved.revision == 3


@pytest.mark.parametrize("keeps_old", [False, True])
def test_an_old_copy_is_kept_on_request(storage, keeps_old):
    backing = create_copy(storage)

    backing.prepare(0, keeps_old=keeps_old)

    # Data that need not be kept stays in place, so that DRBD sends only the blocks that differ.
    (image,) = images_with_orders(storage)
    assert (".old-" in image.parent.name) == keeps_old
    assert backing.read_copy() == decisions.LocalCopy()


def test_a_new_copy_has_none_of_the_old_metadata(storage):
    backing = create_copy(storage)
    (storage / "shop-1/meta.img").write_bytes(b"generation")

    backing.prepare(0, keeps_old=False)

    assert not any((storage / "shop-1/meta.img").read_bytes())


@pytest.mark.parametrize("name", ["data.img", "meta.img"])
def test_fingerprint_changes_if_a_file_is_overwritten_with_its_own_backup(storage, name):
    backing = create_copy(storage)
    file = storage / "shop-1" / name
    shutil.copy2(file, storage / "backup")
    before = backing.fingerprint()
    assert backing.fingerprint() == before

    def is_restore_noticed() -> bool:
        shutil.copy2(storage / "backup", file)  # this keeps the inode and restores the mtime
        return backing.fingerprint() != before

    until(is_restore_noticed, 10, "the clock has ticked", 0.01)


def test_files_keep_their_identity_when_written_but_not_when_restored(storage):
    backing = create_copy(storage)
    backing.create_canary()
    shutil.copytree(storage / "shop-1", storage / "backup")
    attached = backing.identify_files()

    backing.save(RECORD._replace(revision=9))
    (storage / "shop-1/data.img").write_bytes(b"later")
    backing.create_canary()
    assert backing.identify_files() == attached

    def is_restore_noticed() -> bool:
        shutil.copytree(storage / "backup", storage / "shop-1", dirs_exist_ok=True)
        return backing.identify_files() != attached

    until(is_restore_noticed, 10, "the clock has ticked", 0.01)

    attached = backing.identify_files()
    (storage / "backup/data.img").replace(storage / "shop-1/data.img")
    assert backing.identify_files() != attached


def test_an_image_that_cannot_be_identified_is_kept(storage):
    backing = create_copy(storage)
    (storage / "shop-1/copy").write_text("damaged")

    backing.prepare(0, keeps_old=False)

    assert len(images_with_orders(storage)) == 1


def test_a_copy_grows_but_never_shrinks(storage):
    create_copy(storage)

    backing_with(size="40M").reserve_space()
    backing_with(size="32M").reserve_space()

    assert (storage / "shop-1/data.img").stat().st_size == 40 << 20
    assert images_with_orders(storage)


def test_without_space_the_old_copy_stays(storage):
    backing = create_copy(storage)

    with pytest.raises(ActionFailed, match="MiB of space"):
        backing.prepare(SIZE_MAX, keeps_old=False)

    assert backing.read_copy().token == "aa"


@pytest.mark.parametrize(
    ("signatures", "was_ours", "keeps_old", "is_usable"),
    [
        ("", False, False, True),
        ("drbd 1\next4 {ours}\n", True, False, True),
        ("drbd 1\next4 {ours}\n", True, True, False),
        ("drbd 1\next4 another\n", True, False, False),
        ("drbd 1\n", False, False, False),
        ("gpt\n", True, False, False),
    ],
)
def test_a_device_must_be_empty_or_a_dispensable_copy(
    storage, monkeypatch, signatures, was_ours, keeps_old, is_usable
):
    if was_ours:
        create_copy(storage)
    backing = backing_with(device="/dev/null")
    listing = signatures.format(ours=backing.file_system_id)
    monkeypatch.setattr(module, "run", lambda *_: listing)
    monkeypatch.setattr(module, "stat", SimpleNamespace(S_ISBLK=stat.S_ISCHR))

    assert (backing.find_obstacle(0, keeps_old=keeps_old) == "") == is_usable
