"""The README's file and commands, and then the manual's page about an application's year.

The tests share one cluster, and run in this order.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shlex
import time
from collections.abc import Iterator
from typing import Final

import pytest

from tests.machines import backup_support, pages, readme
from tests.machines.backup_support import VAULT
from tests.machines.cluster import PATIENT
from tests.machines.rig import NET, until
from tests.machines.scenario import PATIENCE_S
from tests.machines.volume_support import SPEED_UP, TRUST_USERS, DiskMachines, VolumeCluster

pytestmark = pytest.mark.live

PAGE: Final = "start/year"
PROJECT: Final = "/root/shop"
SERVER: Final = """#!/usr/bin/python3 -IS
import json, os, socket

version = open("VERSION").read()
os.makedirs("/var/lib/shop/uploads", exist_ok=True)
server = socket.create_server(("", 8080))
while True:
    with server.accept()[0] as client:
        if not (name := client.recv(99).decode()):
            continue
        if name != "?":
            with open("/var/lib/shop/uploads/" + name, "w") as file:
                print(name, file=file, flush=True)
                os.fsync(file.fileno())
        state = {name: os.environ.get(name) for name in ("WORKERS", "STRIPE_KEY")}
        state.update(version=version, uploads=sorted(os.listdir("/var/lib/shop/uploads")))
        client.sendall(json.dumps(state).encode())
"""
MIGRATION: Final = "#!/bin/sh\ntouch /var/lib/shop/uploads/migrated\n"


class ManualShop:
    """The manual's shop, whose project is on n1."""

    def __init__(self, cluster: VolumeCluster) -> None:
        self.cluster = cluster
        self.machines = cluster.machines
        self.backed_up_at = ""
        """What stands for the manual's "yesterday 14:00"."""

    def adapt(self, text: str) -> str:
        """Return the manual's *text* for these machines: no DNS, SSH, watchdog or terminal."""
        nodes = " ".join(f"{node}={self.machines.address(node)}" for node in self.machines.nodes)
        replacements = {
            "192.0.2.": f"{NET}.",
            "sftp:vault:": VAULT,
            "n1 n2 n3 --fencing watchdog": f"{nodes} --profile vm --fencing softdog",
            "yesterday 14:00": self.backed_up_at,
            "backup restore": "backup restore --yes",
            "--wait": f"--wait={PATIENCE_S}",
            # A scheduled run would add backups at moments that the tests do not expect.
            "@hourly": "@yearly",
        }
        for old, new in replacements.items():
            text = text.replace(old, new)
        return text

    def run(self, line: str) -> str:
        output = self.cluster.run(f"cd {PROJECT} && {self.adapt(line)}", "n1")
        if line.startswith("pcsx cluster setup"):
            self.cluster.run(PATIENT)
        return output

    def follow(self, heading: str) -> str:
        """Add the section's TOML to the file, run its commands, and return their output."""
        page = (readme.ROOT / f"docs/{PAGE}.md").read_text()
        section = page.split(f"## {heading}\n")[1].split("\n## ")[0]
        for toml in re.findall(r"^```toml\n(.*?)^```", section, re.S | re.M):
            self.run(f"printf %s {shlex.quote(toml)} >>shop.toml")
        return "".join(self.run(line) for _, line in pages.section(PAGE, heading))

    def prepare(self, nodes: list[str]) -> None:
        """Start pcsx on blank machines, and give n1 the backups' password."""
        key = os.urandom(32).hex()
        self.machines.everywhere(
            f"(umask 077; echo {key} >/etc/pcsx/bootstrap.key) && systemctl enable --now pcsx",
            nodes,
        )
        self.cluster.run(f"mkdir -p {PROJECT} && echo Canary >{PROJECT}/password.txt", "n1")

    def erase(self, nodes: list[str]) -> None:
        """Put blank machines in place of *nodes*."""
        self.machines.cut_power_at_once(nodes)
        for node in nodes:
            self.machines.restore_snapshot(node)
            self.machines.power_on(node)
        for node in nodes:
            self.machines.boot(node)
        self.prepare(nodes)

    def ask(self, upload: str = "?") -> dict:
        """Store an *upload*, if there is one, and return the shop's state once it answers."""
        state: dict = {}

        def has_answered() -> bool:
            with (
                contextlib.suppress(OSError, ValueError),
                self.machines.connect(f"{NET}.9", 8080, 1) as client,
            ):
                client.settimeout(30)
                client.sendall(upload.encode())
                state.update(json.loads(client.makefile().read()))
            return bool(state)

        until(has_answered, PATIENCE_S, "the shop answers", 0.5)
        return state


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
    definition, commands, *_ = readme.BLOCKS
    shop.machines.put(f"{PROJECT}/build/bin/serve", SERVER, ["n1"])
    shop.run(f"printf 1 >build/VERSION; printf %s {shlex.quote(definition)} >shop.toml")
    shop.run("""echo 'size = "96M"' >>shop.toml""")  # the default takes long to synchronize

    for line in commands.splitlines():
        shop.run(line)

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
