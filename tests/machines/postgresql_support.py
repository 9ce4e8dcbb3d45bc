"""Helpers that `test_postgresql.py` shares with other tests."""

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.figures import Figure
from tests.machines import readme
from tests.machines.pages import fenced_cluster
from tests.machines.postgresql import Database, Writer
from tests.machines.rig import until

DATA = "/var/lib/postgresql/db"


@pytest.fixture(scope="module")
def database(deb: Path, figure: Figure) -> Iterator[Database]:
    """Three machines that only had Debian's package, after the page's commands."""
    with fenced_cluster(deb, "postgresql", light=True, packages="postgresql") as cluster:
        mirrored = Database(cluster)
        if "db-server" not in cluster.run("pcsx status --full"):
            commands = readme.page("services/postgresql")
            recipe = next(line for _, line in commands if "recipe run" in line)
            cluster.machines.everywhere("systemctl enable --now postgresql")
            refused = cluster.machines.run("n1", recipe, check=False)
            assert refused.status == 1 and "systemctl disable --now postgresql" in refused.out
            cluster.machines.everywhere(next(line for _, line in commands if "disable" in line))
            began = time.monotonic()
            assert "psql -h 10.77.0.81" in cluster.run(recipe)
            mirrored.wait_until_whole()
            figure("PostgreSQL", "from the recipe to two replicas", time.monotonic() - began)
        if not mirrored.sql(mirrored.wait_until_whole(), "SELECT 1"):
            mirrored.make_table()
        yield mirrored


@pytest.fixture
def writer(database: Database) -> Iterator[Writer]:
    """A client that writes. Afterwards all servers have the same rows, and none is lost."""
    database.wait_until_whole()
    with Writer(database.machines) as client:
        client.wait_for_a_row()
        yield client
        primary = database.wait_until_whole()
        client.wait_for_a_row()
    rows = database.rows(primary)
    assert not set(client.acknowledged) - rows, "acknowledged rows are lost"
    for node in database.machines.nodes:
        until(lambda n=node: database.rows(n) == database.rows(primary), 60, f"{node} has the same")


def others(database: Database, node: str) -> list[str]:
    return [each for each in database.machines.nodes if each != node]
