"""Falling back from files with which a resource fails, and copying them on request."""

import time

import pytest

from pcsx.errors import Failed
from pcsx.file_service.follow import installer
from pcsx.file_service.follow.installer import Installer
from pcsx.files.deployed import mark_program
from tests.file_service.follow.nodes_support import Node, exchange


def edit(nodes: list[Node], node: Node, *versions: str) -> None:
    for version in versions:
        node.write(version)
        exchange(*nodes)


def prove(nodes: list[Node], node: Node) -> None:
    node.watch.healthy_s = time.time()
    exchange(*nodes)


def test_failures_go_back_through_the_versions_and_then_try_the_newest_again(nodes):
    n1, n2, _ = nodes
    edit(nodes, n1, "proven")
    n1.start()
    prove(nodes, n1)
    edit(nodes, n1, "skipped", "previous", "broken")
    n1.die()

    tried = [n2.start(), n2.fail(), n2.fail(), n2.fail()[-2:], n2.fail()]
    assert tried == ["broken", "previous", "proven", "v1", "broken"]


def test_fallback_is_reported_and_lasts_until_the_file_changes_again(nodes):
    n1, n2, _ = nodes
    edit(nodes, n1, "v2", "broken")
    n1.stop()
    n2.start()
    assert n2.fail() == "v2"
    prove(nodes, n2)
    assert "as changed on n1, so it uses the last version that worked" in n2.warning
    assert (n2.start(), n1.read()) == ("v2", "broken")

    edit(nodes, n2, "repaired")
    assert not (n1.warning or n2.warning)
    assert n1.start() == "repaired"


@pytest.mark.parametrize("is_deploy", [False, True])
def test_edit_is_not_blamed_for_a_program_that_has_been_rolled_back(nodes, is_deploy):
    n1, n2, _ = nodes
    edit(nodes, n1, "by hand")
    n1.stop()
    n2.start()
    assert n2.fail().endswith("v1")
    n2.stop()

    if is_deploy:
        mark_program(n2.local.store, "shop", "the former release")
        exchange(*nodes)
        assert not n2.warning
    assert n2.start("" if is_deploy else "the former command") == "by hand"


def test_failure_after_the_files_have_proven_to_work_changes_nothing(nodes):
    n1, n2, _ = nodes
    edit(nodes, n1, "v2")
    n1.die()
    n2.start()
    prove(nodes, n2)
    assert not n2.local.places.pending.exists()
    assert n2.fail() == "v2"


def test_no_file_is_installed_unless_all_can_be(nodes, monkeypatch):
    n1, n2, _ = nodes
    n1.write("key", "z.key")
    edit(nodes, n1, "v2")
    write_file = installer.write_file

    def fill_disk(version, root):
        if version.path.endswith("z.key"):
            raise Failed("the disk is full")
        return write_file(version, root)

    monkeypatch.setattr(installer, "write_file", fill_disk)
    with pytest.raises(Failed):
        n2.start()
    exchange(*nodes)
    assert n2.read().endswith("v1") and "the disk is full" in n2.warning


def test_nothing_is_installed_once_the_start_has_gone_ahead(nodes):
    n1, n2, _ = nodes
    edit(nodes, n1, "v2")
    with n2.acting(), pytest.raises(Failed, match="in time"):
        Installer(n2.local, deadline_s=0).prepare_start()
    assert n2.read().endswith("v1")


def test_fallback_that_a_power_failure_interrupts_is_not_taken_for_an_edit(nodes, monkeypatch):
    n1, n2, n3 = nodes
    edit(nodes, n1, "v2", "v3")
    n1.die()
    n2.start()
    exchange(*nodes)
    write_file = installer.write_file

    def lose_power(version, root):
        write_file(version, root)
        patch.setattr(n2.local, "save", lambda _state: None)
        return ""

    with monkeypatch.context() as patch:
        patch.setattr(installer, "write_file", lose_power)
        n2.fail()
    n2.boot()
    exchange(*nodes)
    assert (n2.read(), n3.start()) == ("v2", "v3")


def test_copy_resolves_a_conflict_and_can_be_fallen_back_from(nodes):
    n1, n2, _ = nodes
    edit(nodes, n2, "mine")
    edit(nodes, n1, "v2")

    with n2.acting() as target:
        (change,) = target.copy(n1.watch.snapshot, is_preview=True)
    assert (change.effect, n2.read()) == ("replace", "mine")

    with n2.acting() as target:
        target.copy(n1.watch.snapshot, is_preview=False)
    exchange(*nodes)
    assert n2.read() == "v2" and not (n1.warning or n2.warning)

    n1.die()
    assert [n2.start(), n2.fail()[-2:], n2.fail()] == ["v2", "v1", "mine"]
