"""The PostgreSQL agent with a real server on loopback, and files in place of a cluster.

`PCSX_TEST_PG_BINDIR` selects the programs; by default they are those of the newest version.
"""

import json
import os
import pwd
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from glob import glob
from pathlib import Path

import pytest

from pcsx.common.health import ReplicaState, checksum_of
from pcsx.services.postgresql import agent as postgresql
from tests.ports import free_port

BINDIR = os.environ.get("PCSX_TEST_PG_BINDIR") or max(glob("/usr/lib/postgresql/*/bin"), default="")
HOST = "127.0.0.2"
ACCESS = [f"host {name} pcsx_replication all scram-sha-256" for name in ("replication", "postgres")]

TOOL = """#!/bin/sh
name=score
for word; do case $word in --name=*) name=${word#*=} ;; esac; done
file=$(dirname "$0")/../attributes/$name
for word; do
    case $word in
    --expect=*) [ "$(cat "$file" 2>/dev/null)" = "${word#*=}" ] || exit 103 ;;
    --update=*) printf %s "${word#*=}" >"$file" ;;
    --delete) rm -f "$file" ;;
    --query) cat "$file" 2>/dev/null || exit 105 ;;
    esac
done
"""


class PostgresqlNode:
    """The only node, `n1`, of a cluster with the resource `db`."""

    def __init__(self, place: Path) -> None:
        self.place = place
        self.data = place / "db"
        self.own = place / "db.pcsx"
        self.account = pwd.getpwnam("postgres") if os.getuid() == 0 else pwd.getpwuid(os.getuid())
        os.chown(place, self.account.pw_uid, self.account.pw_gid)
        for folder in ("tools", "attributes"):
            (place / folder).mkdir()
        for tool in ("crm_attribute", "attrd_updater", "corosync-cmapctl"):
            (place / "tools" / tool).write_text(TOOL)
            (place / "tools" / tool).chmod(0o755)
        self.port = str(free_port())
        self.package = Path(postgresql.__file__).parent
        self.parameters = {
            "first": "n1",
            "password": "correct-horse",
            "data": str(self.data),
            "port": self.port,
            "bindir": BINDIR,
            "user": self.account.pw_name,
        }

    def program(self, name: str, *words: str, **environment: str) -> str:
        """Run one of PostgreSQL's programs as its account; return the output."""
        is_root = os.getuid() == 0
        done = subprocess.run(
            [f"{BINDIR}/{name}", *words],
            cwd="/",
            env=environment,
            capture_output=True,
            text=True,
            user=self.account.pw_uid if is_root else None,
            check=False,
            group=self.account.pw_gid if is_root else None,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def create_database(self, *settings: str) -> None:
        """Create a stopped database, as an administrator would have before the adoption."""
        self.program("initdb", "--no-sync", "--auth-local=peer", "--auth-host=md5", str(self.data))
        self.append(
            "postgresql.conf",
            f"listen_addresses = '{HOST}'",
            f"port = {self.port}",
            "fsync = off",
            f"unix_socket_directories = '{self.place}'",
            "shared_buffers = 2MB",
            *settings,
        )
        (self.data / "pg_hba.conf").write_text("\n".join(["local all all peer", *ACCESS, ""]))

    def append(self, file: str, *lines: str) -> None:
        """Append *lines* to a file of the data directory."""
        with (self.data / file).open("a") as output:
            output.writelines(f"{line}\n" for line in lines)

    def pg_ctl(self, *words: str) -> None:
        """Start or stop the server without the agent."""
        self.program("pg_ctl", "-w", "-D", str(self.data), "-l", f"{self.place}/log", *words)

    def sql(self, *statements: str) -> str:
        """Run *statements* as the superuser."""
        commands = (f"--command={statement}" for statement in statements)
        server = f"host={self.place} port={self.port} dbname=postgres"
        return self.program("psql", "-XAtq", "--set=ON_ERROR_STOP=1", *commands, server)

    def call(self, action: str, **parameters: str) -> subprocess.CompletedProcess[str]:
        """Call the agent; *parameters* apply to this call only."""
        return self._run(action, parameters, {})

    def kill(self) -> subprocess.CompletedProcess[str]:
        """Call the stop that kills."""
        return self._run("stop", {}, {"PCSX_KILL": "1"})

    def _run(
        self, action: str, parameters: dict[str, str], variables: dict[str, str]
    ) -> subprocess.CompletedProcess[str]:
        meta = {"CRM_meta_timeout": "60000", "CRM_meta_interval": "2000"}
        environment = {
            "OCF_RESOURCE_INSTANCE": "db",
            "PCSX_NODE": "n1",
            "PCSX_RUN_DIR": f"{self.place}/run",
            "HA_SBIN_DIR": f"{self.place}/tools",
            "PATH": os.defpath,
        }
        for name, value in (meta | self.parameters | parameters).items():
            environment[f"OCF_RESKEY_{name}"] = value
        return subprocess.run(
            [sys.executable, "-I", "-S", f"{self.package}/__main__.py", action],
            env=environment | variables,
            capture_output=True,
            text=True,
            check=False,
        )

    def must(self, *actions: str, **parameters: str) -> None:
        """Call the agent for each action, which succeeds."""
        for action in actions:
            done = self.call(action, **parameters)
            assert done.returncode in (0, 8), (action, done.returncode, done.stderr)

    def bring_up(self) -> None:
        """Start the server and promote it, as the cluster does."""
        self.must("start", "monitor", "promote", "monitor")

    def restart(self) -> None:
        """Restart the resource, as the cluster does."""
        self.must("demote", "stop")
        self.bring_up()

    def log(self) -> str:
        """Return the server's log. The rpm packages' settings move it to the data directory."""
        return "".join(file.read_text() for file in self.place.glob("db*/log/*"))

    def attribute(self, name: str) -> str:
        """Return an attribute or a property that the agent has set."""
        file = self.place / "attributes" / name
        return file.read_text() if file.exists() else ""

    def health(self) -> str:
        """Run a monitor, and return the health line."""
        self.must("monitor")
        line = self.attribute("pcsx-health-db")
        fields = json.loads(self.attribute("pcsx-report-db"))
        assert fields["line_checksum"] == checksum_of(line)
        return line

    def replica_state(self) -> ReplicaState:
        """Return the contract in the last report."""
        return json.loads(self.attribute("pcsx-report-db"))["replica"]


@pytest.fixture
def node() -> Iterator[PostgresqlNode]:
    """A node without a database. Its server is stopped afterwards."""
    if not BINDIR:
        pytest.skip("needs PostgreSQL's server")
    place = Path(tempfile.mkdtemp(prefix="pcsx-postgresql-"))
    machine = PostgresqlNode(place)
    yield machine
    machine.call("stop")
    shutil.rmtree(place)
