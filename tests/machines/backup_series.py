"""Back up a database under a writer: `python -m tests.machines.backup_series sqlite --count 20`.

Each backup is restored with plain restic. It must pass the database's own check, and have every
write that was acknowledged before it began. As a control, restic also reads SQLite's live files
without a snapshot, which must give a bad backup.
"""

import argparse
from typing import Final, NamedTuple

from tests.machines import container_support
from tests.machines.backup_support import PASSWORD_FILE, VAULT, VIP, WAIT, with_vault
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S
from tests.machines.volume_support import VolumeCluster, volume_cluster

RESTIC: Final = f"restic --no-cache -q -r {VAULT}/db --password-file {PASSWORD_FILE}"
RESTORED: Final = "/var/tmp/restored"
ACKNOWLEDGED: Final = "/host/acknowledged"
CONTROL: Final = f"{RESTIC} backup /srv/db || [ $? = 3 ]"
"""restic saves its snapshot although SQLite's journal has vanished, but exits with 3."""


class Database(NamedTuple):
    """Shell lines for the active node. The numbers are written in order, beginning with 1."""

    prepares: str
    recipe: str
    creates: str
    writes: str
    """It commits `$n`."""
    counts: str
    """It checks the restored files, and prints how many numbers they have, and the highest."""


_SQLITE = "sqlite3 /srv/db/a.db"
_MARIADB = f"mariadb --socket={RESTORED}/socket -N"
DATABASES: Final = {
    "sqlite": Database(
        prepares=":",
        recipe="command='/bin/sleep infinity' data=/srv/db size=256M",
        creates=f"{_SQLITE} 'create table t (n, pad); insert into t select 0, randomblob(3e7)'",
        # The first and the last page change together, so a torn copy has two different counts.
        writes=(
            f'{_SQLITE} "begin; insert into t values ($n, randomblob(9000)); '
            'pragma user_version=$n; commit"'
        ),
        counts=(
            f"sqlite3 -separator ' ' {RESTORED}/srv/db/a.db \"select count(*) - 1, max(n) from t "
            "having (select * from pragma_integrity_check) = 'ok' "
            'and (select * from pragma_user_version) = max(n)"'
        ),
    ),
    "mariadb": Database(
        prepares=(
            "printf '[mysqld]\\ninnodb_buffer_pool_size_max=128M\\n' "
            ">/etc/mysql/mariadb.conf.d/99-test.cnf; systemctl disable --now mariadb"
        ),
        recipe="unit=mariadb data=/var/lib/mysql size=400M",
        creates="mariadb -e 'create schema shop; create table shop.t (n int primary key)'",
        writes='mariadb -e "insert into shop.t values ($n)"',
        counts=(
            f"chmod -R a+rX {RESTORED}; chown mysql {RESTORED}; mariadbd --user=mysql "
            f"--datadir={RESTORED}/var/lib/mysql --socket={RESTORED}/socket --skip-networking "
            f"--pid-file={RESTORED}/pid >/dev/null 2>&1 & "
            f"until {_MARIADB} -e 'do 1' 2>/dev/null; do kill -0 $! || exit; sleep 1; done; "
            f"{_MARIADB} -e 'check table shop.t extended' | grep -q 'OK$' && "
            f"{_MARIADB} -e 'select count(*), max(n) from shop.t'; kill $!; wait"
        ),
    ),
    "stack": Database(
        prepares=":",
        recipe=f"compose={container_support.FILE} ip={VIP} port=80 data=all size=128M",
        creates=":",
        writes=f'sleep .3; busybox wget -qO- http://{VIP}/cgi-bin/order | grep -q "^:$n"',
        counts=(
            f"cd {RESTORED}/var/lib/*/shop/volumes/shop_orders/appendonlydir && "
            "echo y | redis-check-aof --fix *.manifest >/dev/null && "
            "n=$(cat *.incr.aof | grep -ci ^incr) && echo $n $n"
        ),
    ),
}


class BackupSeries:
    def __init__(self, cluster: VolumeCluster, database: Database) -> None:
        self.cluster = cluster
        self.database = database

        cluster.machines.everywhere(database.prepares)
        cluster.run(f"pcsx app secret set db BACKUP_PASSWORD <{PASSWORD_FILE}")
        backup = f"backup='to={VAULT}/db schedule=@yearly test_every=0'"
        cluster.run(f"pcsx recipe app db {database.recipe} {backup} source=n1 {WAIT}")

        loop = (
            f"for n in $(seq 999999); do {database.writes} || exit; echo $n >>{ACKNOWLEDGED}; done"
        )
        cluster.machines.put("/root/write", f"#!/bin/sh\n{loop}\n", ["n1"])
        cluster.run(f"{database.creates} && touch {ACKNOWLEDGED} && systemd-run /root/write", "n1")

    def count_acknowledged(self) -> int:
        return (self.cluster.machines.folder("n1") / "acknowledged").read_text().count("\n")

    def is_good(self, command: str) -> bool:
        """Return whether the backup that *command* takes passes its check and lacks no write."""
        earlier = self.count_acknowledged()
        until(lambda: self.count_acknowledged() > earlier, PATIENCE_S, "the writer is writing", 0.2)

        before = self.count_acknowledged()
        self.cluster.run(command, "n1")
        self.cluster.run(f"rm -rf {RESTORED}; {RESTIC} restore latest --target {RESTORED}", "n1")

        output = self.cluster.machines.run("n1", self.database.counts, check=False).out
        print(f"{before} were acknowledged, and the backup has: {output.strip()}", flush=True)
        counts = output.split()
        return len(counts) == 2 and counts[0] == counts[1] and int(counts[0]) >= before


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("database", choices=DATABASES)
    parser.add_argument("--count", type=int, default=20)
    arguments = parser.parse_args()

    is_stack = arguments.database == "stack"
    name = f"series-{arguments.database}"
    machines = (
        container_support.container_cluster(name, is_light=False)
        if is_stack
        else volume_cluster(name)
    )
    with machines as cluster, with_vault(cluster):
        if is_stack:
            container_support.install_engine(cluster.machines, "docker")
        series = BackupSeries(cluster, DATABASES[arguments.database])

        good = sum(series.is_good("pcsx backup now db") for _ in range(arguments.count))
        print(f"{good} of {arguments.count} backups are good.")
        assert good == arguments.count

        if arguments.database == "sqlite":
            controls = (series.is_good(CONTROL) for _ in range(10))
            assert not all(controls), "this check would not notice a bad backup"
            print("Without a snapshot, a backup is bad.")


if __name__ == "__main__":
    main()
