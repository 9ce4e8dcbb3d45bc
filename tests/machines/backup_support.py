"""A cluster with restic, a REST server beside it, and a shop whose orders are in two directories.

The shop writes each order to SQLite, and then to a log in its other directory. So two lists that
differ by more than the orders in progress are a mixture of two moments.
"""

import contextlib
import json
import shlex
import shutil
from collections.abc import Iterator
from typing import Final

from tests.machines.rig import NET, until
from tests.machines.scenario import PATIENCE_S
from tests.machines.volume_support import VolumeCluster, volume_cluster
from tests.machines.writes import NumberWriter
from tests.services.backup.vault_support import REST_PORT, rest_server

VIP: Final = f"{NET}.50"
PORT: Final = 8080
VAULT: Final = f"rest:http://{NET}.254:{REST_PORT}"
PASSWORD_FILE: Final = "/root/password"
WAIT: Final = f"--wait={PATIENCE_S}"

SERVER: Final = f"""#!/usr/bin/python3 -IS
import json, os, signal, socket, sqlite3

version = open("VERSION").read()
database = sqlite3.connect("/var/lib/shop/shop.db", isolation_level=None)
log = open("/srv/uploads/log", "a+", buffering=1)
schema = [row[0] for row in database.execute("select * from migrations")]
if version == "broken":  # it would acknowledge orders, and then fail its trial
    signal.alarm(4)

server = socket.create_server(("", {PORT}))
while True:
    with server.accept()[0] as client:
        try:
            word = client.recv(99).decode()
            if word.isdecimal():
                database.execute("insert into orders values (?)", (int(word),))
                print(word, file=log)
                os.fsync(log.fileno())
                client.sendall(b"true")
            elif word:
                orders = [row[0] for row in database.execute("select * from orders")]
                logged = [int(line) for line in open(log.name) if line.strip("\\0\\n")]
                state = dict(version=version, schema=schema, orders=orders, logged=logged)
                client.sendall(json.dumps(state).encode())
        except OSError:
            pass
"""
MIGRATION: Final = """#!/bin/sh -e
sqlite3 /var/lib/shop/shop.db "create table if not exists orders (number integer primary key);
create table if not exists migrations (version); insert into migrations values ('$(cat VERSION)')"
! grep -qx unmigratable VERSION
"""
DEFINITION: Final = f"""[app.shop]
release = "build/"
command = "./serve"
migrate = "./migrate"
user = "shop"
ip = "{VIP}"
port = {PORT}
data = ["/var/lib/shop", "/srv/uploads"]
"""
BACKUP: Final = f'backup = {{ to = "{VAULT}/shop", schedule = "@yearly", test_every = "0" }}\n'


def install_restic(cluster: VolumeCluster) -> None:
    """Give the machines this host's restic, which on Debian 12 is the oldest that is supported."""
    machines = cluster.machines
    for node in machines.nodes:
        shutil.copy(shutil.which("restic") or "restic", machines.folder(node))
    machines.everywhere(f"install /host/restic /usr/bin && echo Canary >{PASSWORD_FILE} && sync")


@contextlib.contextmanager
def with_vault(cluster: VolumeCluster) -> Iterator[VolumeCluster]:
    install_restic(cluster)
    with rest_server(cluster.machines.space, f"{NET}.254", cluster.machines.place / "vault"):
        yield cluster


@contextlib.contextmanager
def backup_cluster(name: str, disk: str = "1G") -> Iterator[VolumeCluster]:
    with volume_cluster(name, disk=disk) as cluster, with_vault(cluster):
        yield cluster


class BackedUpShop:
    def __init__(self, cluster: VolumeCluster, size: str = "96M", backup: str = BACKUP) -> None:
        self.cluster = cluster
        self.definition = f'{DEFINITION}size = "{size}"\n{backup}'

    def create(self) -> None:
        self.cluster.run(f"pcsx app secret set shop BACKUP_PASSWORD <{PASSWORD_FILE}")
        self.cluster.run(self.prepare_deploy("1"))

    def prepare_deploy(self, version: str, node: str = "") -> str:
        """Write the project on *node*, and return the command that deploys it."""
        files = {
            "shop.toml": self.definition,
            "build/VERSION": version,
            "build/serve": SERVER,
            "build/migrate": MIGRATION,
        }
        lines = (f"printf %s {shlex.quote(text)} >{name}" for name, text in files.items())
        writes = f"mkdir -p /root/shop/build && cd /root/shop && {' && '.join(lines)}"
        self.cluster.run(f"{writes} && chmod +x build/serve build/migrate", node)
        return f"pcsx apply /root/shop/shop.toml {WAIT}"

    def ask(self, word: object):
        with (
            contextlib.suppress(OSError, ValueError),
            self.cluster.machines.connect(VIP, PORT, 1) as client,
        ):
            client.settimeout(30)
            client.sendall(str(word).encode())
            return json.loads(client.makefile().read())
        return None

    def read(self) -> dict:
        """Return the version, the schema and both lists of orders, once the shop answers."""
        state: dict = {}

        def has_answered() -> bool:
            state.update(self.ask("list") or {})
            return bool(state)

        until(has_answered, PATIENCE_S, "the shop answers", 0.5)
        return state

    def writer(self, pause_s: float = 0.1) -> NumberWriter:
        return NumberWriter(lambda number: bool(self.ask(number)), pause_s)

    def find_standby(self) -> str:
        """Return the node with the second copy, once that is current."""
        nodes: list[str] = []

        def has_standby() -> bool:
            copies = self.cluster.data("pcsx volume status shop")["volumes"][0]["nodes"]
            nodes[:] = (
                row["node"] for row in copies if row["role"] == "standby" and row["is_current"]
            )
            return bool(nodes)

        until(has_standby, PATIENCE_S, "the volume has two current copies", 3)
        return nodes[0]
