"""Databases come from Patroni and from Sentinel as the manual says, fail over, and leave again.

The machines have no systemd, so signals stand in for `systemctl`. `-s` shows the interruptions.
`PCSX_TEST_PGBENCH_SCALE=69` gives PostgreSQL 1 GB of data.
"""

import os
import shutil
from contextlib import nullcontext

import pytest

from tests.bench.postgresql import PLACE, TIMERS, Patroni
from tests.live.cluster import PCSX, SERVICE
from tests.live.databases import PASSWORD, PATIENCE_S, LabDatabase, LabPostgresql, LabRedis, append
from tests.live.lab import Lab, Machine, until
from tests.services.postgresql.agent.real_node import ACCESS
from tests.services.redis.agent.real_nodes import PROGRAM

pytestmark = [pytest.mark.live, pytest.mark.slow]


def end_process(machine: Machine, words: str, signal_number: int = 15) -> None:
    """End the newest of the machine's processes whose command line contains *words*."""
    pid = max(pid for pid, line in machine.processes().items() if words in line)
    os.kill(pid, signal_number)
    until(lambda: pid not in machine.processes(), PATIENCE_S, f"{words} exits", 0.3)


def is_configured(database: LabDatabase) -> bool:
    return "db-server" in database.pcsx("configure show").out


def fail_and_kill_an_adoption(database: LabDatabase, recipe: str, primary: Machine) -> None:
    rule = f"type filter hook input priority 0; ip daddr {SERVICE} drop;"
    primary.run(f"nft 'table inet wall {{ chain input {{ {rule} }}; }}'")
    with database.writing("failed adoption", primary.address):
        errors = database.pcsx(recipe, check=False).err
        assert "is unreachable" in errors and "is running as before" in errors, errors
        assert not is_configured(database)
    with database.writing("killed adoption", primary.address):
        primary.spawn(f"{PCSX} {recipe}", "recipe.log")
        until(lambda: primary.holds(SERVICE), PATIENCE_S, "the virtual IP starts", 0.2)
        end_process(primary, "recipe run", 9)
        until(lambda: not is_configured(database), PATIENCE_S, "the cluster undoes it", 3)
        until(lambda: not primary.holds(SERVICE), PATIENCE_S, "the virtual IP stops", 0.2)
    primary.run("nft delete table inet wall")
    database.await_copies()


def adopt(database: LabDatabase, recipe: str, primary: Machine) -> None:
    with database.writing("adoption", primary.address):
        print(database.pcsx(f"{recipe} --wait={PATIENCE_S}").err)
    assert database.holder() is primary and not database.cluster.status()["failures"]


def drop_patroni_slots(database: LabDatabase) -> None:
    slots = "FROM pg_replication_slots WHERE slot_name IN ('n1', 'n2', 'n3')"
    assert database.ask(f"SELECT pg_drop_replication_slot(slot_name) {slots}") is not None

    def are_copies_dropped() -> bool:
        hosts = (machine.address for machine in database.lab.machines)
        return all(database.ask(f"SELECT count(*) {slots}", host) == "0" for host in hosts)

    # The replicas' copies lag behind, and one that is promoted meanwhile keeps them.
    until(are_copies_dropped, PATIENCE_S, "the replicas drop their copies of the slots", 1)


def fail_over_and_release(database: LabDatabase) -> None:
    database.await_status("OK")
    # Only PostgreSQL's replication is synchronous, so only it keeps the last writes of a client.
    with database.writing("failover") if database.recipe == "postgresql" else nullcontext():
        database.fail_over()
    database.await_copies()
    assert "pcsx recipe release db" in database.pcsx("cluster destroy lab --all --dry-run").err
    with database.writing("release"):
        print(database.pcsx("recipe release db").out)
    assert not is_configured(database)
    database.pcsx("cluster destroy lab --all")
    database.await_write()
    database.await_copies()


def return_to_patroni(database: LabDatabase) -> None:
    primary = database.holder()
    (replica,) = (m for m in database.lab.machines if m.is_on and m is not primary)
    control = "env -i /usr/bin/patronictl -c /etc/pcsx/p.yml"
    for machine, role in ((primary, "Leader"), (replica, replica.name)):
        for name in ("synchronous_standby_names", "primary_conninfo", "primary_slot_name"):
            database.ask(f"ALTER SYSTEM RESET {name}", machine.address)
        start = "runuser -u postgres -- env -i PATH=/usr/bin:/bin /usr/bin/patroni /etc/pcsx/p.yml"
        machine.spawn(start, "patroni.log")
        until(lambda role=role: role in primary.run(f"{control} list").out, PATIENCE_S, role, 3)
    primary.run(f"{control} resume --wait")
    senders = "SELECT usename, sync_state FROM pg_stat_replication"
    until(lambda: database.ask(senders, primary.address) == "copier|sync", PATIENCE_S, "sync", 2)
    database.await_write(primary.address)
    database.await_copies()


@pytest.mark.skipif(
    not shutil.which("patroni"), reason="needs patroni, etcd-server and python3-etcd"
)
def test_patroni_cluster_is_adopted_without_a_copy_and_released():
    with Lab(3) as lab:
        database = LabPostgresql(lab)
        patroni = Patroni(lab, TIMERS["default"])
        patroni.begin()
        patroni.wait_for_replicas()
        primary = patroni.primary()
        database.sockets = PLACE
        database.create_table(primary)
        scale = os.environ.get("PCSX_TEST_PGBENCH_SCALE", "1")
        database.run_program(primary, f"pgbench -i -s {scale} -h {PLACE} postgres")
        inodes = f"stat -c %i {PLACE}/data/PG_VERSION"
        before = [machine.run(inodes).out for machine in lab.machines]
        recipe = database.recipe_words(f"data={PLACE}/data")
        for machine in lab.machines:
            append(machine, f"{PLACE}/data/pg_hba.conf", *ACCESS)
        preview = database.pcsx(f"{recipe} --dry-run", check=False).err
        assert "patroni is still running" in preview and "listen_addresses" in preview, preview
        primary.run("env -i /usr/bin/patronictl -c /etc/pcsx/p.yml pause --wait")
        for machine in lab.machines:
            end_process(machine, "python3 /usr/bin/patroni")
        fail_and_kill_an_adoption(database, recipe, primary)
        adopt(database, recipe, primary)
        drop_patroni_slots(database)
        database.await_copies()
        assert [machine.run(inodes).out for machine in lab.machines] == before
        fail_over_and_release(database)
        for machine, inode in zip(lab.machines, before, strict=True):
            assert not machine.is_on or machine.run(inodes).out == inode
        assert database.ask("SELECT slot_name FROM pg_replication_slots WHERE NOT active") == ""
        return_to_patroni(database)


def test_sentinel_set_is_adopted_without_a_restart_and_released():
    with Lab(3) as lab:
        database = LabRedis(lab)
        primary = lab["n2"]
        recipe = database.recipe_words(database.install())
        start = f"setpriv --reuid=redis --regid=redis --clear-groups {PROGRAM}"
        for machine in lab.machines:
            source = [] if machine is primary else [f"replicaof {primary.address} 6379"]
            append(machine, database.config, "appendonly no", 'save ""', *source)
            machine.spawn(f"{start} {database.config}", "redis.log")
            append(
                machine,
                "/srv/sentinel.conf",
                f"sentinel monitor db {primary.address} 6379 2",
                f"sentinel auth-pass db {PASSWORD}",
                "dir /srv",
            )
            machine.spawn(f"{PROGRAM} /srv/sentinel.conf --sentinel", "sentinel.log")
        database.await_write(primary.address)
        database.await_copies()
        assert "Sentinel still monitors" in database.pcsx(recipe, check=False).err
        for machine in lab.machines:
            database.ask("CONFIG REWRITE", machine.address)  # as Sentinel does at a failover
            end_process(machine, "[sentinel]")
        fail_and_kill_an_adoption(database, recipe, primary)
        adopt(database, recipe, primary)
        database.await_status("OK")
        assert "sync_full:2" in database.ask("INFO stats").split()
        fail_over_and_release(database)
