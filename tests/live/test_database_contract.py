"""What every database recipe promises to its clients. Add a lesson here, and all must pass it."""

import pytest

from tests.live.cluster import SERVICE
from tests.live.databases import PATIENCE_S, LabDatabase, LabGalera, LabPostgresql, LabRedis, append
from tests.live.lab import Lab, until

pytestmark = [pytest.mark.live, pytest.mark.slow]


def check_unsupported_setting_is_refused(database: LabDatabase, recipe: str) -> None:
    machine = database.lab.machines[0]
    append(machine, database.config, database.unsupported)
    ran = database.pcsx(recipe, check=False)
    assert ran.status and database.unsupported.split()[0] in ran.err.partition("Error")[2], ran.err
    assert "db-server" not in database.pcsx("configure show").out
    machine.run(f"sed -i '$d' {database.config}")


def check_closed_port_is_critical(database: LabDatabase) -> None:
    holder = database.holder()
    rule = f"type filter hook input priority 0; iifname eth0 ip daddr {SERVICE} drop;"
    holder.run(f"nft 'table inet wall {{ chain input {{ {rule} }}; }}'")
    assert "does not answer on port" in database.await_status("CRITICAL")
    holder.run("nft delete table inet wall")
    database.await_status("OK")
    assert database.holder() is holder


def check_refused_writes_are_critical(database: LabDatabase) -> None:
    with database.begin(database.refuse):
        assert "db-server" in database.await_status("CRITICAL")
    database.ask(database.accept)
    database.await_status("OK")
    database.await_write()
    assert not database.cluster.status()["failures"]


def check_planned_move_loses_nothing_and_ends_connections(database: LabDatabase) -> None:
    holder = database.holder()
    client = database.begin(database.block)
    connections = f"ss -Htn state established state fin-wait-1 src {SERVICE}"
    try:
        until(lambda: holder.run(connections).out, PATIENCE_S, "the client is connected", 0.3)
        peer = holder.run(connections).out.split()[-1]
        with database.writing("planned move"):
            database.pcsx(f"node standby {holder.name} --wait={PATIENCE_S}")
        # Some clients would find out through their keepalives, so the server's side counts.
        assert peer not in holder.run(connections).out
        until(lambda: client.poll() is not None, PATIENCE_S, "the client notices")
    finally:
        client.kill()
        client.communicate()
    database.pcsx(f"node unstandby {holder.name} --wait={PATIENCE_S}")
    database.await_status("OK")


@pytest.mark.parametrize("is_hardened", [False, True], ids=["debian", "hardened"])
@pytest.mark.parametrize("kind", [LabPostgresql, LabRedis, LabGalera])
def test_recipe_keeps_the_contract(kind: type[LabDatabase], is_hardened: bool):
    with Lab(3) as lab:
        database = kind(lab, is_hardened=is_hardened)
        recipe = database.recipe_words(database.install())
        if database.config:  # a new PostgreSQL database has no file yet
            check_unsupported_setting_is_refused(database, recipe)
        database.pcsx(f"{recipe} --wait={2 * PATIENCE_S}")
        database.create_table()
        database.await_status("OK")
        database.pcsx(f"{recipe} --idempotent --dry-run --exit-code")
        check_closed_port_is_critical(database)
        check_refused_writes_are_critical(database)
        check_planned_move_loses_nothing_and_ends_connections(database)
        database.fail_over()
