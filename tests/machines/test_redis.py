"""The page on Redis, with a client that writes, through a move, a crash and power cuts."""

import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.figures import Figure
from tests.machines.cluster import Cluster
from tests.machines.pages import PATIENCE_S, fenced_cluster, follow, section, standby_warnings
from tests.machines.readme import ROOT
from tests.machines.rig import NET, until
from tests.machines.writes import NumberWriter

pytestmark = pytest.mark.live

PAGE = "services/redis"
PASSWORD = "Zq7c41d09be2Kx55"
CLIENT = f"REDISCLI_AUTH={PASSWORD} redis-cli"
KILL = f"kill -KILL $({CLIENT} info | grep -oP 'process_id:\\K[0-9]+')"


def primary(cluster: Cluster) -> str:
    return cluster.place("cache-server", "Promoted")


def wait_until_whole(cluster: Cluster) -> str:
    """Wait for a primary with the address and two replicas that are up to date; return its node."""

    def is_whole() -> bool:
        node = primary(cluster)
        if not node or cluster.place("cache-ip") != node:
            return False
        ran = cluster.machines.run(node, f"{CLIENT} info replication", check=False)
        return ran.out.count("state=online") == 2 and not cluster.status()["cluster"].get(
            "waits_for"
        )

    try:
        until(is_whole, 2 * PATIENCE_S, "all replicate", 2)
    except BaseException as error:
        error.add_note(cluster.run("pcsx status --full || :"))
        raise
    return primary(cluster)


def failures(cluster: Cluster) -> list[dict]:
    return [one for one in cluster.status()["failures"] if one["resource"].startswith("cache")]


@pytest.fixture(scope="module")
def cluster(deb: Path, figure: Figure) -> Iterator[Cluster]:
    """A cluster that only had Debian's package, after the page's commands."""
    with fenced_cluster(deb, "redis", light=True) as cluster:
        if "cache-server" not in cluster.run("pcsx status --full"):
            install, disable, (where, settings), recipe = section(PAGE, "Set up Redis")
            follow(cluster, [install])
            refused = cluster.machines.run("n1", recipe[1], check=False)
            assert refused.status == 1, refused.out
            for fix in ("disable --now redis-server", "bind *", "requirepass"):
                assert fix in refused.out
            follow(cluster, [disable, (where, settings.replace("PASSWORD", PASSWORD))])
            began = time.monotonic()
            assert f"redis-cli -h {NET}.85" in follow(cluster, [recipe])
            wait_until_whole(cluster)
            figure("Redis", "from the recipe to two replicas", time.monotonic() - began)
        yield cluster


@pytest.fixture
def writer(cluster: Cluster) -> Iterator[NumberWriter]:
    """A client that adds numbers to a set, at the address."""

    def write(number: int) -> bool:
        with cluster.machines.connect(f"{NET}.85", 6379, 0.5) as link:
            link.sendall(f"AUTH {PASSWORD}\r\nSADD seen {number}\r\n".encode())
            with link.makefile("rb") as answers:
                return [answers.readline(), answers.readline()] == [b"+OK\r\n", b":1\r\n"]

    wait_until_whole(cluster)
    with NumberWriter(write, 0.05) as client:
        client.wait_for_a_success()
        yield client


def lost_writes(cluster: Cluster, writer: NumberWriter) -> set[int]:
    """Return the acknowledged numbers that the primary lacks, once its replicas have the rest."""

    def members(node: str) -> set[int]:
        return set(map(int, cluster.run(f"{CLIENT} smembers seen", node).split()))

    node = wait_until_whole(cluster)
    writer.wait_for_a_success()
    acknowledged = set(writer.acknowledged)
    kept = members(node)
    for other in cluster.machines.nodes:
        until(lambda other=other: kept <= members(other), 60, f"{other} has all")
    return acknowledged - kept


def test_the_recipe_is_repeated_without_a_change_and_shows_no_password(cluster: Cluster):
    recipe = section(PAGE, "Set up Redis")[-1][1]
    assert '"changed": false' in cluster.run(f"{recipe} --idempotent --json")
    shown = (
        "pcsx status --full; pcsx config --show-secrets; pcsx history --all; "
        "journalctl --no-pager -t pcsx; cat /run/pcsx/agents/redis-* /var/lib/redis/pcsx-*; "
        "ps axww; cat /var/log/redis/*"
    )
    assert PASSWORD not in cluster.run(shown)


def test_changed_password_on_a_standby_raises_a_warning(cluster: Cluster):
    assert not standby_warnings(cluster)
    cluster.run("echo 'masterauth old' >>/etc/redis/redis.conf", "n2")
    try:
        assert "on n2: masterauth differs" in standby_warnings(cluster)
    finally:
        cluster.run("sed -i '/^masterauth old/d' /etc/redis/redis.conf", "n2")
    assert not standby_warnings(cluster)


def test_a_planned_move_loses_nothing(cluster: Cluster, writer: NumberWriter, figure: Figure):
    cluster.run("pcsx resource move cache n1 --promoted --wait")
    writer.wait_for_a_success()
    began = time.monotonic()
    follow(cluster, section(PAGE, "Switchover and failover"))
    assert not lost_writes(cluster, writer) and primary(cluster) == "n2"
    figure("Redis", "no write in a planned move", writer.longest_gap_s(began))
    cluster.run("pcsx resource clear cache")
    assert not failures(cluster)


def test_a_primary_that_lost_power_is_replaced_and_rejoins(
    cluster: Cluster, writer: NumberWriter, figure: Figure
):
    lost = primary(cluster)
    began = time.monotonic()
    old = set(writer.acknowledged)
    assert not lost_writes(cluster, writer)
    with cluster.machines.unplugged(lost):
        writer.wait_for_a_success()
        figure("Redis", "no write after a power cut", writer.longest_gap_s(began))
    assert not lost_writes(cluster, writer) & old and primary(cluster) != lost


def test_a_killed_primary_is_replaced_and_rejoins(
    cluster: Cluster, writer: NumberWriter, figure: Figure
):
    lost = primary(cluster)
    began = time.monotonic()
    old = set(writer.acknowledged)
    assert not lost_writes(cluster, writer)
    cluster.run(KILL, lost)
    writer.wait_for_a_success()
    figure("Redis", "no write after a crash of the server", writer.longest_gap_s(began))
    assert not lost_writes(cluster, writer) & old


def test_status_shows_a_replica_that_cannot_log_in(cluster: Cluster):
    node = wait_until_whole(cluster)
    replica = next(other for other in cluster.machines.nodes if other != node)

    def warnings() -> list[str]:
        return [one["text"] for one in cluster.status()["problems"] if one["code"] == "health"]

    # After a failover, the replicas are reported as disconnected until their next monitor.
    until(lambda: not warnings(), 60, "the earlier warnings end")
    cluster.run(f"{CLIENT} config set masterauth other; {CLIENT} client kill type master", replica)
    try:
        expected = f"on {replica}: replica; is not connected to its primary"
        until(lambda: any(expected in text for text in warnings()), 60, "a warning")
        move = f"pcsx resource move cache {replica} --promoted"
        refused = cluster.machines.run(node, move, check=False)
        assert refused.status == 1 and "Nothing was changed" in refused.out
    finally:
        cluster.run(f"{CLIENT} config set masterauth {PASSWORD}", replica)


def test_systemd_starts_neither_a_second_primary_nor_an_empty_one(
    cluster: Cluster, writer: NumberWriter
):
    node = primary(cluster)
    old = set(writer.acknowledged)
    assert not lost_writes(cluster, writer)
    cluster.run("systemctl restart redis-server; systemctl stop redis-server", node)
    assert not lost_writes(cluster, writer) and primary(cluster) == node
    start = "systemctl reset-failed; systemctl start redis-server || :"
    cluster.run(f"{KILL}; rm -rf /var/lib/redis/*; {start}", node)
    until(lambda: primary(cluster) not in ("", node), PATIENCE_S, "a replica takes over", 2)
    cluster.run("systemctl stop redis-server", node)
    assert not lost_writes(cluster, writer) & old


def test_the_password_is_changed_without_a_failure(cluster: Cluster, writer: NumberWriter):
    cluster.run("pcsx resource cleanup --wait")
    node = wait_until_whole(cluster)
    for old, new in ((PASSWORD, "Other9"), ("Other9", PASSWORD)):
        for where, command in section(PAGE, "Change the password"):
            follow(
                cluster, [(where, command.replace("NEW_PASSWORD", new).replace("PASSWORD", old))]
            )
        assert cluster.run(f"REDISCLI_AUTH={new} redis-cli ping").strip() == "PONG"
        assert not standby_warnings(cluster)
    assert not lost_writes(cluster, writer) and primary(cluster) == node and not failures(cluster)


def test_a_snapshot_is_restored_on_all_nodes(cluster: Cluster):
    page = (ROOT / "docs" / f"{PAGE}.md").read_text()
    steps = page.partition("## Back up and restore")[2].partition("\n## ")[0]
    disable, choose, enable = re.findall(r"`(pcsx [^`]+)`", steps)
    client = f"{CLIENT} -h {NET}.85"

    cluster.run("pcsx resource move cache n2 --promoted --wait; pcsx resource clear cache")
    wait_until_whole(cluster)
    cluster.run(f"{client} set state saved && {client} --rdb /root/dump.rdb")
    cluster.run(f"{client} set state newer")

    cluster.run(disable)
    cluster.run(
        "mkdir /root/aside && mv /var/lib/redis/* /root/aside && "
        "install -o redis -g redis /root/dump.rdb /var/lib/redis"
    )
    cluster.run(choose)
    cluster.run(enable)

    wait_until_whole(cluster)
    states = cluster.machines.everywhere(f"{CLIENT} get state")
    assert [state.out.strip() for state in states] == ["saved"] * 3


def test_replicas_wait_for_the_last_primary_until_one_is_chosen(
    cluster: Cluster, writer: NumberWriter
):
    machines = cluster.machines
    cluster.run("pcsx resource move cache n3 --promoted --wait; pcsx resource clear cache")
    old = set(writer.acknowledged)
    assert not lost_writes(cluster, writer) and primary(cluster) == "n3"
    ((_, force),) = section(PAGE, "Recover when no server is promoted")
    with machines.unplugged("n3"):
        for switch in (machines.cut_power, machines.power_on):
            for node in ("n1", "n2"):
                switch(node)

        def is_waiting() -> bool:
            texts = [one["text"] for one in cluster.status().get("problems", ())]
            return any("is waiting for n3, " in text and force[:-1] in text for text in texts)

        until(is_waiting, PATIENCE_S, "status names n3", 2)
        cluster.run(force)
        writer.wait_for_a_success()
    assert not lost_writes(cluster, writer) & old and primary(cluster) == "n1"


def test_a_resource_with_the_stock_agent_is_switched_without_a_restart(cluster: Cluster):
    def run_ids() -> list[str]:
        return [ran.out for ran in cluster.machines.everywhere(f"{CLIENT} info | grep run_id")]

    cluster.run("pcsx resource delete cache cache-ip --force --wait")
    # The agent's records outlive the resource, as its data does.
    cluster.run("pcsx property unset cache-server-data-status cache-server_REPL_INFO --force")
    unquote = 's/^\\(requirepass\\) "\\(.*\\)"/\\1 \\2/; /^replicaof/d; /redis.conf.pcsx/d'
    # CONFIG REWRITE has put the agent's key into the file, and that key is deleted with the data.
    cluster.machines.everywhere(
        f"sed -i '{unquote}; /^tls-/d' /etc/redis/redis.conf; rm -rf /var/lib/redis/*"
    )
    recipe = section(PAGE, "Set up Redis")[-1][1]
    cluster.run(f"{recipe} agent=heartbeat encryption=none")
    node = wait_until_whole(cluster)
    before = run_ids()
    assert '"changed": false' in cluster.run(f"{recipe} --idempotent --json")
    follow(cluster, section(PAGE, "Switch from the stock agent"))
    until(lambda: "term=1" in cluster.run("pcsx config"), PATIENCE_S, "our agent's record", 2)
    assert wait_until_whole(cluster) == node and run_ids() == before and not failures(cluster)
