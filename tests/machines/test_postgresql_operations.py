"""A DBA's work by the manual: settings, restarts, slots, backups and upgrades.

One cluster adopts a running PostgreSQL 15, and is upgraded to 17 by the manual after the first
test. The agent's own tests cover the other differences between versions (`.ci/postgresql`).
"""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.machines.pages import fenced_cluster, follow, section
from tests.machines.postgresql import ADDRESS, PATIENCE_S, Database, Writer
from tests.machines.rig import until

pytestmark = pytest.mark.live

MAIN = "services/postgresql"
BACKUP = "services/postgresql-backup-upgrade"
FAILOVER = "services/postgresql-failover"
SETTINGS = "services/postgresql-settings"
DATA = "/var/lib/postgresql/db"
STARTED = "SELECT pg_postmaster_start_time()"
EXISTING = f"""set -e; cd /; bin=/usr/lib/postgresql/15/bin
sudo -u postgres $bin/initdb -N -D {DATA} -k -E UTF8 --locale=C.UTF-8 -A peer --auth-host=md5
echo 'password_encryption = md5' >>{DATA}/postgresql.conf
printf 'host %s all samenet md5\\n' all >>{DATA}/pg_hba.conf
printf 'host %s pcsx_replication all scram-sha-256\\n' replication postgres >>{DATA}/pg_hba.conf
sudo -u postgres $bin/pg_ctl start -D {DATA} -l /tmp/by-hand.log
sudo -u postgres psql -c 'CREATE UNLOGGED TABLE cache AS SELECT 42'"""


def version_of(database: Database) -> str:
    return database.cluster.run(f"cat {DATA}/PG_VERSION").strip()


def run_section(database: Database, page: str, heading: str, **replacements: str) -> str:
    commands = section(page, heading)
    for old, new in replacements.items():
        commands = [(where, line.replace(old, new)) for where, line in commands]
    return follow(database.cluster, commands)


def promote(database: Database, node: str) -> None:
    if database.wait_until_whole() != node:
        database.cluster.run(f"pcsx resource move db {node} --promoted --wait")
        database.cluster.run("pcsx resource clear db --wait")
        assert database.wait_until_whole() == node


def everywhere(database: Database, query: str) -> set[str]:
    return {database.sql(node, query) for node in database.machines.nodes}


def wait_for_health(database: Database, node: str, text: str) -> None:
    until(lambda: text in database.health().get(node, ""), 60, f"{node} reports {text}")


@pytest.fixture(scope="module")
def adopted(deb: Path) -> Iterator[Database]:
    packages = "postgresql pgbackrest bookworm:postgresql-15"
    with fenced_cluster(
        deb, "postgresql-dba", light=True, release=13, packages=packages
    ) as cluster:
        database = Database(cluster)
        if "db-server" not in cluster.run("pcsx status --full"):
            cluster.run("install -d -o postgres /shared/backup")
            cluster.machines.everywhere("ln -s /shared/backup /srv/backup")
            cluster.run(EXISTING)
            cluster.run(f"pcsx recipe run postgresql id=db ip={ADDRESS} first=n1 --wait")
            assert database.wait_until_whole() == "n1"
            assert not cluster.status()["failures"]
            assert database.sql("n1", "TABLE cache", "postgres") == "42"
            database.make_table()
            run_section(database, BACKUP, "Set up pgBackRest")
        yield database


def upgrade_to_17(database: Database) -> None:
    promote(database, "n1")
    database.sql("n1", "INSERT INTO seen VALUES (15)")
    rows = database.rows("n1")
    run_section(database, BACKUP, "Major upgrade")
    database.wait_until_whole()
    assert everywhere(database, "SELECT left(version(), 13)") == {"PostgreSQL 17"}
    assert database.rows("n3") == rows


@pytest.fixture
def database(adopted: Database, request: pytest.FixtureRequest) -> Iterator[Database]:
    """The database with its primary on n1. No test may cause a failed action."""
    if version_of(adopted) != getattr(request, "param", "17"):
        upgrade_to_17(adopted)
    promote(adopted, "n1")
    adopted.cluster.run("pcsx resource cleanup --wait")
    yield adopted
    assert not adopted.cluster.status()["failures"]


@pytest.mark.parametrize("database", ["15", "17"], indirect=True)
def test_slots_survive_a_failover_or_status_warns(database: Database):
    cluster = database.cluster
    syncs = version_of(database) == "17"
    slots = (
        "SELECT slot_name FROM pg_replication_slots WHERE slot_name !~ '^pcsx' AND NOT temporary"
    )
    consume = (
        "SELECT count(*) FROM pg_logical_slot_get_binary_changes("
        "'cdc', NULL, NULL, 'proto_version', '1', 'publication_names', 'everything')"
    )
    database.sql("n1", "CREATE PUBLICATION everything FOR ALL TABLES")
    option = {} if syncs else {", failover => true": "", "=logical": "=logical --force"}
    run_section(database, SETTINGS, "Replication slots", **option)
    database.sql("n1", "SELECT pg_create_physical_replication_slot('barman', true)")
    if not syncs:
        wait_for_health(database, "n1", "cdc will not survive a failover")
        database.sql("n1", "SELECT pg_drop_replication_slot('cdc')")

    def are_copied() -> bool:
        database.sql("n1", f"INSERT INTO seen VALUES (0); CHECKPOINT; {consume}")
        return everywhere(database, f"{slots} ORDER BY 1") == {"barman\ncdc" if syncs else "barman"}

    until(are_copied, PATIENCE_S, "the replicas have the slots", 2)
    database.sql("n1", "INSERT INTO seen SELECT generate_series(1, 100)")
    with database.machines.unplugged("n1"):
        until(lambda: database.primary() in ("n2", "n3"), PATIENCE_S, "a replica is promoted")
    primary = database.wait_until_whole()
    assert "barman" in database.sql(primary, slots)
    if syncs:
        assert int(database.sql(primary, consume)) > 100
        synced = "SELECT synced FROM pg_replication_slots WHERE slot_name = 'cdc'"
        until(lambda: database.sql("n1", synced) == "t", PATIENCE_S, "the former primary has it")
    database.sql(primary, f"SELECT pg_drop_replication_slot(slot_name) FROM ({slots}) AS slots")
    until(lambda: everywhere(database, slots) == {""}, PATIENCE_S, "the copies are dropped")
    cluster.run("pcsx postgresql set wal_level= && pcsx postgresql restart")


def test_limits_are_raised_and_lowered_without_a_switchover(database: Database):
    cluster = database.cluster
    started = everywhere(database, STARTED)
    history = "pcsx history --all | grep -c 'db-ip' || :"
    events = cluster.run(history)
    refused = database.machines.run("n2", "pcsx postgresql set work_men=1MB", check=False)
    assert refused.status == 1 and "unrecognized configuration parameter" in refused.out
    assert "restart is required to apply max_connections" in run_section(
        database, SETTINGS, "Server parameters"
    )
    assert everywhere(database, "SHOW work_mem") == {"16MB"}
    assert everywhere(database, STARTED) == started
    wait_for_health(database, "n1", "pending restart for max_connections")
    with Writer(database.machines) as writer:
        writer.wait_for_a_row()
        run_section(database, SETTINGS, "Restart the servers")
        assert everywhere(database, "SHOW max_connections") == {"200"}
        cluster.run("pcsx postgresql set max_connections=60 max_locks_per_transaction=128")
        cluster.run("pcsx postgresql restart")
        writer.wait_for_a_row()
    assert everywhere(database, "SHOW max_connections") == {"60"}
    assert everywhere(database, "SHOW max_locks_per_transaction") == {"128"}
    assert database.wait_until_whole() == "n1" and cluster.run(history) == events
    assert set(writer.acknowledged) <= database.rows("n1")
    assert "reload-agent" not in cluster.run("pcsx resource config db")
    cluster.run("pcsx postgresql set max_connections= max_locks_per_transaction=")
    cluster.run("pcsx postgresql restart")


def test_rules_survive_a_switchover_and_differing_files_are_reported(database: Database):
    rule = "SELECT address FROM pg_hba_file_rules LIMIT 1"
    run_section(database, SETTINGS, "Client authentication")
    promote(database, "n2")
    assert everywhere(database, rule) == {"198.51.100.0"}
    database.cluster.run(f"echo 'local app app trust' >>{DATA}/pg_hba.conf", "n3")
    wait_for_health(database, "n2", "these settings are different on n3: pg_hba.conf")
    shown = json.loads(database.cluster.run("pcsx postgresql show --json"))["data"]
    assert [server["differences"] for server in shown["servers"]] == [[], [], ["pg_hba.conf"]]
    database.cluster.run(f"sed -i '/app trust/d' {DATA}/pg_hba.conf", "n3")


def test_synchronous_standbys_are_counted_and_excluded_without_a_restart(database: Database):
    cluster = database.cluster
    started = everywhere(database, STARTED)
    two, exclude = section(FAILOVER, "Synchronous standbys")
    follow(cluster, [two])
    wait_for_health(database, "n1", "synchronous to n2, n3 (any 2)")
    follow(cluster, [exclude])
    wait_for_health(database, "n1", "synchronous to n2; not waiting for n3")
    wait_for_health(database, "n3", "excluded from failover")
    assert everywhere(database, STARTED) == started
    cluster.run("pcsx resource update db-server synchronous_count= nosync= nofailover= --wait")
    database.wait_until_whole()
    run_section(database, MAIN, "Switchover")
    assert database.wait_until_whole() == "n2"


def test_failover_works_with_a_typo_in_every_file(database: Database):
    machines = database.machines
    machines.everywhere(f"echo typo | tee -a {DATA}/postgresql.conf >>{DATA}/pg_hba.conf")
    wait_for_health(database, "n2", "postgresql.conf line")
    with Writer(machines) as writer, machines.unplugged("n1"):
        writer.wait_for_a_row()
    wait_for_health(database, "n1", "replica, timeline")
    machines.everywhere(f"sed -i '/^typo/d' {DATA}/postgresql.conf {DATA}/pg_hba.conf")
    assert set(writer.acknowledged) <= database.rows(database.wait_until_whole())


def test_replica_is_created_from_a_backup(database: Database):
    database.sql("n1", "CREATE TABLE old AS SELECT 1")
    run_section(database, BACKUP, "Take a backup")
    promote(database, "n2")
    database.sql("n2", "DROP TABLE old; INSERT INTO seen VALUES (-7); SELECT pg_switch_wal()")
    run_section(database, BACKUP, "Create a replica from a backup")
    database.wait_until_whole()
    assert -7 in database.rows("n3")
    log = database.cluster.run(f"tail -n 200 {DATA}.pcsx/log/*; rm -r {DATA}.replaced", "n3")
    assert "restored log file" in log
    assert database.machines.run("n3", f"ls -d {DATA}.old*", check=False).status


def test_point_in_time_recovery_across_a_switchover(database: Database):
    run_section(database, BACKUP, "Take a backup")
    promote(database, "n2")
    database.sql("n2", "INSERT INTO seen VALUES (-8)")
    rows = database.rows("n2")
    target = database.sql("n2", "SELECT clock_timestamp()")
    database.sql("n2", "TRUNCATE seen")
    run_section(database, BACKUP, "Point-in-time recovery", **{"2026-03-01 14:30:00+00": target})
    assert database.wait_until_whole() == "n1"
    assert database.rows("n1") == database.rows("n3") == rows
    database.cluster.run("sudo -u postgres pgbackrest --stanza=db check")
    database.machines.everywhere(f"rm -r {DATA}.before-restore")
    promote(database, "n3")


def test_minor_upgrade_and_resource_restart_keep_primary_and_unlogged_rows(database: Database):
    program = "/usr/lib/postgresql/17/bin/postgres"
    running = f"readlink /proc/$(head -1 {DATA}/postmaster.pid)/exe"
    database.sql("n1", "TRUNCATE cache; INSERT INTO cache VALUES (43)", "postgres")
    # The machines reach no mirror, so the program is replaced as dpkg would replace it.
    database.machines.everywhere(f"cp {program} {program}.new && mv {program}.new {program}")
    run_section(database, BACKUP, "Minor upgrade")
    assert {ran.out.strip() for ran in database.machines.everywhere(running)} == {program}
    database.cluster.run("pcsx resource restart db")
    assert database.wait_until_whole() == "n1"
    assert database.sql("n1", "TABLE cache", "postgres") == "43"
