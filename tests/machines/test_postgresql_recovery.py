"""The page on PostgreSQL's failover: kept data, a new copy, and a forced promotion."""

import pytest

from tests.machines.postgresql import PATIENCE_S, Database, Writer
from tests.machines.postgresql_support import DATA, database, others, writer
from tests.machines.rig import until

__all__ = ["database", "writer"]
pytestmark = pytest.mark.live


def test_replica_promoted_by_hand_is_kept_until_a_rejoin_is_requested(
    database: Database, writer: Writer
):
    primary = database.primary()
    cluster = database.cluster
    node = others(database, primary)[0]
    promote = "psql -d app -c 'SELECT pg_promote()' -c 'INSERT INTO seen VALUES (-4)'"
    cluster.run(f"cd /; runuser -u postgres -- {promote}", node)
    until(lambda: "has 1 commit" in database.health().get(node, ""), PATIENCE_S, "it is kept")
    assert database.primary() == primary and -4 in database.rows(node)
    cluster.run(f"pcsx postgresql rejoin {node} --wait={PATIENCE_S}; pcsx resource cleanup db")
    assert -4 not in database.rows(node)
    cluster.run(f"ls {DATA}.wal-*/0* && rm -r {DATA}.wal-*", node)


def test_reinit_keeps_the_old_directory_with_its_tablespace_and_wal(
    database: Database, writer: Writer
):
    primary = database.primary()
    cluster = database.cluster
    node = others(database, primary)[0]
    cluster.machines.everywhere("install -d -o postgres /srv/space /srv/wal")
    database.sql(primary, "CREATE TABLESPACE space LOCATION '/srv/space'")
    database.sql(primary, "CREATE TABLE apart TABLESPACE space AS SELECT 42")
    until(lambda: database.sql(node, "TABLE apart") == "42", PATIENCE_S, "it is replicated")
    cluster.run(f"pcsx node standby {node} --wait")
    cluster.run(f"mv {DATA}/pg_wal /srv/wal && ln -s /srv/wal/pg_wal {DATA}", node)
    cluster.run(f"pcsx node unstandby {node} --wait")
    database.wait_until_whole()
    cluster.run(f"pcsx postgresql reinit {node} --wait={PATIENCE_S}")
    assert database.sql(node, "TABLE apart") == "42"
    assert cluster.run(f"realpath {DATA}/pg_wal", node).strip() == "/srv/wal/pg_wal"
    # A rewind removes whatever else is in a tablespace's directory.
    assert len(cluster.run("ls /srv/space", node).split()) == 1
    old = f"{DATA}.old-*"
    cluster.run(f"ls {old}/pg_wal/0* {old}/pg_tblspc/*/PG_* && rm -r {old}", node)


def crash_amid_subtransactions(database: Database, primary: str) -> None:
    """Leave every server with a last checkpoint from which no standby can open."""
    savepoints = "SAVEPOINT s; INSERT INTO seen VALUES (-9);" * 70
    session = f"psql -d app -c 'BEGIN; {savepoints}' -c CHECKPOINT -c 'SELECT pg_sleep(600)'"
    database.cluster.run(f"systemd-run --uid=postgres {session}", primary)
    is_asleep = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    until(lambda: database.sql(primary, is_asleep), PATIENCE_S, "the transaction is open")
    redo = "SELECT redo_lsn FROM pg_control_checkpoint()"
    for node in others(database, primary):
        until(
            lambda node=node: (
                database.sql(node, f"CHECKPOINT; {redo}") == database.sql(primary, redo)
            ),
            PATIENCE_S,
            f"{node} has a restartpoint",
        )
    for node in database.machines.nodes:
        database.machines.cut_power(node)


def test_database_returns_from_a_blackout_amid_subtransactions(database: Database, writer: Writer):
    primary = database.primary()
    crash_amid_subtransactions(database, primary)
    for node in database.machines.nodes:
        database.machines.power_on(node)
    writer.wait_for_a_row()
    assert -9 not in database.rows(database.wait_until_whole())


def test_standby_that_cannot_open_is_promoted_by_the_manual(database: Database):
    cluster = database.cluster
    machines = database.machines
    lost = database.wait_until_whole()
    first, second = others(database, lost)
    rows = database.rows(lost)
    crash_amid_subtransactions(database, lost)
    (plug := machines.folder(lost) / "unplugged").touch()
    for node in (first, second):
        machines.power_on(node)

    def output(command: str) -> str:
        return machines.run(first, command, check=False).out

    status = "pcsx postgresql status"
    promote = f"pcsx postgresql promote {first}"
    until(
        lambda: output(status).count("cannot accept connections") == 2,
        PATIENCE_S,
        "status has the reason",
    )
    cluster.run(f"pcsx node standby {second} --wait", first)
    cluster.run(f"cd /; sudo -u postgres /usr/lib/postgresql/*/bin/pg_ctl promote -D {DATA}", first)
    until(lambda: "will continue from" in output(promote), PATIENCE_S, "it can be forced")
    cluster.run(f"{promote} --force --wait={PATIENCE_S}; pcsx node unstandby {second}", first)
    plug.unlink()
    assert database.wait_until_whole() == first and database.rows(lost) == rows
    cluster.run("pcsx resource cleanup db")
    machines.everywhere(f"rm -rf {DATA}.wal-* {DATA}.old-*")


def test_forced_promotion_shows_the_loss_and_saves_the_lost_wal(database: Database):
    cluster = database.cluster
    machines = database.machines
    alone = database.wait_until_whole()
    first, second = others(database, alone)
    cluster.run(f"pcsx node standby {first} --wait")
    assert database.sql(alone, "INSERT INTO seen VALUES (-5) RETURNING id") == "-5"
    cluster.run(f"pcsx node standby {second} --wait")
    assert database.sql(alone, "INSERT INTO seen VALUES (-6) RETURNING id") == "-6"
    with machines.unplugged(alone):
        until(lambda: cluster.online() == [first, second], PATIENCE_S, "it is lost")
        cluster.run(f"pcsx node unstandby {first} {second}", first)

        def preview() -> str:
            return machines.run(first, f"pcsx postgresql promote {first}", check=False).out

        until(lambda: f"additional WAL from {second}" in preview(), PATIENCE_S, "it can be forced")
        assert f"later commits on {alone}" in preview() and not database.primary()
        cluster.run(f"pcsx postgresql promote {first} --force --wait={PATIENCE_S}", first)
    database.wait_until_whole()
    assert database.rows(alone) & {-5, -6} == {-5}
    cluster.run(f"ls {DATA}.wal-*/0* && rm -r {DATA}.wal-*", alone)


def test_old_record_is_not_restored_and_promotes_nobody_if_it_is_put_back(database: Database):
    cluster = database.cluster
    former = database.wait_until_whole()
    cluster.run("pcsx config backup /root/old")
    old = cluster.run("pcsx configure get-property db-server-record").strip()
    cluster.run(f"pcsx node standby {former} --wait")
    until(lambda: database.primary() not in ("", former), PATIENCE_S, "it has failed over")
    database.sql(database.primary(), "INSERT INTO seen VALUES (-8)")
    cluster.run("pcsx resource disable db --wait; pcsx config restore /root/old")
    assert -8 in database.rows(database.wait_until_whole())

    cluster.run("pcsx resource disable db --wait")
    cluster.run(f"pcsx configure set pcsx-postgresql.db-server-record '{old}'")
    cluster.run("pcsx resource enable db")

    def advice() -> set[str]:
        return {health.partition(", run: ")[2] for health in database.health().values()}

    until(lambda: len(advice()) == 1 and "--force" in min(advice()), PATIENCE_S, "it asks")
    assert not database.primary()
    cluster.run(f"{min(advice())} --wait={PATIENCE_S}")
    assert -8 in database.rows(database.wait_until_whole())
