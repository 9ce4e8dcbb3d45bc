"""The README's file and commands, and then the manual's page about an application's year.

The tests share one cluster, and run in this order.
"""

import re
import time
from collections.abc import Iterator
from typing import Final

import pytest

from tests.machines import backup_support, pages, readme
from tests.machines.rig import NET
from tests.machines.scenario import PATIENCE_S
from tests.machines.volume_support import SPEED_UP, TRUST_USERS, DiskMachines, VolumeCluster
from tests.machines.year_support import PAGE, PROJECT, ManualShop

pytestmark = pytest.mark.live

MIGRATION: Final = "#!/bin/sh\ntouch /var/lib/shop/uploads/migrated\n"


@pytest.fixture(scope="module")
def shop() -> Iterator[ManualShop]:
    with DiskMachines(3, "year") as machines:
        cluster = VolumeCluster(machines)
        with backup_support.with_vault(cluster):
            machines.update_code()
            machines.everywhere(f"{SPEED_UP}; {TRUST_USERS}; sync")
            for node in machines.nodes:
                machines.take_snapshot(node)

            shop = ManualShop(cluster)
            shop.prepare(machines.nodes)
            yield shop


def test_readme_deploys_the_shop(shop: ManualShop):
    shop.follow_readme()

    assert shop.ask("a.pdf")["uploads"] == ["a.pdf"]


def test_new_version_is_migrated(shop: ManualShop):
    shop.machines.put(f"{PROJECT}/build/bin/migrate", MIGRATION, ["n1"])
    shop.run("printf 2 >build/VERSION")

    shop.follow("Deploy a new version")

    state = shop.ask()
    assert (state["version"], state["uploads"]) == ("2", ["a.pdf", "migrated"])


def test_setting_and_secret_are_changed_and_rolled_back(shop: ManualShop):
    shop.run("echo sk_1 >key.txt")
    shop.follow("Change a setting or a secret")
    state = shop.ask()
    assert (state["WORKERS"], state["STRIPE_KEY"]) == ("8", "sk_1")

    shop.follow("Go back")
    assert shop.ask() == state | {"WORKERS": None, "STRIPE_KEY": None}


def test_file_and_application_are_restored(shop: ManualShop):
    assert "tested" in shop.follow("Back up")
    shop.backed_up_at = shop.run("date '+%F %T'").strip()
    time.sleep(1)
    shop.ask("mistake")

    shop.follow("Restore")

    assert shop.run("cat /tmp/a.pdf") == "a.pdf\n"
    assert shop.ask()["uploads"] == ["a.pdf", "migrated"]


def test_plain_restic_reads_the_backup(shop: ManualShop):
    page = (readme.ROOT / "docs/operate/backup-restore.md").read_text()
    (command,) = re.findall(r"^restic .*", page, re.M)

    shop.run(command)

    assert shop.run("cat /tmp/shop/var/lib/shop/uploads/a.pdf") == "a.pdf\n"
    assert "configuration.xml" in shop.run("ls /tmp/shop/run/pcsx-backups/shop")


def test_dead_machine_is_replaced_by_a_blank_one(shop: ManualShop):
    cluster = shop.cluster
    if cluster.place("shop-server") != "n3":
        shop.run("pcsx volume relocate shop n3 --wait && pcsx resource move shop n3 --wait")
    state = shop.ask("b.pdf")

    shop.machines.cut_power("n3")
    assert shop.ask() == state

    (_, remove), (_, print_token), (_, join) = pages.section(PAGE, "Replace a machine")
    shop.run(remove)
    shop.erase(["n3"])
    token = max(shop.run(f"{print_token} 2>/dev/null").split(), key=len)
    cluster.run(join.replace("TOKEN", f"{token} {NET}.3"), "n3")
    shop.run(f"pcsx status wait {PATIENCE_S}")

    shop.run("pcsx volume relocate shop n3 --wait && pcsx resource move shop n3 --wait")
    assert shop.ask() == state


def test_machines_are_upgraded_in_turn(shop: ManualShop):
    ((_, command),) = pages.section(PAGE, "Upgrade the machines")
    state = shop.ask()

    # test_procedures.py runs the same command with its reboots.
    shop.machines.everywhere(command.replace(" --reboot", ""))

    assert shop.ask() == state


def test_shop_returns_on_erased_machines(shop: ManualShop):
    shop.run("pcsx backup now shop")
    state = shop.ask()
    shop.erase(shop.machines.nodes)

    shop.follow("Start again from nothing")

    assert shop.ask() == state
    assert 'command = "./bin/serve"' in shop.run("pcsx app export shop")
