"""The page on DRBD, with a client that writes, through a move, a power cut and a broken link."""

from __future__ import annotations

import os
import subprocess
import time
from collections.abc import Iterator

import pytest

from tests.machines.cluster import Cluster
from tests.machines.disks.support import calm
from tests.machines.pages import Visitor, follow, section
from tests.machines.postgresql import PSQL
from tests.machines.rig import NET, until
from tests.machines.scenario import PATIENCE_S, Took

pytestmark = pytest.mark.live

PAGE, BAN = "services/drbd", "drbd-fence-by-handler-r0-crm-disk"
CONNECTION = (
    f"host={NET}.83 user=app password=app dbname=postgres sslmode=disable "
    "connect_timeout=10 tcp_user_timeout=5000 keepalives_idle=2 keepalives_interval=2"
)
TABLE = "CREATE USER app SUPERUSER PASSWORD 'app'; CREATE TABLE seen (id bigint)"
LINK = "for end in sport dport; do ip rule {} ipproto tcp $end 7789 blackhole; done"
"""Breaks (`add`) or mends (`del`) the replication link alone."""


class MirroredDatabase:
    """The page's database, and a client outside that knows which rows were acknowledged."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.acknowledged: set[int] = set()

    def sql(self, text: str) -> str:
        inside = f"--net=/run/netns/{self.cluster.machines.space}"
        words = ("nsenter", inside, PSQL, "-XAtq", CONNECTION, "-c", text)
        return subprocess.run(words, capture_output=True, text=True, check=False).stdout

    def insert(self) -> bool:
        ids = self.sql(f"INSERT INTO seen VALUES ({time.time_ns()}) RETURNING id").split()
        self.acknowledged.update(map(int, ids))
        return bool(ids)

    def wait_until_whole(self) -> tuple[str, str]:
        """Wait until both nodes have the data and may be promoted; return primary and peer."""
        cluster = self.cluster

        def is_whole() -> bool:
            return (
                cluster.run("drbdadm dstate r0 || :", primary).strip() == "UpToDate/UpToDate"
                and cluster.place("crm-drbd", "Unpromoted") != ""
                and BAN not in cluster.run("cibadmin -Q -o constraints", primary)
            )

        until(lambda: cluster.place("crm-ip"), 3 * PATIENCE_S, "the database runs", 3)
        primary = cluster.place("crm-ip")
        until(is_whole, 2 * PATIENCE_S, "the mirror is whole", 5)
        return primary, "n2" if primary == "n1" else "n1"


@pytest.fixture(scope="module")
def database(pair: Cluster) -> Iterator[MirroredDatabase]:
    made = MirroredDatabase(pair)
    if "crm-db" not in pair.run("pcsx status --full"):
        ((_, recipe),) = section(PAGE, "Run the recipe")
        install, *rest = section(PAGE, "Move the database to DRBD")
        follow(pair, [install])
        pair.machines.everywhere("systemctl enable postgresql")  # as postgresql-common does
        refused = pair.machines.run("n1", f"{recipe} --plan", check=False)
        for fault in (
            "resource r0 is not configured",
            "disable --now postgresql",
            "not on the DRBD device",
        ):
            assert refused.status == 1 and fault in refused.out, refused.out
        follow(pair, section(PAGE, "Create the DRBD resource") + rest)
        pair.machines.run("n1", recipe, timeout_s=3 * PATIENCE_S)
    if not made.sql("SELECT 1"):
        calm(pair)
        pair.run(f'cd /; runuser -u postgres -- psql -c "{TABLE}"', made.wait_until_whole()[0])
    yield made
    if not os.environ.get("PCSX_TEST_KEEP"):
        pair.run("pcsx resource disable crm-disk --wait")


@pytest.fixture
def client(database: MirroredDatabase) -> Iterator[Visitor]:
    """A client that writes. Afterwards the mirror is whole, and no acknowledged row is lost."""
    with Visitor(database.insert, 1) as visitor:
        visitor.wait_for_a_success()
        yield visitor
        database.wait_until_whole()
        visitor.wait_for_a_success()
    assert database.acknowledged <= set(map(int, database.sql("SELECT id FROM seen").split()))


def test_a_planned_move_takes_the_data_along(
    database: MirroredDatabase, client: Visitor, took: Took
):
    cluster, (_, peer), began = database.cluster, database.wait_until_whole(), time.monotonic()
    fenced = cluster.fenced()
    follow(cluster, [(at, line.replace("n2", peer)) for at, line in section(PAGE, "Switch over")])
    client.wait_for_a_success()
    took("DRBD", "no write in a planned move", client.longest_gap_s(began))
    assert cluster.place("crm-ip") == peer and cluster.fenced() == fenced


def test_a_power_cut_loses_no_row(database: MirroredDatabase, client: Visitor, took: Took):
    cluster, (lost, peer), began = database.cluster, database.wait_until_whole(), time.monotonic()
    with cluster.machines.unplugged(lost):
        until(lambda: cluster.place("crm-ip") == peer, PATIENCE_S, f"{peer} serves", 3)
        client.wait_for_a_success()
    took("DRBD", "no write after a power cut", client.longest_gap_s(began))


def test_a_node_with_old_data_is_not_promoted(
    database: MirroredDatabase, client: Visitor, took: Took
):
    cluster, (lost, peer), began = database.cluster, database.wait_until_whole(), time.monotonic()
    cluster.run(LINK.format("add"), peer)
    until(lambda: BAN in cluster.run("cibadmin -Q -o constraints"), PATIENCE_S, "it is banned", 3)
    client.wait_for_a_success()
    took("DRBD", "no write after the link broke", client.longest_gap_s(began))
    fenced = cluster.fenced()
    with cluster.machines.unplugged(lost):
        until(lambda: cluster.online() == [peer], PATIENCE_S, f"{lost} is lost", 3)
        until(lambda: cluster.fenced() == [lost, *fenced], PATIENCE_S, f"{lost} is fenced", 3)
        cluster.run("crm_resource --wait", peer)
        assert cluster.run("drbdadm role r0", peer).startswith("Secondary")
        assert not any(each["resource"] == "crm-drbd" for each in cluster.status()["failures"])
        assert BAN in cluster.run("pcsx why crm-disk", peer)
        cluster.run(LINK.format("del"), peer)
