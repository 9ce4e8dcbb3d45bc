"""The page on PostgreSQL, with a client that writes, through moves, power cuts and lost disks."""

import re
import shlex
import time

import pytest

from tests.figures import Figure
from tests.machines import readme
from tests.machines.postgresql import PATIENCE_S, Database, Writer
from tests.machines.postgresql_support import DATA, database, others, writer
from tests.machines.rig import until

__all__ = ["database", "writer"]  # fixtures

pytestmark = pytest.mark.live


def test_the_recipe_is_repeated_without_a_change_and_shows_no_password(database: Database):
    cluster = database.cluster
    recipe = next(line for _, line in readme.page("services/postgresql") if "recipe run" in line)
    assert '"changed": false' in cluster.run(f"{recipe} --idempotent --json")
    password = cluster.run(f"cut -d: -f5 {DATA}.pcsx/password").strip()
    shown = (
        f"pcsx status --full; pcsx history; journalctl --no-pager; ps axww; cat {DATA}.pcsx/log/*"
    )
    assert len(password) > 20 and password not in cluster.run(shown)


@pytest.mark.gate
def test_a_switchover_keeps_the_former_primary_as_a_replica(
    database: Database, writer: Writer, figure: Figure
):
    before = database.primary()
    began = time.monotonic()
    target = others(database, before)[0]
    database.cluster.run(f"pcsx resource move db {target} --promoted --wait")
    writer.wait_for_a_row()
    figure("PostgreSQL", "no write in a switchover", writer.longest_gap_s(began))
    assert database.wait_until_whole() == target
    database.cluster.run("pcsx resource clear db")
    assert database.cluster.machines.run(before, f"ls -d {DATA}.old*", check=False).status


@pytest.mark.gate
def test_a_primary_that_lost_power_is_replaced_and_rejoins(
    database: Database, writer: Writer, figure: Figure
):
    lost = database.primary()
    began = time.monotonic()
    with database.machines.unplugged(lost):
        writer.wait_for_a_row()
        figure("PostgreSQL", "no write after a power cut", writer.longest_gap_s(began))
    assert database.wait_until_whole() != lost


def test_a_primary_with_rows_of_its_own_is_rewound(database: Database, writer: Writer):
    lost = database.primary()
    machines = database.machines
    for node in others(database, lost):
        machines.run(node, "kill -STOP $(pgrep -f '[w]alreceiver')")
    machines.run(lost, "kill -STOP $(pgrep -f '[w]alsender')")
    database.sql(lost, "SET synchronous_commit = local; INSERT INTO seen VALUES (-1); CHECKPOINT")
    with machines.unplugged(lost):
        for node in others(database, lost):
            machines.run(node, "kill -CONT $(pgrep -f '[w]alreceiver')")
        writer.wait_for_a_row()
    database.wait_until_whole()
    assert -1 not in database.rows(lost)
    machines.run(lost, f"test -e {DATA}.pcsx/rewound && ls {DATA}.wal-*/0* && ! ls -d {DATA}.old*")


def test_a_replica_that_is_behind_fetches_the_rest_before_its_promotion(
    database: Database, writer: Writer
):
    lost = database.primary()
    machines = database.machines
    behind, ahead = others(database, lost)
    database.cluster.run(
        f"pcsx constraint location db rule constraint-id=second role=Promoted score=500 "
        f"'#uname' eq {behind} --wait"
    )
    pid = database.sql(
        lost, f"SELECT pid FROM pg_stat_replication WHERE application_name='{behind}'"
    )
    machines.run(lost, f"kill -STOP {pid}")
    writer.wait_for_a_row()
    writer.wait_for_a_row()
    assert database.rows(ahead) - database.rows(behind)
    with machines.unplugged(lost):
        writer.wait_for_a_row()
        assert database.primary() == behind
    database.cluster.run("pcsx constraint delete second", behind)


def test_nobody_is_promoted_while_the_only_node_with_all_commits_is_away(
    database: Database, writer: Writer
):
    alone = database.primary()
    cluster = database.cluster
    replicas = others(database, alone)
    cluster.run(f"pcsx node standby {' '.join(replicas)} --wait")
    until(
        lambda: "no replica is guaranteed" in database.health()[alone], PATIENCE_S, "status warns"
    )
    writer.wait_for_a_row()
    with database.machines.unplugged(alone):
        until(lambda: cluster.online() == replicas, PATIENCE_S, "it is lost")
        until(lambda: cluster.fenced()[:1] == [alone], PATIENCE_S, "it is fenced")
        cluster.run(f"pcsx node unstandby {' '.join(replicas)}", replicas[0])
        waits = f"is waiting for {alone}"
        until(lambda: sum(waits in x for x in database.health().values()) == 2, PATIENCE_S, waits)
        assert not database.primary()
    database.wait_until_whole()


def test_a_replica_without_its_directory_is_copied_and_a_foreign_one_is_kept(
    database: Database, writer: Writer
):
    node = others(database, database.primary())[0]
    cluster = database.cluster
    cluster.run(f"pcsx node standby {node} --wait")
    cluster.run(f"rm -r {DATA} && cp -a /var/lib/postgresql/*/main {DATA}", node)
    cluster.run(f"pcsx node unstandby {node}")
    until(
        lambda: "contains a different database" in cluster.run("pcsx status || :"),
        PATIENCE_S,
        "refused",
    )
    cluster.run(f"mv {DATA} {DATA}.foreign && pcsx resource cleanup db", node)


def test_a_replica_with_a_damaged_log_is_copied_again_whatever_its_language(
    database: Database, writer: Writer
):
    node = others(database, database.primary())[0]
    cluster = database.cluster
    cluster.run(f"pcsx node standby {node} --wait")
    cluster.run("ln -sfn C.utf8 /usr/lib/locale/de_DE.utf8", node)
    cluster.run(f"echo \"lc_messages = 'de_DE.UTF-8'\" >>{DATA}/postgresql.conf", node)
    cluster.run(f"echo damage | tee {DATA}/pg_wal/*.history", node)
    cluster.run(f"pcsx node unstandby {node} --wait")
    database.wait_until_whole()
    assert len(cluster.run(f"ls -d {DATA}.old* && rm -r {DATA}.old*", node).split()) == 1
    cluster.run(f"sed -i /de_DE/d {DATA}/postgresql.conf", node)


def test_a_copy_that_does_not_start_is_not_made_again(database: Database, writer: Writer):
    primary = database.primary()
    cluster = database.cluster
    node = others(database, primary)[0]
    cluster.run(f"pcsx node standby {node} --wait")
    cluster.run(f"echo 'shared_buffers = many' >>{DATA}/postgresql.conf", primary)
    # Without its own directory, the agent has no valid configuration to fall back on.
    cluster.run(f"rm -r {DATA} {DATA}.pcsx && pcsx node unstandby {node}", node)
    until(lambda: "did not start" in database.health().get(node, ""), PATIENCE_S, "it fails")
    cluster.machines.everywhere(f"sed -i '/= many/d' {DATA}/postgresql.conf")
    database.wait_until_whole()
    assert database.machines.run(node, f"ls -d {DATA}.old*", check=False).status


def test_a_copy_whose_source_loses_power_goes_on_from_the_next_primary(
    database: Database, writer: Writer
):
    lost = database.primary()
    cluster = database.cluster
    node = others(database, lost)[0]
    cluster.run(f"pcsx node standby {node} --wait")
    cluster.run("kill -STOP $(pgrep -f '[c]heckpointer')", lost)  # the copy waits for it
    cluster.run(f"rm -r {DATA} && pcsx node unstandby {node}", node)
    waits = "SELECT 1 FROM pg_stat_progress_basebackup"
    until(lambda: database.sql(lost, waits), PATIENCE_S, "the copy has begun")
    with database.machines.unplugged(lost):
        until(lambda: "up to date" in database.health().get(node, ""), PATIENCE_S, "it replicates")


def test_a_primary_whose_disk_is_full_does_not_keep_the_others_waiting(
    database: Database, writer: Writer
):
    full = database.primary()
    cluster = database.cluster
    log = f"{DATA}/pg_wal"
    cluster.run("pcsx resource disable db --wait")
    size = f"$(($(du -sm {log} | cut -f1) + 8))m"
    move = f"mount -t tmpfs -o size={size} tmpfs /mnt && cp -a {log}/. /mnt"
    cluster.run(f"{move} && mount --bind /mnt {log} && umount /mnt", full)
    cluster.run("pcsx resource enable db")
    writer.wait_for_a_row()
    assert database.primary() != full
    until(lambda: "MB free" in database.health().get(full, ""), PATIENCE_S, "status has the reason")
    cluster.run(f"pcsx node standby {full} --wait")
    cluster.run(f"umount {log} && rm -r {DATA} && pcsx node unstandby {full}", full)


def test_a_killed_primary_and_a_loss_of_all_power_need_no_hand(database: Database, writer: Writer):
    machines = database.machines
    fenced = database.cluster.fenced()
    machines.run(database.primary(), f"kill -KILL $(head -1 {DATA}/postmaster.pid)")
    until(lambda: database.cluster.status()["failures"], PATIENCE_S, "the crash is seen")
    database.wait_until_whole()
    assert database.cluster.fenced() == fenced
    writer.wait_for_a_row()
    for node in machines.nodes:
        machines.cut_power(node)
    for node in machines.nodes:
        machines.power_on(node)


def test_an_async_switchover_loses_nothing_while_another_replica_is_stuck(
    database: Database, writer: Writer
):
    cluster = database.cluster
    before = database.primary()
    stuck, target = others(database, before)
    cluster.run("pcsx resource update db-server mode=async --wait")
    until(lambda: "asynchronous" in database.health()[before], PATIENCE_S, "the mode applies")
    database.machines.run(stuck, "kill -STOP $(pgrep -f '[w]alreceiver')")
    try:
        writer.wait_for_a_row()
        cluster.run(f"pcsx resource move db {target} --promoted --wait")
        writer.wait_for_a_row()
        assert database.primary() == target
    finally:
        database.machines.run(stuck, "kill -CONT $(pgrep -f '[w]alreceiver')", check=False)
        cluster.run("pcsx resource clear db; pcsx resource update db-server mode=sync --wait")


def test_strict_writes_wait_for_a_replica_and_force_promotes_one_that_is_behind(database: Database):
    cluster = database.cluster
    alone = database.wait_until_whole()
    replicas = others(database, alone)
    cluster.run("pcsx resource update db-server mode=strict --wait")
    cluster.run(f"pcsx node standby {' '.join(replicas)} --wait --force")
    until(
        lambda: "writes are blocked" in database.health()[alone], PATIENCE_S, "status is critical"
    )
    insert = "cd /; timeout 2 runuser -u postgres -- psql app -c 'INSERT INTO seen VALUES (-2)'"
    assert database.machines.run(alone, insert, check=False).status == 124
    cluster.run("pcsx resource update db-server mode=sync --wait")
    cluster.run("pcsx resource restart db --wait")  # a timeline that the replicas never see
    assert database.sql(alone, "INSERT INTO seen VALUES (-3) RETURNING id") == "-3"
    with database.machines.unplugged(alone):
        until(lambda: cluster.online() == replicas, PATIENCE_S, "it is lost")
        cluster.run(f"pcsx node unstandby {' '.join(replicas)}", replicas[0])
        until(
            lambda: "is waiting for" in database.health().get(replicas[1], ""),
            PATIENCE_S,
            "it waits",
        )
        cluster.run(f"pcsx node attribute {replicas[1]} db-server-force=yes", replicas[0])
        until(lambda: database.primary() == replicas[1], PATIENCE_S, "it is promoted")
    database.wait_until_whole()
    assert -3 not in database.rows(alone)
    assert database.machines.run(alone, f"ls -d {DATA}.old*", check=False).status, "it is rewound"
    assert "force" not in cluster.run("pcsx node attribute")


def test_an_existing_database_is_adopted(database: Database):
    cluster = database.cluster
    machines = database.machines
    cluster.run("pcsx resource delete db-ip db --wait")
    version = cluster.run("ls /etc/postgresql").strip()
    cluster.run(f"systemctl start postgresql@{version}-main")
    until(lambda: database.sql("n1", "SELECT 1", "postgres"), 60, "the package's server runs")
    database.sql("n1", "CREATE TABLE old AS SELECT 42", "postgres")
    cluster.run("systemctl stop postgresql")
    recipe = next(line for _, line in readme.page("services/postgresql") if "first=" in line)
    recipe = recipe.replace("/17/", f"/{version}/")
    for fix, nodes in (
        (r"pcsx property unset [\w-]+", ["n1"]),
        (r"mv \S+ \S+\.old", ["n2", "n3"]),
    ):
        machines.everywhere(re.search(fix, machines.run("n1", recipe, check=False).out)[0], nodes)
    refused = machines.run("n1", recipe, check=False).out
    file, *lines = re.search(r"lines to (\S+): (.*?sha-256); (.*?sha-256)", refused).groups()
    machines.everywhere(f"printf '%s\\n' {shlex.join(lines)} >>{file}")
    cluster.run(recipe)
    database.wait_until_whole()
    assert database.sql("n3", "SELECT * FROM old", "postgres") == "42"
