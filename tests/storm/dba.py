"""A database administrator in the storm: mistakes, changes of parameters, backups and a restore."""

import contextlib
import random
import shutil
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.machines.postgresql import PSQL
from tests.storm.lab import PCSX, Lab, Node, sh, until

VERSIONS = ("15", "16", "17", "18", "18-rpm")
DATA = "/run/data/postgresql/db"
_WAL = "/run/wal/postgresql/wal"
_SOCKETS = "/run/postgresql"
_ARCHIVE = "/run/storm/archive"
_NO_ARCHIVING = "postgresql/no-archiving"
_AS_POSTGRES = ("runuser", "-u", "postgres", "--")
_ACCESS = """
host replication pcsx_replication all scram-sha-256
host postgres pcsx_replication all scram-sha-256
host app app all scram-sha-256
"""
_PGBACKREST_SETTINGS = f"""
[global]
repo1-path={_ARCHIVE}/repository
repo1-retention-full=1
compress-type=lz4
start-fast=y
lock-path={_SOCKETS}/pgbackrest
log-path={_ARCHIVE}
spool-path=/run/data/postgresql/spool

[global:archive-push]
archive-async=y

[db]
pg1-path={DATA}
pg1-socket-path={_SOCKETS}
"""
_FILL_SLOTS = """
SELECT pg_create_physical_replication_slot('storm_' || md5(random()::text), true)
FROM generate_series(
    1, current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots)
)"""
_DROP_SLOTS = (
    "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "
    "WHERE slot_name LIKE 'storm%'"
)


@dataclass(frozen=True)
class Programs:
    """The directories of the programs that a run uses."""

    postgresql: Path
    pgbackrest: Path


def install_programs(version: str) -> Programs:
    """Install PostgreSQL *version* and a pgBackRest that supports it, unless they are there."""
    scripts = Path(__file__).resolve().parents[2] / ".ci"

    def install(script: str, name: str) -> str:
        return subprocess.check_output([scripts / script, name], text=True).strip()

    install("install", "postgresql")  # for its account and the clients
    install("install", "pgbackrest")
    pgbackrest = "/usr/bin" if version == "15" else install("install-postgresql", "pgbackrest")
    return Programs(Path(install("install-postgresql", version)), Path(pgbackrest))


def sql(node: Node, text: str, port: int = 5432) -> str | None:
    """Run SQL on one server as the superuser; return the output, or None if it fails."""
    server = f"host={_SOCKETS} port={port} dbname=app"
    status, out = node.run(
        *_AS_POSTGRES, "env", "-C", "/", PSQL, "-XAtq", server, "-c", text, seconds=20
    )
    return None if status else out.strip()


def rows_on(node: Node, port: int = 5432) -> set[int] | None:
    """Return the ids in the clients' table on one server, or None if it does not answer."""
    ids = sql(node, "SELECT id FROM seen", port)
    return None if ids is None else set(map(int, ids.split()))


class Dba:
    """Acts on the servers behind the cluster's back, and makes the decisions that it asks for."""

    def __init__(self, lab: Lab, programs: Programs) -> None:
        self._lab = lab
        self._archive = lab.place / "archive"
        self._bindir = programs.postgresql
        self._pgbackrest = (
            f"{programs.pgbackrest}/pgbackrest --config={_ARCHIVE}/pgbackrest.conf --stanza=db"
        )
        self.tampered: Node | None = None
        """The node whose server was started or promoted by hand in this round."""
        self.acknowledged: set[int] = set()
        """The rows that such servers have acknowledged to the administrator."""
        self._gaps_before_loss: set[Path] | None = None
        """If the primary's data was replaced in this round, the gaps that were on record before."""

    def _run(self, node: Node, script: str) -> tuple[int, str]:
        self._lab.history.note(node.name, f"dba {script[:100]}")
        prelude = f"cd /; export PATH={self._bindir}:$PATH PGHOST={_SOCKETS}"
        return node.run(*_AS_POSTGRES, "sh", "-ec", f"{prelude}; {script}", seconds=180)

    def _shell(self, node: Node, script: str) -> bool:
        return not self._run(node, script)[0]

    def must(self, node: Node, script: str) -> None:
        """Run a script as postgres, which has to succeed."""
        status, text = self._run(node, script)
        assert not status, f"{script}: {text}"

    def prepare_machines(self, version: str) -> None:
        """Before the nodes boot, create directories, and put *version* where the agent looks."""
        self._lab.place.chmod(0o711)
        disks = [node.disks[name] for node in self._lab.nodes for name in ("data", "wal")]
        for directory in (self._archive, *(disk.path / "postgresql" for disk in disks)):
            directory.mkdir()
            shutil.chown(directory, "postgres")
        # On the host's disk, a backup would spend minutes in fsync.
        sh("mount", "-t", "tmpfs", "tmpfs", self._archive)
        (self._archive / "pgbackrest.conf").write_text(_PGBACKREST_SETTINGS)
        installed = Path("/usr/lib/postgresql")
        added = self._lab.place / "versions"
        if not self._bindir.is_relative_to(installed):
            added.mkdir()
            (added / version.removesuffix("-rpm")).symlink_to(self._bindir.parent)
            sh(
                "mount",
                "-t",
                "overlay",
                "overlay",
                "-o",
                f"lowerdir={added}:{installed}",
                installed,
            )

    def create_database(self, node: Node) -> None:
        """Create a database for the cluster to adopt, with its WAL on a disk of its own."""
        self.must(node, f"initdb -N -k -A peer --auth-host=scram-sha-256 -D {DATA} --waldir={_WAL}")
        archive_command = (
            f"while [ -e {_ARCHIVE}/slow ]; do sleep 0.2; done; "
            f"test ! -e /run/data/{_NO_ARCHIVING} && {self._pgbackrest} archive-push %p"
        )
        with node.path(f"{DATA}/postgresql.conf").open("a") as file:
            file.write(f"unix_socket_directories = '{_SOCKETS}'\n")
            file.write(f"archive_mode = on\narchive_command = '{archive_command}'\n")
        with node.path(f"{DATA}/pg_hba.conf").open("a") as file:
            file.write(_ACCESS)
        self.must(node, f"sync --file-system {DATA} {_WAL}")
        self.must(node, f"{self._pgbackrest} --no-online stanza-create")

    def take_first_backup(self, primary: Node) -> None:
        """Take a base backup that needs the archive for all of its WAL."""
        self.must(primary, f"{self._pgbackrest} --type=full backup")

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
                gaps = self._archive_gaps()
                powered_off = chance.choice(([anyone], self._lab.nodes))
                if self._put_back_older_data(anyone, powered_off) and anyone is primary:
                    self._gaps_before_loss = gaps
        return kind

    def _run_by_hand(self, node: Node, script: str) -> None:
        self.tampered = node
        # Two primaries that share an archive spoil it, and no cluster can prevent that.
        (node.disks["data"].path / _NO_ARCHIVING).touch()
        sh("sync", node.disks["data"].path / "postgresql")
        id = -time.time_ns()
        if self._shell(node, f"{script}; psql -d app -c 'INSERT INTO seen VALUES ({id})'"):
            self.acknowledged.add(id)

    def _put_back_older_data(self, node: Node, powered_off: list[Node]) -> bool:
        """Replace the data of *node* with a backup; return False if no backup could be taken."""
        backup = f"rm -rf {DATA}.backup; pg_basebackup -c fast -D {DATA}.backup"
        if not self._shell(node, backup):
            return False
        time.sleep(5)
        for machine in powered_off:
            machine.power("cut", mains=False)
        self._lab.history.note(node.name, "dba puts older data back")
        data = node.disks["data"].path / "postgresql/db"
        shutil.rmtree(data)
        data.with_name("db.backup").rename(data)
        wal = node.disks["wal"].path / "postgresql/wal"
        shutil.rmtree(wal)
        sh("mv", data / "pg_wal", wal)
        (data / "pg_wal").symlink_to(_WAL)
        sh("sync", "--file-system", data, wal)
        for machine in powered_off:
            machine.power("cut", mains=True)
        return True

    # --- daily work, among the faults

    def change_parameters(self, chance: random.Random, node: Node) -> None:
        """Change a limit that standbys must not have lower than their primary."""
        setting = f"max_connections={chance.choice((80, 100, 130))}"
        if chance.random() < 0.3:
            sql(node, f"ALTER SYSTEM SET {setting}")
        elif not node.pcsx(f"postgresql set {setting}", 15)[0] and chance.random() < 0.7:
            node.pcsx("postgresql restart", 30)

    @contextlib.contextmanager
    def slow_archiver(self) -> Iterator[None]:
        """Have every `archive_command` hang."""
        (self._archive / "slow").touch()
        yield
        (self._archive / "slow").unlink(missing_ok=True)

    @contextlib.contextmanager
    def lost_repository(self, node: Node) -> Iterator[None]:
        """Hide the repository from *node*, at most until it reboots."""
        node.run("mount", "-t", "tmpfs", "-o", "ro", "tmpfs", f"{_ARCHIVE}/repository")
        yield
        node.run("umount", "--lazy", f"{_ARCHIVE}/repository")

    def fill_slots(self, node: Node) -> bool:
        """Use up the replication slots of one server, until `drop_slots`."""
        return sql(node, _FILL_SLOTS) is not None

    # --- afterwards

    def drop_slots(self) -> bool:
        """Try to drop the administrator's slots; return whether no server had any left.

        A replica may copy a slot again just after it was dropped, and then become the primary.
        """
        slots = "postgresql/db/pg_replslot/storm*"
        nodes = [node for node in self._lab.nodes if any(node.disks["data"].path.glob(slots))]
        for node in nodes:
            sql(node, _DROP_SLOTS)
        return not nodes

    def decide(self, primary: Node) -> str:
        """Rescue the rows of the tampered server if it is kept, and rejoin it; else say why not."""
        for line in primary.run(PCSX, "postgresql", "status", seconds=20)[1].splitlines():
            if "its data has been preserved" not in line:
                continue
            node = self._lab[line.partition(":")[0]]
            if node is not self.tampered:
                return f"{node.name} is kept, although nobody has touched it"
            if (rows := rows_on(node)) is None:
                return f"{node.name} is kept, and cannot be read"
            if (primary_rows := rows_on(primary)) is None:
                return f"the primary on {primary.name} cannot be read"
            stray = ",".join(f"({id})" for id in rows - primary_rows)
            if not stray or sql(primary, f"INSERT INTO seen VALUES {stray}") is not None:
                primary.pcsx(f"postgresql rejoin {node.name}", 20)
        return ""

    def finish_restart(self) -> None:
        """Restart the servers if a change of parameters is still waiting for that."""
        node = self._lab.nodes[0]
        if "pending restart" in node.run(PCSX, "postgresql", "status", seconds=20)[1]:
            node.pcsx("postgresql restart")

    def _archive_gaps(self) -> set[Path]:
        disks = (node.disks["data"].path for node in self._lab.nodes)
        return {file for disk in disks for file in disk.glob("postgresql/db.pcsx/archive-gap*")}

    def _dismiss_gaps_of_lost_primary(self) -> None:
        """Remove the warnings that the manual says will remain after a primary has lost its data.

        What it had archived was noted only in that data. The manual also asks for a new base
        backup. Without one, the restore at the end still fails if the archive has a real gap.
        """
        if self._gaps_before_loss is not None:
            for file in self._archive_gaps() - self._gaps_before_loss:
                self._lab.history.note("lab", f"dba removes {file}")
                file.unlink(missing_ok=True)
        self._gaps_before_loss = None

    def tidy_up(self) -> None:
        """End a round: allow archiving again, and remove the data that rebuilds have saved."""
        self.tampered = None
        self._dismiss_gaps_of_lost_primary()
        for node in self._lab.nodes:
            (node.disks["data"].path / _NO_ARCHIVING).unlink(missing_ok=True)
            for pattern in ("db.old-*", "db.wal-*"):
                for path in node.disks["data"].path.glob(f"postgresql/{pattern}"):
                    shutil.rmtree(path)
            sh("sync", "--file-system", node.disks["data"].path)

    def restore(self, primary: Node) -> set[int]:
        """Recover the first backup from the archive; return its rows."""
        last = sql(primary, "SELECT pg_walfile_name(pg_switch_wal() - 1)")
        assert last, "the primary does not answer"

        def is_archived() -> bool:
            queued = self._lab.place.glob("*/data/disk/postgresql/db.pcsx/archive-queue/*")
            return any(self._archive.glob(f"repository/archive/db/*/*/{last}-*")) and not any(
                queued
            )

        until(is_archived, 90)
        restored = f"{_ARCHIVE}/restored"
        port = 5433
        options = f"-p {port} -h localhost -F --hot-standby=off --logging-collector=off"
        self.must(primary, f"{self._pgbackrest} --pg1-path={restored} --archive-mode=off restore")
        self._shell(primary, f"pg_ctl -D {restored} -l {restored}.log -o '{options}' start")
        until(lambda: sql(primary, "SELECT 1", port), 180, 1)
        rows = rows_on(primary, port)
        assert rows is not None, "the restored server does not answer"
        return rows
