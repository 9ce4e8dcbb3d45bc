"""PostgreSQL by its page of the manual, and a client that knows which rows were acknowledged."""

import contextlib
import subprocess
import threading
import time
from glob import glob
from itertools import count, pairwise
from typing import Final

from tests.machines.cluster import Cluster
from tests.machines.rig import NET, Machines, until

ADDRESS: Final = f"{NET}.81"
PATIENCE_S: Final = 180
PSQL: Final = max(glob("/usr/lib/postgresql/*/bin/psql"), default="psql")
"""The program itself, because Debian's wrapper starts slowly."""
_IDS: Final = count(time.time_ns() // 1000)


class Database:
    """The recipe's database `db` on a cluster of machines."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.machines = cluster.machines

    def sql(self, node: str, text: str, database: str = "app") -> str:
        """Run SQL on one server as the superuser; return the output, or nothing if it fails."""
        line = f'cd /; runuser -u postgres -- psql -XAtq -d {database} -c "{text}"'
        ran = self.machines.run(node, line, check=False, timeout_s=60)
        return ran.out.strip() if ran.status == 0 else ""

    def health(self) -> dict[str, str]:
        """Return the line of health of each node, as status has it."""
        clones = [one for one in self.cluster.status()["resources"] if one["id"] == "db"]
        instances = [one for clone in clones for one in clone["children"] if one["nodes"]]
        return {one["nodes"][0]: one.get("health", "") for one in instances}

    def primary(self) -> str:
        """Return the node that is promoted, or nothing."""
        return self.cluster.place("db-server", "Promoted")

    def wait_until_whole(self, nodes: int = 3) -> str:
        """Wait for a primary whose commits wait for all other nodes; return its node."""

        def is_whole() -> bool:
            lines = sorted(self.health().values())
            is_primary = len(lines) == nodes and "synchronous to" in lines[0]
            streaming = all(line.startswith("replica, timeline") for line in lines[1:])
            return is_primary and streaming and lines[0].partition(";")[0].count(",") == nodes

        try:
            until(lambda: is_whole() and self.cluster.place("db-ip"), PATIENCE_S, "all replicate")
        except BaseException as error:
            error.add_note(self.cluster.run("pcsx status --full || :"))
            raise
        return self.primary()

    def make_table(self) -> None:
        """Make the user, the database and the table of the client."""
        primary = self.primary()
        self.sql(primary, "CREATE USER app PASSWORD 'app'", "postgres")
        self.sql(primary, "CREATE DATABASE app OWNER app", "postgres")
        assert self.sql(primary, "SET ROLE app; CREATE TABLE seen (id bigint); SELECT 1") == "1"

    def rows(self, node: str) -> set[int]:
        """Return the ids in the table on one server."""
        return set(map(int, self.sql(node, "SELECT id FROM seen").split()))


class Writer:
    """Inserts numbered rows without end, from the machines' network or else from this one."""

    def __init__(
        self,
        machines: Machines | None,
        address: str = ADDRESS,
        pause_s: float = 0.05,
        retry_s: float = 0.5,
    ) -> None:
        self._pause_s = pause_s
        self._retry_s = retry_s
        self.acknowledged: dict[int, float] = {}
        """When each row was acknowledged."""
        self.last_acknowledged = 0.0
        self._ends = threading.Event()
        connection = (
            f"host={address} user=app password=app dbname=app connect_timeout=2 "
            "sslmode=disable tcp_user_timeout=2000 target_session_attrs=read-write"
        )
        inside = ["nsenter", f"--net=/run/netns/{machines.space}"] if machines else []
        self._argv = [*inside, PSQL, "-XAtq", connection]
        self._threads: list[threading.Thread] = []
        self._starter = threading.Thread(target=self._keep_writing)

    def __enter__(self) -> Writer:
        self._starter.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ends.set()
        for thread in (self._starter, *self._threads):
            thread.join()

    def _keep_writing(self) -> None:
        """Open another connection whenever no row is acknowledged, as a pool of clients does."""
        seen = -1
        while not self._ends.wait(self._retry_s):
            self._threads = [each for each in self._threads if each.is_alive()]
            if len(self.acknowledged) == seen and len(self._threads) < 20:
                self._threads.append(threading.Thread(target=self._session))
                self._threads[-1].start()
            seen = len(self.acknowledged)

    def _session(self) -> None:
        pipe = subprocess.PIPE
        words = [*self._argv, "--set=ON_ERROR_STOP=1"]
        with subprocess.Popen(words, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as psql:
            limit = threading.Timer(3, psql.kill)
            limit.start()
            with contextlib.suppress(BrokenPipeError):
                while not self._ends.wait(self._pause_s) and limit.is_alive():
                    id = next(_IDS)
                    psql.stdin.write(f"INSERT INTO seen VALUES ({id}) RETURNING id;\n")
                    psql.stdin.flush()
                    if psql.stdout.readline().strip() != str(id):
                        break
                    self.acknowledged[id] = self.last_acknowledged = time.monotonic()
            limit.cancel()
            psql.kill()
            with contextlib.suppress(BrokenPipeError):
                psql.stdin.close()

    def wait_for_a_row(self) -> None:
        """Wait until a row that is written from now on is acknowledged."""
        first = next(_IDS)
        until(lambda: max([0, *self.acknowledged]) > first, PATIENCE_S, "a write succeeds", 0.05)

    def longest_gap_s(self, since: float) -> float:
        """Return the longest time without an acknowledged row that ended after *since*."""
        times = sorted(self.acknowledged.values())
        return max(later - earlier for earlier, later in pairwise(times) if later > since)


class SingleSession:
    """Inserts numbered rows over one connection, which it never opens again."""

    def __init__(self, machines: Machines) -> None:
        self.acknowledged: list[int] = []
        self.longest_s = 0.0
        """How long the slowest write took."""
        self.error = ""
        """Why a write failed, after which there are no more."""
        connection = f"host={ADDRESS} user=app password=app dbname=app sslmode=disable"
        inside = ["nsenter", f"--net=/run/netns/{machines.space}"]
        self._argv = [*inside, PSQL, "-XAtq", "--set=ON_ERROR_STOP=1", connection]
        self._ends, self._thread = threading.Event(), threading.Thread(target=self._write)

    def __enter__(self) -> SingleSession:
        pipe = subprocess.PIPE
        self._psql = subprocess.Popen(
            self._argv, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, text=True
        )
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ends.set()
        self._thread.join(PATIENCE_S)
        self._psql.kill()
        self._thread.join()
        self._psql.communicate()

    def _write(self) -> None:
        while not self._ends.wait(0.01):
            id = next(_IDS)
            began = time.monotonic()
            with contextlib.suppress(BrokenPipeError):
                self._psql.stdin.write(f"INSERT INTO seen VALUES ({id}) RETURNING id;\n")
                self._psql.stdin.flush()
            if (answer := self._psql.stdout.readline().strip()) != str(id):
                self.error = answer or "the connection was closed"
                return
            self.acknowledged.append(id)
            self.longest_s = max(self.longest_s, time.monotonic() - began)

    def wait_for_a_row(self) -> None:
        """Wait until another row is acknowledged, or a write has failed."""
        rows = len(self.acknowledged)
        until(lambda: self.error or len(self.acknowledged) > rows, PATIENCE_S, "a write", 0.05)
