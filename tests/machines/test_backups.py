"""Backups, restores and failed deploys of a shop on a volume. The tests run in this order."""

from collections.abc import Iterator

import pytest

from tests.machines import backup_support
from tests.machines.backup_support import PASSWORD_FILE, VAULT, WAIT, BackedUpShop
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S

pytestmark = pytest.mark.live

ODD_FILES = """cd /srv/uploads && mkdir odd && cd odd && echo x >file && ln file hard &&
ln -s nowhere soft && mkfifo pipe && chown -h 1234:4321 file soft && chmod 4750 file && python3 -c '
import os, struct
os.setxattr("file", "user.colour", b"red")
entries = ((1, 7, -1), (2, 5, 1234), (4, 5, -1), (16, 5, -1), (32, 5, -1))
acl = struct.pack("I", 2) + b"".join(struct.pack("HHi", *entry) for entry in entries)
os.setxattr(".", "system.posix_acl_access", acl)'"""
DESCRIBE_FILES = """cd /srv/uploads && stat -c '%n %U %a' . /var/lib/shop &&
stat -c '%N %u %g %a %h %F' odd odd/* && python3 -c '
import os
for path in "odd", "odd/file":
    print([(name, os.getxattr(path, name)) for name in os.listxattr(path)])'"""


@pytest.fixture(scope="module")
def shop() -> Iterator[BackedUpShop]:
    with backup_support.backup_cluster("backups") as cluster:
        shop = BackedUpShop(cluster)
        if not cluster.machines.kept:
            shop.create()
        yield shop


def on_active(shop: BackedUpShop, line: str) -> str:
    return shop.cluster.run(line, shop.cluster.place("shop-server"))


def count_snapshots(shop: BackedUpShop) -> int:
    names = shop.cluster.machines.everywhere("cat /sys/block/dm-*/dm/name 2>/dev/null || :")
    return sum(ran.out.count("snapshot") for ran in names)


def test_restore_has_one_moment_with_all_attributes_and_can_be_undone(shop: BackedUpShop):
    cluster = shop.cluster
    on_active(shop, f"rm -rf /srv/uploads/odd; {ODD_FILES}")
    files = on_active(shop, DESCRIBE_FILES)

    with shop.writer(0.02) as writer:
        writer.wait_for_a_success()
        before = set(writer.acknowledged)
        cluster.run("pcsx backup now shop")
    assert count_snapshots(shop) == 0 and "last backup" in cluster.run("pcsx status")

    on_active(shop, "rm -r /srv/uploads/odd")
    cluster.run(f"pcsx backup restore shop --yes {WAIT}", "n3")
    state = shop.read()
    assert before <= {*state["orders"]} and not writer.acknowledged <= {*state["orders"]}
    assert len({*state["orders"]} ^ {*state["logged"]}) <= 1
    assert state["schema"] == ["1"] and on_active(shop, DESCRIBE_FILES) == files

    cluster.run(f"pcsx app rollback shop --with-data --yes {WAIT}")
    assert writer.acknowledged <= {*shop.read()["orders"]}
    cluster.run("pcsx backup discard shop --yes")


@pytest.mark.parametrize("version", ["broken", "unmigratable"])
def test_failed_deploy_takes_its_data_back_and_loses_no_order(shop: BackedUpShop, version: str):
    deploy = shop.prepare_deploy(version)
    with shop.writer() as writer:
        ran = shop.cluster.machines.run("n1", deploy, check=False, timeout_s=PATIENCE_S)
        assert ran.status == 1 and "and is running" in ran.out, ran.out
        writer.wait_for_a_success()

    state = shop.read()
    assert (state["version"], state["schema"]) == ("1", ["1"])
    assert writer.acknowledged <= {*state["orders"]}


def test_later_rollback_with_data_keeps_the_newer_orders_aside(shop: BackedUpShop):
    shop.cluster.run(shop.prepare_deploy("2"))
    assert shop.read()["schema"] == ["1", "2"] and shop.ask(7)

    preview = shop.cluster.run(f"pcsx app rollback shop --with-data --yes {WAIT}")
    state = shop.read()
    assert "without the writes since" in preview
    assert (state["version"], state["schema"]) == ("1", ["1"]) and 7 not in state["orders"]

    kept = shop.cluster.run("pcsx backup list shop").splitlines()[0].split()[-1]
    assert "7" in on_active(shop, f"cat {kept}/srv/uploads/log").split()


def test_move_does_not_wait_for_a_hung_backup(shop: BackedUpShop):
    cluster = shop.cluster
    active = cluster.place("shop-server")
    standby = shop.find_standby()

    cluster.run("pcsx job run shop-backup")
    on_active(
        shop,
        "until mountpoint -q /run/pcsx-volumes/*/snapshot; do sleep .1; done; "
        "until grep -qsx restic /proc/[0-9]*/comm; do sleep .05; done; "
        "systemctl kill --signal=STOP pcsx-job-shop-backup",
    )
    assert shop.ask(8) and count_snapshots(shop) == 1

    cluster.run(f"pcsx resource move shop {standby} {WAIT}")
    assert 8 in shop.read()["orders"] and count_snapshots(shop) == 0
    assert cluster.place("shop-server") != active and not cluster.fenced()

    until(lambda: cluster.place("shop-backup") == standby, PATIENCE_S, "the job has followed", 2)
    cluster.run("pcsx backup now shop --test")


def test_volume_grows_under_its_mapping(shop: BackedUpShop):
    shop.cluster.run(f"pcsx volume grow shop 128M {WAIT}")
    assert int(on_active(shop, "df -m --output=size /var/lib/shop").split()[-1]) > 100


def test_erased_machines_serve_the_orders_again(shop: BackedUpShop):
    machines = shop.cluster.machines
    for node in machines.nodes:  # so that the cluster powers none of them on again
        machines.run(node, "systemctl kill --signal=STOP pcsx")
    machines.cut_all_power()
    for node in machines.nodes:
        machines.erase(node)
        machines.power_on(node)
    for node in machines.nodes:
        machines.boot(node)

    backup_support.install_restic(shop.cluster)
    shop.cluster.create()
    restore = f"pcsx backup restore --from {VAULT}/shop --password-file {PASSWORD_FILE}"
    shop.cluster.run(f"{restore} --yes {WAIT}", "n2")

    state = shop.read()
    assert 8 in state["orders"] and state["schema"] == ["1"] and shop.ask(9)

    # The new cluster continues the backups, and needs no --at to restore its own.
    shop.cluster.run("pcsx backup now shop")
    assert "by another cluster" not in shop.cluster.run("pcsx backup restore shop --dry-run")
