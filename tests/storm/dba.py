"""A database administrator in the storm: mistakes, changes of parameters, backups and a restore."""

from __future__ import annotations

import contextlib
import random
import shutil
import subprocess
import time
from pathlib import Path

from tests.machines.postgresql import PSQL
from tests.storm import cluster
from tests.storm.lab import PCSX, Lab, Node, sh, until

DATA = "/run/state/postgresql/db"
BINDIR = Path(PSQL).parent
_ARCHIVE = "/run/storm/archive"
_NO_ARCHIVING = "postgresql/no-archiving"
_ARCHIVE_COMMAND = (
    f"while [ -e {_ARCHIVE}/slow ]; do sleep 0.2; done; test ! -e /run/state/{_NO_ARCHIVING} && "
    f"if [ -e {_ARCHIVE}/%f ]; then cmp -s %p {_ARCHIVE}/%f; "
    f"else t=$(mktemp -p {_ARCHIVE}) && cp %p $t && mv $t {_ARCHIVE}/%f; fi"
)
_AS_POSTGRES = ("runuser", "-u", "postgres", "--")


def sql(node: Node, text: str) -> str | None:
    """Run SQL on one server as the superuser; return the output, or None if it fails."""
    status, out = node.run(*_AS_POSTGRES, PSQL, "-XAtq", "-d", "app", "-c", text, seconds=20)
    return None if status else out.strip()


def rows_on(node: Node) -> set[int]:
    """Return the ids in the clients' table on one server."""
    return set(map(int, (sql(node, "SELECT id FROM seen") or "").split()))


class Dba:
    """Acts on the servers behind the cluster's back, and makes the decisions that it asks for."""

    def __init__(self, lab: Lab) -> None:
        self._lab, self._archive = lab, lab.place / "archive"
        self.tampered: Node | None = None
        """The node whose server was started or promoted by hand in this round."""
        self.acknowledged: set[int] = set()
        """The rows that such servers have acknowledged to the administrator."""

    def _shell(self, node: Node, script: str) -> bool:
        self._lab.history.note(node.name, f"dba {script[:100]}")
        return not node.run(*_AS_POSTGRES, "sh", "-ec", f"cd /; PATH={BINDIR}:$PATH; {script}")[0]

    def set_up_archive(self, node: Node) -> None:
        """Have all servers archive their WAL."""
        self._lab.place.chmod(0o711)
        self._archive.mkdir()
        shutil.chown(self._archive, "postgres")
        settings = ("archive_mode=on", f"archive_command={_ARCHIVE_COMMAND}")
        status, text = node.run(PCSX, "postgresql", "set", *settings, "--wait")
        assert not status, text
        cluster.must(node, "postgresql restart")

    def take_first_backup(self, primary: Node) -> None:
        """Take a base backup that needs the archive for all of its WAL."""
        assert self._shell(primary, f"pg_basebackup -N -c fast -X none -D {_ARCHIVE}/base")

    # --- mistakes, at the start of a round: only then is it certain that other copies exist

    def make_mistake(self, chance: random.Random, primary: Node) -> str:
        """Make one mistake, or none; return its name."""
        replica = chance.choice([node for node in self._lab.nodes if node is not primary])
        anyone = chance.choice((primary, replica))
        match kind := chance.choice(("", "promote by hand", "start by hand", "older data")):
            case "promote by hand":
                self._run_by_hand(replica, f"pg_ctl -w -D {DATA} promote")
            case "start by hand":
                self._run_by_hand(
                    anyone,
                    f"pg_ctl -w -D {DATA} stop; rm -f {DATA}/standby.signal; "
                    f"pg_ctl -w -D {DATA} -l {DATA}.by-hand.log start",
                )
            case "older data":
                self._put_back_older_data(anyone, chance.choice(([anyone], self._lab.nodes)))
        return kind

    def _run_by_hand(self, node: Node, script: str) -> None:
        self.tampered = node
        # Two primaries that share an archive spoil it, and no cluster can prevent that.
        (node.disk.path / _NO_ARCHIVING).touch()
        sh("sync", node.disk.path / "postgresql")
        id = -time.time_ns()
        if self._shell(node, f"{script}; psql -d app -c 'INSERT INTO seen VALUES ({id})'"):
            self.acknowledged.add(id)

    def _put_back_older_data(self, node: Node, powered_off: list[Node]) -> None:
        backup = f"rm -rf {DATA}.backup; pg_basebackup -c fast -D {DATA}.backup"
        if not self._shell(node, backup):
            return
        time.sleep(5)
        for machine in powered_off:
            machine.power("cut", mains=False)
        self._lab.history.note(node.name, "dba puts older data back")
        data = node.disk.path / "postgresql/db"
        shutil.rmtree(data)
        data.with_name("db.backup").rename(data)
        sh("sync", "--file-system", data)
        for machine in powered_off:
            machine.power("cut", mains=True)

    # --- daily work, among the faults

    def change_parameters(self, chance: random.Random, node: Node) -> None:
        """Change a limit that standbys must not have lower than their primary."""
        setting = f"max_connections={chance.choice((80, 100, 130))}"
        if chance.random() < 0.3:
            sql(node, f"ALTER SYSTEM SET {setting}")
        elif not node.pcsx(f"postgresql set {setting}", 15)[0] and chance.random() < 0.7:
            node.pcsx("postgresql restart", 30)

    @contextlib.contextmanager
    def slow_archiver(self):
        """Have every `archive_command` hang."""
        (self._archive / "slow").touch()
        yield
        (self._archive / "slow").unlink(missing_ok=True)

    # --- afterwards

    def decide(self, primary: Node) -> str:
        """Rescue the rows of the tampered server if it is kept, and rejoin it; else say why not."""
        for line in primary.run(PCSX, "postgresql", "status", seconds=20)[1].splitlines():
            if "its data has been preserved" not in line:
                continue
            node = self._lab[line.partition(":")[0]]
            if node is not self.tampered:
                return f"{node.name} is kept, although nobody has touched it"
            if not (rows := rows_on(node)):
                return f"{node.name} is kept, and cannot be read"
            stray = ",".join(f"({id})" for id in rows - rows_on(primary))
            if not stray or sql(primary, f"INSERT INTO seen VALUES {stray}") is not None:
                primary.pcsx(f"postgresql rejoin {node.name}", 20)
        return ""

    def tidy_up(self) -> None:
        """End a round: allow archiving again, and remove the data that rebuilds have saved."""
        self.tampered = None
        for node in self._lab.nodes:
            (node.disk.path / _NO_ARCHIVING).unlink(missing_ok=True)
            for pattern in ("db.old-*", "db.wal-*"):
                for path in node.disk.path.glob(f"postgresql/{pattern}"):
                    shutil.rmtree(path)
            sh("sync", "--file-system", node.disk.path)

    def restore(self, primary: Node) -> set[int]:
        """Recover the first backup from the archive; return its rows."""
        last = sql(primary, "SELECT pg_walfile_name(pg_switch_wal() - 1)")
        assert last, "the primary does not answer"

        def is_archived() -> bool:
            queued = self._lab.place.glob("*/disk/postgresql/db.pcsx/archive-queue/*")
            return (self._archive / last).exists() and not any(queued)

        until(is_archived, 90)
        base = self._archive / "base"
        (base / "recovery.signal").touch()
        (base / "postgresql.auto.conf").write_text(
            f"restore_command = 'cp {self._archive}/%f %p'\nhot_standby = off\nfsync = off\n"
            f"listen_addresses = ''\nunix_socket_directories = '{self._archive}'\n"
        )

        def run(program: str, *words: object) -> str:
            argv = [*_AS_POSTGRES, BINDIR / program, *words]
            return subprocess.run(argv, cwd="/", capture_output=True, text=True).stdout

        run("pg_ctl", "-w", "-D", base, "-l", self._archive / "restore.log", "start")
        query = ("-XAtq", "-h", self._archive, "-d", "app", "-c")
        until(lambda: run("psql", *query, "SELECT 1"), 180)
        rows = set(map(int, run("psql", *query, "SELECT id FROM seen").split()))
        run("pg_ctl", "-w", "-D", base, "-m", "immediate", "stop")
        return rows
