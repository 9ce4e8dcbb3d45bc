"""The safe defaults of this version cost the services of the last release no request.

Each test builds on the one before.
"""

import contextlib
import itertools
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from pcsx.ring.feature_levels import FEATURES
from tests.figures import Figure
from tests.machines import container_support, readme
from tests.machines.cluster import PATIENT, Cluster
from tests.machines.container_support import LightMachines
from tests.machines.postgresql import Database, SingleSession
from tests.machines.released_packages import released_package
from tests.machines.rig import NET, until
from tests.machines.scenario import PATIENCE_S
from tests.machines.writes import CountingClient

pytestmark = pytest.mark.live

APP_IP = f"{NET}.82"
STACK_IP = f"{NET}.83"
REDIS_IP = f"{NET}.85"
JOB_INTERVAL_S = 20
SETTLING_S = 90
"""Long enough for the searches for data and for extra copies, and for the guards' renewal."""

STACK = container_support.STACK.replace('    ports: ["127.0.0.1:6379:6379"]\n', "")
"""It leaves that port to the cluster's Redis."""
PREPARATION = r"""set -e
mkdir -p /srv/notes/cgi-bin
printf '#!/bin/sh\ndate >>../visits.csv\nprintf "\\r\\n"\n' |
    install /dev/stdin /srv/notes/cgi-bin/order
printf '[Service]\nExecStart=/bin/busybox httpd -f -p 8080 -h /srv/notes\n' \
    >/etc/systemd/system/notes.service
printf 'bind * -::*\nappendonly yes\nrequirepass secret\nmasterauth secret\n' \
    >>/etc/redis/redis.conf
systemctl disable --now redis-server postgresql
systemctl daemon-reload
"""
RECIPES = (
    # Both keep data on their node, of which that release only warns.
    f"app notes unit=notes ip={APP_IP} port=8080",
    f"app shop compose={container_support.FILE} ip={STACK_IP} port=80",
    f"app tick schedule='*:*:0/{JOB_INTERVAL_S}' command='date +%s | logger -t tick'",
    f"run redis id=cache ip={REDIS_IP}",
)
PROCESSES = (
    "systemctl show --property=MainPID notes; head -1 /var/lib/postgresql/db/postmaster.pid; "
    "pgrep --oldest --uid redis; docker ps --quiet | xargs -r docker inspect -f {{.State.Pid}}"
)


def visit(cluster: Cluster, address: str, port: int) -> CountingClient:
    def order() -> None:
        with cluster.machines.connect(address, port, timeout_s=30) as connection:
            connection.sendall(b"GET /cgi-bin/order HTTP/1.0\r\n\r\n")
            assert b" 200 " in connection.makefile("rb").read()

    return CountingClient(order)


@contextlib.contextmanager
def counting_in_redis(cluster: Cluster) -> Iterator[CountingClient]:
    numbers = itertools.count(1)
    with cluster.machines.connect(REDIS_IP, 6379, timeout_s=30) as connection:
        replies = connection.makefile("rb")
        connection.sendall(b"AUTH secret\r\n")
        assert replies.readline() == b"+OK\r\n"

        def increment() -> None:
            connection.sendall(b"INCR count\r\n")
            assert replies.readline() == b":%d\r\n" % next(numbers)

        with contextlib.closing(CountingClient(increment)) as client:
            yield client


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    """A cluster of the last release with an application, a stack, a job, PostgreSQL and Redis."""
    packages = f"{container_support.PACKAGES} postgresql"
    with LightMachines(3, "upgraded", packages=packages, pcsx=released_package()) as machines:
        container_support.prepare_engines(machines, is_light=True)
        container_support.install_engine(machines, "docker")
        machines.put(container_support.FILE, STACK)
        machines.put("/root/prepare", PREPARATION)
        machines.everywhere("sh /root/prepare")

        cluster = Cluster(machines)
        cluster.share_key()
        cluster.start()
        for command in readme.cluster_commands():
            if command.startswith("pcsx cluster setup"):
                cluster.run(f"{command} --profile vm && {PATIENT}")
            elif command.startswith("pcsx stonith"):
                cluster.run(command)

        for recipe in RECIPES:
            cluster.run(f"pcsx recipe {recipe} --wait=240")
        pages = readme.page("services/postgresql")
        cluster.run(next(line for _, line in pages if "recipe run" in line))
        yield cluster


def test_upgrade_restarts_nothing_and_loses_no_request(cluster: Cluster, deb: Path, figure: Figure):
    machines = cluster.machines
    database = Database(cluster)
    primary = database.wait_until_whole()
    database.make_table()
    processes = [ran.out for ran in machines.everywhere(PROCESSES)]

    with (
        contextlib.closing(visit(cluster, APP_IP, 8080)) as application,
        contextlib.closing(visit(cluster, STACK_IP, 80)) as stack,
        counting_in_redis(cluster) as redis,
        SingleSession(machines) as session,
    ):
        session.wait_for_a_row()
        for node in machines.nodes:
            cluster.install(deb, [node])
        level = f"Feature level: {FEATURES[1]} ("
        until(lambda: level in cluster.run("pcsx ring status"), PATIENCE_S, "the new level")
        time.sleep(SETTLING_S)

    print(cluster.run("pcsx status"))
    print("requests:", application.count, stack.count, redis.count, len(session.acknowledged))
    figure("upgrade with five services", "longest write to PostgreSQL", session.longest_s)
    assert (application.errors, stack.errors, redis.errors, session.error) == ([], [], [], "")
    assert database.rows(primary) == set(session.acknowledged)
    assert [ran.out for ran in machines.everywhere(PROCESSES)] == processes
    assert cluster.fenced() == []

    journals = machines.everywhere("journalctl --quiet --identifier=tick --output=cat")
    starts_s = sorted(int(word) for ran in journals for word in ran.out.split())
    slots = [start_s // JOB_INTERVAL_S for start_s in starts_s]
    assert slots == [*range(slots[0], slots[-1] + 1)] and len(slots) > SETTLING_S / JOB_INTERVAL_S


def test_upgraded_services_are_protected(cluster: Cluster):
    standby = next(node for node in cluster.machines.nodes if node != cluster.place("notes-server"))
    for unit in ("notes", "redis-server"):
        state = cluster.run(f"systemctl restart {unit}; systemctl is-active {unit} || :", standby)
        assert state.strip() == "inactive"

    problems = cluster.status()["problems"]
    held = [problem["resources"] for problem in problems if problem["kind"] == "held-by-data"]
    assert sorted(held) == [["notes-server"], ["shop-server"]]


def test_removing_the_package_lifts_the_guards(cluster: Cluster):
    busy = {cluster.place(id) for id in ("notes-server", "shop-server")}
    node = next(node for node in cluster.machines.nodes if node not in busy)

    cluster.run("systemctl stop pcsx && apt-get --yes remove pcsx", node)
    assert not cluster.run("find /etc/systemd/system -name '*pcsx-guard*'", node)
    cluster.run("systemctl start notes && systemctl is-active notes", node)
