"""PostgreSQL, Redis and Galera on the machines of a lab, behind one interface, and their client.

A *hardened* installation has none of Debian's paths, and the usual restrictions.
"""

import contextlib
import itertools
import shlex
import shutil
import subprocess
import threading
import time
from collections.abc import Iterator

import pytest

from tests.live.cluster import PCSX, SERVICE, Cluster
from tests.live.lab import Lab, Machine, Ran, until
from tests.services.postgresql.agent.real_node import ACCESS, BINDIR
from tests.services.redis.agent.real_nodes import PROGRAM

PATIENCE_S = 240
PASSWORD = "lab-secret"


def append(machine: Machine, file: str, *lines: str) -> None:
    machine.run(f"printf '%s\\n' {shlex.join(lines)} >>{file}")


class LabDatabase:
    """The database `db`, in a cluster with fencing. A subclass has the statements of its kind."""

    recipe = program = write = read = block = ""
    refuse = accept = ""
    """The statements after which the primary no longer completes writes, and does so again."""
    config = unsupported = ""
    """The configuration file, and a line in it with which the database could not replicate."""

    def __init__(self, lab: Lab, *, is_hardened: bool = False) -> None:
        if not shutil.which(self.program, path=lab.environment["PATH"]):
            pytest.skip(f"needs the server of the recipe {self.recipe}")
        self.lab = lab
        self.cluster = Cluster(lab)
        self.is_hardened = is_hardened
        self.acknowledged: dict[int, float] = {}
        self._numbers = itertools.count(1)
        lab.power_on()
        for machine in lab.machines:
            hosts = (f"{other.address} {other.name}" for other in lab.machines)
            append(machine, "/run/hosts", "127.0.0.1 localhost", *hosts)
            machine.run("mount --bind /run/hosts /etc/hosts; chmod 755 /var/log")
            self.empty(machine, "/srv", "/etc/systemd/system", "/etc/rc[2-5].d")
        self.cluster.form("vm", power=False)
        self.cluster.pcsx("property set load-threshold=100000%")  # the host's load is not a node's
        self.cluster.fencing()

    def empty(self, machine: Machine, *paths: str, owner: str = "root") -> None:
        """Give *machine* empty directories of its own at *paths*."""
        mount = f"mount -t tmpfs -o mode=755 tmpfs $path; chown {owner}: $path"
        machine.run(f"set -e; for path in {' '.join(paths)}; do {mount}; done")

    def install(self) -> str:
        """Prepare the machines; return the recipe's further values."""
        raise NotImplementedError

    def create_table(self) -> None:
        """Prepare the running database for the client."""

    def client(self, host: str, statement: str) -> list[str]:
        raise NotImplementedError

    def pcsx(self, words: str, *, check: bool = True) -> Ran:
        return self.cluster.anyone.run(f"{PCSX} {words}", check=check, timeout_s=3 * PATIENCE_S)

    def recipe_words(self, values: str) -> str:
        return f"recipe run {self.recipe} id=db ip={SERVICE} {values}"

    def begin(self, statement: str, host: str = SERVICE) -> subprocess.Popen[str]:
        """Start a client outside of the nodes."""
        argv = ["ip", "netns", "exec", self.lab.outside, *self.client(host, statement)]
        return subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)

    def ask(self, statement: str, host: str = SERVICE, seconds: float = 30) -> str | None:
        """Return the answer to *statement*; None after an error."""
        with self.begin(statement, host) as client, contextlib.suppress(subprocess.TimeoutExpired):
            try:
                output = client.communicate(timeout=seconds)[0]
            finally:
                client.kill()
            return None if client.returncode else output.strip()
        return None

    def add_row(self, host: str = SERVICE) -> bool:
        if self.ask(self.write.format(number := next(self._numbers)), host, 3) is not None:
            self.acknowledged[number] = time.monotonic()
        return number in self.acknowledged

    def await_write(self, host: str = SERVICE) -> None:
        until(lambda: self.add_row(host), PATIENCE_S, f"{host} accepts a write", 0.3)

    def missing_rows(self, host: str = SERVICE) -> set[int]:
        return {*self.acknowledged} - {*map(int, (self.ask(self.read, host) or "").split())}

    def await_copies(self) -> None:
        hosts = [machine.address for machine in self.lab.machines if machine.is_on]
        until(lambda: not any(map(self.missing_rows, hosts)), PATIENCE_S, "all have the rows", 1)

    @contextlib.contextmanager
    def writing(self, step: str, host: str = SERVICE) -> Iterator[None]:
        """Write during *step*, which must lose no acknowledged row. Print the longest pause."""
        self.await_write(host)
        is_over = threading.Event()
        first = len(self.acknowledged) - 1

        def keep_writing() -> None:
            while not is_over.wait(0.2):
                self.add_row(host)

        (writer := threading.Thread(target=keep_writing)).start()
        try:
            yield
        finally:
            is_over.set()
            writer.join()
        self.await_write(host)
        assert not self.missing_rows(host)
        times = itertools.pairwise([*self.acknowledged.values()][first:])
        print(f"{step}: no write for at most {max(end - start for start, end in times):.1f} s")

    def holder(self) -> Machine:
        (machine,) = (machine for machine in self.lab.machines if machine.holds(SERVICE))
        return machine

    def await_status(self, *states: str) -> str:
        """Wait until `status --check` begins with one of *states*, and return its line."""
        lines = [""]

        def is_reached() -> bool:
            lines[0] = self.pcsx("status --check", check=False).out
            return lines[0].startswith(states)

        try:
            until(is_reached, PATIENCE_S, f"the status is {' or '.join(states)}", 3)
        finally:
            print(lines[0], end="")
        return lines[0]

    def fail_over(self) -> None:
        self.await_copies()  # Redis replicates asynchronously
        self.holder().power_off()
        self.await_write()
        assert not self.missing_rows()


class LabPostgresql(LabDatabase):
    recipe = "postgresql"
    program = f"{BINDIR}/postgres"
    port = 5432
    write = "INSERT INTO t VALUES ({})"
    read = "TABLE t"
    block = "SELECT pg_sleep(3600)"
    refuse = "ALTER SYSTEM SET default_transaction_read_only = on; SELECT pg_reload_conf()"
    accept = "ALTER SYSTEM RESET default_transaction_read_only; SELECT pg_reload_conf()"
    account = "postgres"
    sockets = "/run/postgresql"
    unsupported = "wal_level = minimal"

    def client(self, host: str, statement: str) -> list[str]:
        login = f"host={host} port={self.port} user=app password={PASSWORD} dbname=postgres"
        return [f"{BINDIR}/psql", "-XAtq", *(f"-c{part}" for part in statement.split(";")), login]

    def run_program(self, machine: Machine, words: str) -> str:
        account = f"--reuid={self.account} --regid={self.account} --clear-groups"
        command = f"cd /; setpriv {account} env -i {BINDIR}/{words}"
        return machine.run(command, timeout_s=3 * PATIENCE_S).out.strip()

    def install(self) -> str:
        if not self.is_hardened:
            for machine in self.lab.machines:
                self.empty(machine, "/var/lib/postgresql", owner="postgres")
                machine.run("install -d -o postgres /run/postgresql")
            return ""
        self.account = "daemon"
        self.port = 6543
        self.sockets = "/srv/data"
        self.config = "/srv/data/postgresql.conf"
        for machine in self.lab.machines:
            self.empty(machine, "/srv", owner=self.account)
        first = self.lab.machines[0]
        self.run_program(first, "initdb --no-sync --auth=reject /srv/data")
        append(
            first,
            self.config,
            f"listen_addresses = '{first.address}'",
            f"port = {self.port}",
            "unix_socket_directories = '.'",
            "unix_socket_permissions = 0700",
            "statement_timeout = '2h'",
            "log_connections = on",
        )
        first.run(": >/srv/data/pg_hba.conf")
        rules = ("local postgres daemon peer", "host postgres app samenet scram-sha-256", *ACCESS)
        append(first, "/srv/data/pg_hba.conf", *rules)
        self.run_program(first, "pg_ctl start -D /srv/data -l /srv/log")
        return f"data=/srv/data port={self.port} user={self.account} bindir={BINDIR}"

    def create_table(self, machine: Machine | None = None) -> None:
        sql = f"CREATE USER app SUPERUSER PASSWORD '{PASSWORD}'; CREATE TABLE t (n int)"
        words = f'psql -h {self.sockets} -p {self.port} -c "{sql}" postgres'
        self.run_program(machine or self.lab.machines[0], words)


class LabRedis(LabDatabase):
    recipe = "redis"
    program = PROGRAM
    port = 6379
    write = "SADD t {}"
    read = "SMEMBERS t"
    block = "BLPOP jobs 0"
    refuse = "CLIENT PAUSE 600000 WRITE"
    accept = "CLIENT UNPAUSE"
    config = "/etc/redis/redis.conf"
    unsupported = "tls-replication yes"

    def client(self, host: str, statement: str) -> list[str]:
        return f"redis-cli -e -h {host} -p {self.port} -a {PASSWORD} {statement}".split()

    def install(self) -> str:
        lines = ["dir /var/lib/redis", f"requirepass {PASSWORD}", f"masterauth {PASSWORD}"]
        if self.is_hardened:
            self.config = "/srv/cache.conf"
            self.port = 7001
            lines += ["dir /srv", f"port {self.port}", "rename-command REPLICAOF follow-me"]
            lines += (
                f'rename-command {name} ""' for name in ("CONFIG", "SHUTDOWN", "SAVE", "KEYS")
            )
        for machine in self.lab.machines:
            self.empty(machine, "/srv", "/etc/redis", "/var/lib/redis", owner="redis")
            append(machine, self.config, "bind * -::*", "appendonly yes", *lines)
            machine.run(f"chown redis: {self.config}; chmod 600 {self.config}")
        values = f"config={self.config} program={PROGRAM}"
        return f"{values} encryption=none" if self.is_hardened else values  # TLS needs CONFIG


class LabGalera(LabDatabase):
    recipe = "galera"
    program = "mariabackup"
    write = "INSERT INTO t VALUES ({})"
    read = "SELECT * FROM t"
    block = "DO SLEEP(3600)"
    # A schema change stalls the commits on all servers. This one hashes for a while in each row.
    refuse = "ALTER TABLE slow ADD digest text AS (sha2(repeat(n, 2000000), 512)) STORED"
    accept = "DO 1"
    config = "/etc/mysql/mariadb.conf.d/61-galera.cnf"
    unsupported = "binlog_format = statement"

    def client(self, host: str, statement: str) -> list[str]:
        options = f"--no-defaults --skip-ssl --skip-reconnect -h {host} -uapp -p{PASSWORD} app -Nse"
        return ["mariadb", *options.split(), statement]

    def install(self) -> str:
        data = "/var/lib/mysql"
        socket = "/run/mysqld/mysqld.sock"
        if self.is_hardened:
            data = "/srv/data"
            socket = "/srv/db.sock"
        for machine in self.lab.machines:
            self.empty(
                machine, "/srv", "/var/lib/mysql", "/etc/mysql/mariadb.conf.d", owner="mysql"
            )
            append(
                machine,
                self.config,
                "[client-server]",
                f"socket={socket}",
                "[mysqld]",
                f"datadir={data}",
                "innodb_log_file_size=8M",
                f"local_infile={int(not self.is_hardened)}",
                "[galera]",
                "wsrep_on=ON",
                "wsrep_provider=/usr/lib/galera/libgalera_smm.so",
                "wsrep_sst_method=mariabackup",
                'wsrep_provider_options="gcache.size=8M;pc.recovery=false"',
                "binlog_format=row",
                "wsrep_cluster_address=gcomm://n1",
                "bind_address=0.0.0.0",
                "skip_name_resolve",
            )
            machine.run("install -d -o mysql /var/log/mysql")
            machine.run("mariadb-install-db --user=mysql --skip-test-db")
        return f"nodes={','.join(machine.name for machine in self.lab.machines)}"

    def create_table(self) -> None:
        self.holder().run(
            'mariadb -e "CREATE DATABASE app; '
            f"GRANT ALL ON app.* TO app IDENTIFIED BY '{PASSWORD}'; "
            "USE app; CREATE TABLE t (n int PRIMARY KEY); CREATE TABLE slow LIKE t; "
            'INSERT INTO slow SELECT * FROM seq_1_to_500"'
        )
