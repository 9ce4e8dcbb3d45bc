"""The shop of the README and of the manual's page about an application's year."""

import contextlib
import json
import os
import re
import shlex
from typing import Final

from tests.machines import pages, readme
from tests.machines.backup_support import VAULT
from tests.machines.cluster import PATIENT
from tests.machines.rig import NET, until
from tests.machines.scenario import PATIENCE_S
from tests.machines.volume_support import VolumeCluster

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


class ManualShop:
    """The manual's shop, whose project is on n1."""

    def __init__(self, cluster: VolumeCluster) -> None:
        self.cluster = cluster
        self.machines = cluster.machines
        self.backed_up_at = ""
        """What stands for the manual's "yesterday 14:00"."""

    def adapt(self, text: str) -> str:
        """Return the manual's *text* for these machines: no DNS, SSH or terminal."""
        nodes = " ".join(f"{node}={self.machines.address(node)}" for node in self.machines.nodes)
        replacements = {
            "192.0.2.": f"{NET}.",
            "sftp:vault:": VAULT,
            "setup prod n1 n2 n3": f"setup prod {nodes} --profile vm",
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

    def follow_readme(self) -> None:
        """Write the README's file and a program for it, and run the README's commands."""
        definition, commands, *_ = readme.BLOCKS
        self.machines.put(f"{PROJECT}/build/bin/serve", SERVER, ["n1"])
        self.run(f"printf 1 >build/VERSION; printf %s {shlex.quote(definition)} >shop.toml")
        self.run("""echo 'size = "96M"' >>shop.toml""")  # the default takes long to synchronize

        for line in commands.splitlines():
            self.run(line)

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
