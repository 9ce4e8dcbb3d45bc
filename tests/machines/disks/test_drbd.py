"""The page on DRBD, with a client that writes, through failures of nodes, disks and the link."""

import os
import re
import subprocess
import time
from collections.abc import Iterator
from functools import partial

import pytest

from tests.figures import Figure
from tests.machines.cluster import Cluster
from tests.machines.disks.support import calm, other, power_on
from tests.machines.pages import Visitor, follow, section
from tests.machines.postgresql import PSQL
from tests.machines.rig import NET, sh, until
from tests.machines.scenario import PATIENCE_S

pytestmark = pytest.mark.live

PAGE = "services/drbd"
BAN = "drbd-fence-by-handler-r0-crm-disk"
CONNECTION = (
    f"host={NET}.83 user=app password=app dbname=postgres sslmode=disable "
    "connect_timeout=10 tcp_user_timeout=5000 keepalives_idle=2 keepalives_interval=2"
)
ONE_COPY = "only one up-to-date copy"
HANDLER_DEFAULT_S = 90
"""How long DRBD's handler waits for fencing if it is not given a timeout."""
TABLE = "CREATE USER app SUPERUSER PASSWORD 'app'; CREATE TABLE seen (id bigint)"
IPMITOOL = ("ipmitool", "-I", "lanplus", "-C", "3", "-U", "admin", "-P", "secret")
LINK = "for end in sport dport; do ip rule {} ipproto tcp $end 7789 blackhole; done"
"""Breaks (`add`) or restores (`del`) the replication link alone."""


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
        """Wait until both nodes have the data, and the status says so; return primary and peer."""
        cluster = self.cluster

        def is_whole() -> bool:
            return cluster.run(
                "drbdadm dstate r0 || :", primary
            ).strip() == "UpToDate/UpToDate" and BAN not in cluster.run(
                "cibadmin -Q -o constraints", primary
            )

        until(lambda: cluster.place("crm-ip"), 3 * PATIENCE_S, "the database runs", 10)
        primary = cluster.place("crm-ip")
        until(is_whole, 2 * PATIENCE_S, "both DRBD nodes are in sync", 10)
        self.wait_for_status("tolerates 1 node failure")
        return primary, other(primary)

    def wait_for_status(self, *phrases: str, node: str = "") -> None:
        def has_phrases() -> bool:
            ran = self.cluster.machines.run(node or asked, "pcsx status")
            print(ran.out)  # for the report of a failed test
            return all(phrase in " ".join(ran.out.split()) for phrase in phrases)

        asked = node or self.cluster.status()["cluster"]["me"]
        until(has_phrases, PATIENCE_S, f"the status says {phrases}", 10)

    def check_rows(self) -> None:
        assert self.acknowledged <= set(map(int, self.sql("SELECT id FROM seen").split()))

    def check_not_promoted(self, node: str) -> None:
        self.cluster.run("crm_resource --wait", node)
        assert self.cluster.run("drbdadm role r0", node).startswith("Secondary")
        assert not any(each["resource"] == "crm-drbd" for each in self.cluster.status()["failures"])

    def follow(self, heading: str, **nodes: str) -> None:
        """Run the commands below *heading*, with *nodes* in the place of the page's nodes."""

        def renamed(text: str) -> str:
            return re.sub(r"\bn[12]\b", lambda match: nodes[match[0]], text)

        follow(self.cluster, [(renamed(at), renamed(line)) for at, line in section(PAGE, heading)])

    def break_link(self, peer: str) -> None:
        self.cluster.run(LINK.format("add"), peer)
        constraints = "cibadmin -Q -o constraints"
        until(lambda: BAN in self.cluster.run(constraints), PATIENCE_S, f"{peer} is banned", 5)

    def start_alone_with_old_data(self, node: str, client: Visitor) -> None:
        """Cut the power of *node*, and after more writes that of the primary. Start *node*."""
        cluster = self.cluster
        machines = self.cluster.machines
        primary = other(node)
        with machines.unplugged(node):
            until(lambda: cluster.online() == [primary], PATIENCE_S, f"{node} is lost", 5)
            client.wait_for_a_success()
            machines.cut_power(primary)
        self.switch_on(node)

    def switch_on(self, node: str) -> None:
        """Start *node* through its BMC, which an unfinished reboot may have left at *off*."""
        machines = self.cluster.machines
        inside = ("ip", "netns", "exec", machines.space)
        sh(*inside, *IPMITOOL, "-H", machines.bmc(node), "chassis", "power", "on")
        power_on(self.cluster, node)


@pytest.fixture(scope="module")
def database(pair: Cluster) -> Iterator[MirroredDatabase]:
    mirrored = MirroredDatabase(pair)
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
    if not mirrored.sql("SELECT 1"):
        calm(pair)
        pair.run(f'cd /; runuser -u postgres -- psql -c "{TABLE}"', mirrored.wait_until_whole()[0])
    yield mirrored
    if not os.environ.get("PCSX_TEST_KEEP"):
        pair.run("pcsx resource disable crm-disk --wait")


@pytest.fixture
def client(database: MirroredDatabase) -> Iterator[Visitor]:
    """A client that writes. Afterwards DRBD is in sync, and no acknowledged row is lost."""
    with Visitor(database.insert, 3) as visitor:
        visitor.wait_for_a_success()
        yield visitor
        database.wait_until_whole()
        visitor.wait_for_a_success()
    database.check_rows()


def test_a_planned_move_takes_the_data_along(
    database: MirroredDatabase, client: Visitor, figure: Figure
):
    cluster = database.cluster
    _, peer = database.wait_until_whole()
    score = f"crm_attribute -q -l reboot -N {peer} -n master-crm-drbd"
    until(
        lambda: "10000" in cluster.run(score), PATIENCE_S, "the agent has seen the peer's disk", 5
    )
    fenced = cluster.fenced()
    began = time.monotonic()
    database.follow("Switch over", n2=peer)
    client.wait_for_a_success()
    figure("DRBD", "no write in a planned move", client.longest_gap_s(began))
    assert cluster.place("crm-ip") == peer and cluster.fenced() == fenced


def test_the_mirror_is_encrypted(database: MirroredDatabase, client: Visitor):
    def count_encrypted_packets() -> int:
        states = database.cluster.run("ip -statistics xfrm state")
        return sum(map(int, re.findall(r"\d+\(bytes\), (\d+)\(packets\)", states)))

    before = count_encrypted_packets()
    client.wait_for_a_success()
    assert count_encrypted_packets() > before
    assert "clear text" not in database.cluster.run("pcsx status")


def test_a_peer_without_a_disk_cannot_take_over(database: MirroredDatabase, client: Visitor):
    cluster = database.cluster
    primary, peer = database.wait_until_whole()
    cluster.run("drbdadm detach r0", peer)  # as DRBD does after an I/O error
    database.wait_for_status("disk has failed", ONE_COPY, f"{primary} must not fail")
    refused = cluster.machines.run(primary, f"pcsx resource move crm {peer}", check=False)
    assert refused.status == 1 and "up to date" in refused.out, refused.out
    assert cluster.place("crm-ip") == primary
    database.follow("When a disk fails", n2=peer)


def test_a_primary_without_a_disk_hands_over(database: MirroredDatabase, client: Visitor):
    cluster = database.cluster
    primary, peer = database.wait_until_whole()
    cluster.run("drbdadm detach r0", primary)
    until(lambda: cluster.place("crm-ip") == peer, 2 * PATIENCE_S, f"{peer} serves", 10)
    database.wait_for_status("disk has failed", f"{peer} must not fail")
    cluster.run("drbdadm attach r0", primary)


def test_a_power_cut_loses_no_row(database: MirroredDatabase, client: Visitor, figure: Figure):
    cluster = database.cluster
    lost, peer = database.wait_until_whole()
    began = time.monotonic()
    with cluster.machines.unplugged(lost):
        until(lambda: cluster.place("crm-ip") == peer, PATIENCE_S, f"{peer} serves", 10)
        client.wait_for_a_success()
    figure("DRBD", "no write after a power cut", client.longest_gap_s(began))


def test_writes_resume_when_the_lost_secondary_is_confirmed_late(
    database: MirroredDatabase, client: Visitor
):
    cluster = database.cluster
    primary, peer = database.wait_until_whole()
    stuck = cluster.machines.place / "bmcs" / peer / "stuck"
    stuck.touch()
    cluster.machines.cut_power(peer)
    time.sleep(HANDLER_DEFAULT_S + 20)
    assert "suspended:fencing" in cluster.run("drbdsetup status r0", primary)
    cluster.run(f"pcsx stonith confirm {peer} --force", primary)
    client.wait_for_a_success()
    stuck.unlink()
    database.switch_on(peer)


def test_a_node_with_old_data_is_not_promoted(
    database: MirroredDatabase, client: Visitor, figure: Figure
):
    cluster = database.cluster
    lost, peer = database.wait_until_whole()
    began = time.monotonic()
    cluster.run("pcsx resource meta crm-ip note=1 && pcsx cluster cib /host/saved.xml", peer)
    database.break_link(peer)
    client.wait_for_a_success()
    figure("DRBD", "no write after the link broke", client.longest_gap_s(began))
    database.wait_for_status("replication link is down", ONE_COPY, f"{lost} must not fail")
    cluster.run("pcsx undo && pcsx cluster cib-push /host/saved.xml --config", peer)
    # On a busy host, the first attempt can outlast the survivor's turn in the fence race.
    fenced = partial(cluster.fenced, only_confirmed=True)
    before = fenced()
    with cluster.machines.unplugged(lost):
        until(lambda: cluster.online() == [peer], PATIENCE_S, f"{lost} is lost", 5)
        until(lambda: fenced() == [lost, *before], PATIENCE_S, f"{lost} is fenced", 5)
        database.check_not_promoted(peer)
        assert BAN in cluster.run("pcsx why crm-disk", peer)
        cluster.run(LINK.format("del"), peer)


def test_a_cold_start_with_the_outdated_node_first_waits(
    database: MirroredDatabase, client: Visitor
):
    cluster = database.cluster
    last, first = database.wait_until_whole()
    database.start_alone_with_old_data(first, client)
    assert not cluster.run("drbdadm role r0 2>/dev/null || :", first).startswith("Primary")
    power_on(cluster, last)


def test_a_split_brain_is_named_and_the_way_out_works(database: MirroredDatabase):
    cluster = database.cluster
    lost, survivor = database.wait_until_whole()
    with Visitor(database.insert, 3) as client:
        client.wait_for_a_success()
        on_both = set(database.acknowledged)
        database.start_alone_with_old_data(survivor, client)
        database.acknowledged = on_both  # the administrator gives up the later rows
        cluster.run("pcsx quorum unblock --force", survivor)
        database.wait_for_status("waiting for its peer", node=survivor)
        database.check_not_promoted(survivor)
        database.follow("When the node with the current data is lost", n2=survivor)
        until(lambda: cluster.place("crm-ip") == survivor, PATIENCE_S, f"{survivor} serves", 10)
        client.wait_for_a_success()
        cluster.machines.power_on(lost)

        def is_excluded() -> bool:
            return "force-new" in cluster.machines.run(lost, "pcsx status", check=False).out

        until(is_excluded, PATIENCE_S, f"{lost} knows that it must rejoin", 10)
        cluster.run("pcsx cluster rejoin --yes", lost)
        assert BAN in cluster.run("cibadmin -Q -o constraints", survivor)
        database.wait_for_status("split brain", "--discard-my-data", f"{survivor} must not fail")
        assert cluster.place("crm-ip") == survivor
        database.follow("Resolve a split brain", n1=lost, n2=survivor)
        database.wait_until_whole()
    database.check_rows()
