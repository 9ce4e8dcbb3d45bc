"""Which version of a file each node starts with, and what it reports."""

import os
import stat
from pathlib import Path

import pytest

from pcsx.file_service.follow import watch
from pcsx.files import local_files
from pcsx.files.deployed import mark_deployed
from pcsx.files.local_files import FileVersion
from pcsx.services.deployment.agent import installed_files
from pcsx.services.deployment.config import SALT_BYTES, Deployment
from tests.file_service.follow.nodes_support import Node, exchange, pass_kernel_tick


def move(nodes: list[Node], source: Node, target: Node) -> str:
    source.stop()
    started_with = target.start()
    exchange(*nodes)
    return started_with


def test_change_on_the_active_node_is_staged_silently_and_installed_at_the_start(nodes):
    n1, n2, n3 = nodes
    assert not n2.local.places.pending.exists()
    n1.write("v2")
    exchange(*nodes)
    assert n2.read().endswith("v1") and not (n1.warning or n2.warning)

    n1.die()
    n2.boot()
    assert n2.start() == "v2"
    assert [kept.read_text()[-2:] for kept in n2.places.replaced.rglob("shop.conf")] == ["v1"]
    assert n3.read().endswith("v1")


def test_deployed_version_does_not_follow_but_an_edit_of_it_does(nodes):
    n1, n2, n3 = nodes

    def deploy(node, text):
        path = node.home.parent / "etc/shop.conf"
        mark_deployed(node.local.store, FileVersion(str(path), "file", text.encode()))
        node.write(text)
        exchange(*nodes)

    deploy(n1, "v2")
    assert move(nodes, n1, n2).endswith("v1")

    for node in (n2, n3, n1):
        deploy(node, "v3")
    n2.write("hotfix")
    exchange(*nodes)
    assert move(nodes, n2, n3) == "hotfix"


def test_new_file_deletion_and_mode_follow_also_to_a_node_that_was_off(nodes):
    n1, n2, n3 = nodes
    for node in nodes:
        node.write("old", "old.conf")
    exchange(*nodes)

    n3.die()
    n1.write("new", "new.conf")
    (n1.files / "old.conf").unlink()
    exchange(*nodes)
    (n1.files / "shop.conf").chmod(0o600)
    exchange(*nodes)
    move(nodes, n1, n2)
    n3.boot()
    exchange(*nodes)
    move(nodes, n2, n3)
    move(nodes, n3, n1)

    for node in nodes:
        assert sorted(os.listdir(node.files)) == ["new.conf", "shop.conf"]
        assert stat.S_IMODE((node.files / "shop.conf").stat().st_mode) == 0o600


@pytest.mark.parametrize("order", [(0, 1, 2), (2, 1, 0), (1, 0, 2)])
def test_same_file_written_to_one_node_after_another_leaves_nothing_to_do(nodes, order):
    for index in order:
        assert nodes[index].read().endswith("v1")
        nodes[index].write(f"# for {index}\nv2")
        exchange(*nodes)
    assert not any(node.warning or node.local.places.pending.exists() for node in nodes)

    nodes[0].write("v3")
    exchange(*nodes)
    assert move(nodes, nodes[0], nodes[2]) == "v3"


def test_file_for_each_host_is_never_overwritten(nodes):
    for node in nodes:
        node.write(node.name)
        exchange(*nodes)

    for source, target in zip(nodes, nodes[1:] + nodes[:1], strict=True):
        source.write(f"{source.name} again")
        exchange(*nodes)
        assert move(nodes, source, target).startswith(target.name)


def test_change_on_a_standby_neither_is_overwritten_nor_spreads(nodes):
    n1, n2, n3 = nodes
    n2.write("mine")
    exchange(*nodes)
    assert "on n2, and is from" in n2.warning and "copy-config shop --from NODE" in n2.warning

    assert move(nodes, n1, n2) == "mine"
    assert move(nodes, n2, n3).endswith("v1")


@pytest.mark.parametrize("is_active_lost", [False, True])
def test_standbys_that_are_restored_from_a_backup_start_with_the_newest(nodes, is_active_lost):
    n1, n2, n3 = nodes
    n1.write("v2")
    n1.write("key", "new.conf")
    exchange(*nodes)
    for source, target in ((n1, n2), (n2, n3), (n3, n1)):
        move(nodes, source, target)
    if is_active_lost:
        n1.die()

    for node in (n2, n3):
        node.write("v1")
        (node.files / "new.conf").unlink()
    exchange(*nodes)

    assert not (n2.warning or n3.warning)
    assert (move(nodes, n1, n2), n2.read("new.conf")) == ("v2", "key")
    assert move(nodes, n2, n3) == "v2"


@pytest.mark.parametrize("order", [(0,), (1, 2, 0), (1, 0, 2)])
def test_return_to_an_earlier_version_on_the_active_node_follows(nodes, order):
    for node in nodes:
        node.write("v2")
        exchange(*nodes)
    for index in order:
        nodes[index].write("v1")
        exchange(*nodes)

    assert not any(node.warning for node in nodes)
    assert move(nodes, nodes[0], nodes[1]) == "v1"


def test_change_on_a_standby_just_before_its_start_is_not_overwritten(nodes):
    n1, n2, _ = nodes
    n1.write("v2")
    exchange(*nodes)
    n2.write("mine")
    assert move(nodes, n1, n2) == "mine"


def test_file_that_has_always_differed_stays_and_an_ignored_one_is_no_conflict(tmp_path):
    n1, n2 = nodes = [Node(tmp_path, "n1"), Node(tmp_path, "n2")]
    for node in nodes:
        node.write(node.name)
        node.write(node.name, "own.conf")
    n1.start()
    exchange(*nodes)
    n1.write("v2")
    exchange(*nodes)

    assert "shop.conf is not the same as on n1" in n2.warning
    assert (move(nodes, n1, n2), move(nodes, n2, n1)) == ("n2", "v2")


def test_change_just_before_a_power_failure_follows_once_the_node_is_back(nodes):
    n1, n2, n3 = nodes
    n1.write("v2")
    n1.die()
    assert move(nodes, n1, n2).endswith("v1")

    n1.boot()
    exchange(*nodes)
    assert "running without the change" in n2.warning and "copy-config" not in n1.warning
    assert move(nodes, n2, n3) == "v2"


def test_change_on_the_former_active_node_after_the_failover_is_a_standbys(nodes):
    n1, n2, n3 = nodes
    n1.die()
    move(nodes, n1, n2)
    n1.write("experiment")

    n1.boot()
    n3.die()
    exchange(n1, n3)  # at first it reaches nobody
    n3.boot()
    exchange(*nodes)
    assert move(nodes, n2, n3).endswith("v1")


def test_changes_on_two_active_nodes_conflict_and_the_advice_prefers_neither(nodes):
    n1, n2, n3 = nodes
    n1.write("first")
    n1.die()
    move(nodes, n1, n2)
    n2.write("second")
    n1.boot()
    exchange(*nodes)

    assert "--from NODE" in n1.warning
    assert (move(nodes, n2, n3), move(nodes, n3, n1)) == ("second", "first")


def test_change_while_the_service_is_stopped_follows(nodes):
    n1, n2, _ = nodes
    n1.stop()
    exchange(*nodes)
    n1.write("v2")
    exchange(*nodes)
    assert n2.start() == "v2"


@pytest.mark.parametrize("provisioned", ["", "v1"])
def test_new_machine_gets_the_present_version(nodes, tmp_path, provisioned):
    nodes[0].write("v2")
    exchange(*nodes)
    n4 = Node(tmp_path, "n4")
    if provisioned:
        n4.write(provisioned)

    exchange(*nodes, n4)
    assert not n4.warning and n4.start() == "v2"


def test_nothing_follows_while_a_file_is_being_written(nodes, monkeypatch):
    n1, n2, _ = nodes
    monkeypatch.setattr(watch, "SETTLE_S", 1000)
    monkeypatch.setattr(watch, "UNSETTLED_MAX_S", 1000)
    n1.write("half")
    exchange(*nodes)
    assert not n2.local.places.pending.exists()

    monkeypatch.setattr(watch, "UNSETTLED_MAX_S", 0)
    exchange(*nodes)
    assert n2.local.places.pending.exists()


def test_file_that_cannot_follow_is_still_compared(nodes, monkeypatch):
    n1, n2, _ = nodes
    monkeypatch.setattr(local_files, "FILE_BYTES_MAX", 1)
    exchange(*nodes)
    assert "is larger than" in n1.watch.remarks.unchecked[0] and not n2.warning

    n1.write("v2")
    exchange(*nodes)
    assert "not the same as on n1" in n2.warning
    with n2.acting() as installer:
        assert installer.copy(n1.watch.snapshot, is_preview=False) == []
    assert n2.start().endswith("v1")


def test_content_is_on_no_disk_in_clear_text_but_in_its_file(nodes):
    nodes[0].write("correct-horse")
    exchange(*nodes)
    stored = [path for node in nodes for path in node.home.rglob("*") if path.is_file()]
    holders = [path for path in stored if b"correct-horse" in path.read_bytes()]
    assert holders == [nodes[0].files / "shop.conf"]


def test_change_while_the_files_are_being_read_is_not_taken_for_an_old_one(nodes, monkeypatch):
    n1, n2, _ = nodes
    n1.stop()
    n2.start()
    read = n2.local.read

    def read_after_edit(path):
        monkeypatch.setattr(n2.local, "read", read)
        pass_kernel_tick()
        Path(path).write_text("v2")
        return read(path)

    monkeypatch.setattr(n2.local, "read", read_after_edit)
    exchange(*nodes)
    assert n1.start() == "v2"


@pytest.fixture
def declared(nodes, monkeypatch):
    """The same nodes, after a deploy of app.conf."""
    monkeypatch.setattr(installed_files, "find_group", lambda _deployment: os.getgid())
    for node in nodes:
        digest = node.local.store.add(bytes(SALT_BYTES) + b"declared")
        params = {"app": "shop", "files": f"{node.home.parent}/etc/app.conf={digest}:644"}
        with node.acting():
            files = installed_files.InstalledFiles(node.local.store, "shop")
            files.install(Deployment.parse(params))
    exchange(*nodes)
    return nodes


def test_declared_file_comes_back_and_its_deletion_does_not_follow(declared):
    n1, n2, _ = declared
    (n1.files / "app.conf").unlink()
    exchange(*declared)
    assert n1.read("app.conf") == "declared" and not n2.watch.staged


def test_declared_file_is_back_before_a_restart(declared):
    n1 = declared[0]
    (n1.files / "app.conf").unlink()
    n1.start()
    assert n1.read("app.conf") == "declared"


def test_declared_file_is_not_removed_for_a_node_that_lacks_it(declared):
    n1, n2, _ = declared
    n1.local.places.declared.unlink()
    (n1.files / "app.conf").unlink()
    exchange(*declared)
    move(declared, n1, n2)
    assert n2.read("app.conf") == "declared" and not n2.places.replaced.exists()
