"""Named volumes move into the mirrored directory without losing anything."""

import pytest

from pcsx.services.ocf.call import FAILED, OK


@pytest.fixture
def mirror(docker, tmp_path, monkeypatch):
    directory = tmp_path / "mirror"
    directory.mkdir()
    docker.params |= {"volume_dir": str(directory), "source": "n1"}
    monkeypatch.setattr("os.path.ismount", lambda path: path == str(directory))
    return directory / "volumes/shop_orders"


def test_existing_volume_is_copied_and_kept(docker, mirror):
    (docker.add_volume("shop_orders") / "orders").write_text("3")
    assert docker.act("start") == OK

    assert (mirror / "orders").read_text() == "3"
    assert docker.volumes["shop_orders"]["Options"]["device"] == str(mirror)
    assert (docker.root / "before-pcsx/shop_orders.1/orders").read_text() == "3"


def test_anonymous_volume_is_copied_from_its_container_and_must_stay_in_use(docker, mirror):
    docker.image_volumes["web:1"] = ["/uploads"]
    docker.up()
    (docker.add_volume("f" * 64) / "photo").write_text("a cat")
    docker.mount("web", "f" * 64, "/uploads")
    assert [docker.act(action) for action in ("stop", "start", "monitor")] == [OK] * 3

    (mount,) = docker.containers["web"]["Mounts"]
    assert (mirror.with_name(mount["Name"]) / "photo").read_text() == "a cat"

    docker.up()
    docker.mount("web", "f" * 64, "/uploads")
    assert docker.act("monitor") == FAILED


def test_only_the_source_begins_the_mirror(docker, mirror, monkeypatch):
    monkeypatch.setenv("PCSX_NODE", "n2")
    assert docker.act("start") == FAILED
    assert not mirror.exists()

    monkeypatch.setenv("PCSX_NODE", "n1")
    assert docker.act("start") == OK
    monkeypatch.setenv("PCSX_NODE", "n2")
    assert docker.act("start") == OK


def test_stack_does_not_start_without_its_file_system(docker, mirror, monkeypatch):
    monkeypatch.setattr("os.path.ismount", lambda _: False)
    assert docker.act("start") == FAILED
    assert not mirror.exists()


def test_stack_keeps_the_files_of_a_released_mirror(docker, mirror, monkeypatch):
    docker.act("start")
    docker.act("stop")
    monkeypatch.setattr("os.path.ismount", lambda _: False)
    assert docker.act("start") == OK
    assert docker.volumes["shop_orders"]["Options"]["device"] == str(mirror)


def test_volume_recreated_by_hand_fails_the_monitor_and_never_replaces_the_data(docker, mirror):
    docker.act("start")
    (mirror / "orders").write_text("3")

    del docker.volumes["shop_orders"]  # as `down -v` does
    docker.up()
    (docker.root / "volumes/shop_orders/_data/orders").write_text("0")
    assert docker.act("monitor") == FAILED

    assert [docker.act(action) for action in ("stop", "start", "monitor")] == [OK] * 3
    assert (mirror / "orders").read_text() == "3"
    assert (docker.root / "before-pcsx/shop_orders.1/orders").read_text() == "0"


def test_volume_that_another_container_uses_is_left_alone(docker, mirror):
    files = docker.add_volume("shop_orders")
    (files / "orders").write_text("3")
    docker.foreign_users = ["f" * 64]
    assert docker.act("start") == FAILED
    assert (files / "orders").exists()
    assert not mirror.exists()
