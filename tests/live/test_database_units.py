"""The database agents take servers out of the units of a real systemd, and hand them back.

One machine runs the agents directly, with files in place of a cluster.
"""

import json
import shlex
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from pcsx.services.postgresql import agent as postgresql
from pcsx.services.redis import agent as redis
from tests.live import systemd
from tests.live.databases import append
from tests.live.lab import Lab, Machine, Ran, until
from tests.services.postgresql.agent.real_node import ACCESS, BINDIR, TOOL

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(
        not (systemd.is_there() and BINDIR and Path("/etc/redis").exists()),
        reason="needs systemd, postgresql and redis-server",
    ),
]

PATIENCE_S = 60
REDIS = "/usr/bin/redis-server /etc/redis/redis.conf"
REDIS_UNITS = {
    "redis-server": "",
    "cache": f"User=redis\nRestart=always\nExecStart={REDIS} --daemonize no",
    "redis_6379": (
        "User=redis\nType=forking\nGuessMainPID=no\nRemainAfterExit=yes\n"
        f"ExecStart={REDIS}\nExecStop=/usr/bin/redis-cli shutdown"
    ),
}
"""The package's unit, one with a name of its own, and one as systemd makes of an init script."""
VERSION = Path(BINDIR).parent.name
DATA = f"/var/lib/postgresql/{VERSION}/units"
FILES = f"/etc/postgresql/{VERSION}/units"
POSTGRESQL_UNITS = {
    f"postgresql@{VERSION}-units": "",
    "orders": f"User=postgres\nRestart=always\nExecStart={BINDIR}/postgres -D {FILES}",
}


class Agent:
    """The agent in *package*, for the resource `db` on *machine*."""

    def __init__(self, machine: Machine, package, **parameters: str) -> None:
        self.machine = machine
        self._program = Path(package.__file__).with_name("__main__.py")
        self._parameters = parameters | {"primary": "n1", "CRM_meta_timeout": "100000"}

    def call(self, action: str, *, check: bool = True) -> Ran:
        variables = [f"OCF_RESKEY_{name}={value}" for name, value in self._parameters.items()]
        variables += ["OCF_RESOURCE_INSTANCE=db", "PCSX_NODE=n1", "HA_SBIN_DIR=/srv/cluster/tools"]
        variables.append("OCF_RESKEY_CRM_meta_interval=2000")
        argv = ["env", *variables, sys.executable, "-I", "-S", str(self._program), action]
        ran = self.machine.run(shlex.join(argv), check=False, timeout_s=2 * PATIENCE_S)
        assert not check or ran.status in (0, 8), (action, ran)
        return ran

    def result(self, action: str) -> dict:
        return json.loads(self.call(action).out)


@pytest.fixture
def machine() -> Iterator[Machine]:
    with Lab(1, systemd.SystemdMachine) as lab:
        lab.power_on()
        machine = lab["n1"]
        machine.run("rm -rf /etc/systemd/system/*.wants/* /var/lib/redis/*")
        machine.run("mkdir -p /srv/cluster/attributes /srv/cluster/tools")
        for tool in ("crm_attribute", "attrd_updater", "corosync-cmapctl", "cibadmin"):
            append(machine, f"/srv/cluster/tools/{tool}", TOOL)
        machine.run("chmod +x /srv/cluster/tools/*")
        yield machine


def add_unit(machine: Machine, name: str, service: str, unit: str = "") -> None:
    """Create a unit, or with *name* `UNIT.service.d/FILE` a drop-in."""
    path = Path("/etc/systemd/system", name if "/" in name else f"{name}.service")
    machine.run(f"mkdir -p {path.parent}")
    append(machine, str(path), "[Unit]", unit, "[Service]", service)
    machine.run("systemctl daemon-reload")


def state_of(machine: Machine, unit: str) -> str:
    return machine.run(f"systemctl is-active {unit}", check=False).out.strip()


def redis_pid(machine: Machine) -> str:
    return machine.run("pgrep -ox redis-server", check=False).out.strip()


def start_redis(machine: Machine, unit: str, *settings: str) -> Agent:
    """Start a primary with one key that is only in its memory."""
    append(machine, "/etc/redis/redis.conf", "bind *", "protected-mode no", 'save ""', *settings)
    if service := REDIS_UNITS.get(unit):
        add_unit(machine, unit, service)
    machine.run(f"systemctl start {unit}")
    is_set = "redis-cli -e set count 1"
    until(lambda: not machine.run(is_set, check=False).status, PATIENCE_S, "Redis answers", 0.2)
    return Agent(machine, redis)


def adopt_redis(agent: Agent) -> None:
    agent.call("adopt-begin")
    agent.call("adopt-end")


@pytest.mark.parametrize("unit", REDIS_UNITS)
def test_redis_leaves_its_unit_running_and_returns_with_its_keys(machine: Machine, unit: str):
    agent = start_redis(machine, unit, "unixsocket /run/redis/socket" * (unit == "redis-server"))
    add_unit(machine, "shop", "ExecStart=/bin/sleep infinity", f"Requires={unit}.service")
    machine.run("systemctl start shop")
    pid = redis_pid(machine)
    report = agent.result("inspect")
    assert not report["errors"] and f"{unit}.service is stopped" in " ".join(report["changes"])
    assert "shop.service would start" in " ".join(report["leftovers"])

    adopt_redis(agent)
    assert (state_of(machine, unit), state_of(machine, "shop")) == ("inactive", "active")
    assert "KillMode=none" not in machine.run(f"systemctl show {unit}").out
    machine.run(f"systemctl kill -s KILL {unit}; systemctl stop {unit}", check=False)
    client = "redis-cli -s /run/redis/socket" if unit == "redis-server" else "redis-cli"
    assert redis_pid(machine) == pid and machine.run(f"{client} incr count").out.strip() == "2"

    expected = {"unit": f"{unit}.service", "fault": ""}
    for count in ("3", "4"):  # a release can be repeated
        assert agent.result("release-check") == agent.result("release") == expected
        assert machine.run("redis-cli incr count").out.strip() == count
    assert state_of(machine, unit) == "active"
    assert "pcsx" not in machine.run("cat /etc/redis/redis.conf").out


def test_monitor_takes_redis_out_of_a_unit_that_would_restart_it(machine: Machine):
    agent = start_redis(machine, "redis-server")
    machine.run("redis-cli replicaof 127.0.0.1 0")
    agent.call("monitor")
    assert state_of(machine, "redis-server") == "inactive"

    machine.run(f"kill -9 {redis_pid(machine)}")
    until(lambda: not redis_pid(machine), PATIENCE_S, "Redis is gone", 0.2)
    assert state_of(machine, "redis-server") == "inactive"


@pytest.mark.parametrize(
    ("fault", "error"),
    [("owner", "cannot write"), ("supervisor", "supervises"), ("bound", "shop.service")],
)
def test_redis_that_could_be_restarted_is_refused(machine: Machine, fault: str, error: str):
    if fault == "supervisor":
        loop = f"while :; do {REDIS} --daemonize no; done"
        add_unit(machine, "keeper", f"User=redis\nExecStart=/bin/sh -c '{loop}'")
    agent = start_redis(machine, "keeper" if fault == "supervisor" else "redis-server")
    if fault == "owner":
        machine.run("chown root: /etc/redis/redis.conf; chmod 644 /etc/redis/redis.conf")
    elif fault == "bound":
        add_unit(machine, "shop", "ExecStart=/bin/sleep infinity", "BindsTo=redis-server.service")
        machine.run("systemctl start shop")

    report = agent.result("inspect")
    assert error in " ".join(report["errors"])
    assert ("an include" in " ".join(report["changes"])) == (fault != "owner")


def test_unit_whose_stop_cannot_be_disarmed_keeps_its_server(machine: Machine):
    add_unit(machine, "redis-server.service.d/zzz.conf", "KillMode=mixed")
    agent = start_redis(machine, "redis-server")
    agent.call("adopt-begin")
    assert "cannot be stopped without its server" in agent.call("adopt-end", check=False).err
    assert machine.run("redis-cli incr count").out.strip() == "2"
    assert state_of(machine, "redis-server") == "active"


@pytest.mark.parametrize(
    ("override", "fault"),
    [
        ("ExecStartPre=/bin/false", "did not start"),
        ("ExecStart=\nExecStart={redis} --dir /tmp", "did not start"),
        ("ExecStart=\nExecStart={redis} --dbfilename other.rdb", "with the data"),
        ("ReadWritePaths=\nReadWritePaths=/var/log/redis", "with the data"),
    ],
)
def test_redis_keeps_its_keys_outside_a_unit_that_would_lose_them(machine, override, fault):
    agent = start_redis(machine, "redis-server")
    adopt_redis(agent)
    command = f"{REDIS} --supervised systemd --daemonize no"
    add_unit(machine, "redis-server.service.d/edit.conf", override.format(redis=command))

    result = agent.result("release")
    assert not result["unit"] and fault in result["fault"]
    assert machine.run("redis-cli incr count").out.strip() == "2"
    assert state_of(machine, "redis-server") in ("inactive", "failed")


def test_redis_that_cannot_be_saved_is_not_restarted(machine: Machine):
    disabled = (f'rename-command {name} ""' for name in ("SAVE", "BGSAVE"))
    agent = start_redis(machine, "redis-server", *disabled)
    adopt_redis(agent)
    assert "could not be saved" in agent.result("release")["fault"]
    assert machine.run("redis-cli incr count").out.strip() == "2"


def test_note_of_the_account_cannot_make_root_start_another_unit(machine: Machine):
    agent = start_redis(machine, "redis-server")
    adopt_redis(agent)
    add_unit(machine, "backup", "ExecStart=/bin/sleep infinity")
    machine.run("echo backup.service >/var/lib/redis/pcsx-unit-6379")
    assert agent.result("release")["unit"] == "redis-server.service"


@pytest.mark.parametrize(
    ("unit", "change"),
    [
        *((unit, "") for unit in POSTGRESQL_UNITS),
        (f"postgresql@{VERSION}-units", "no note"),
        ("orders", "broken"),
    ],
)
def test_postgresql_leaves_its_unit_and_returns_with_its_rows(machine, unit: str, change: str):
    def sql(statement: str) -> str:
        client = f"cd /; runuser -u postgres -- {BINDIR}/psql -p 5440 -XAtq"
        return machine.run(f"{client} -c '{statement}'", check=False).out.strip()

    machine.run(f"cd /; pg_createcluster -p 5440 {VERSION} units -- --no-sync", timeout_s=120)
    append(machine, f"{FILES}/postgresql.conf", "listen_addresses = '*'", "fsync = off")
    append(machine, f"{FILES}/pg_hba.conf", *ACCESS, "host all all samenet scram-sha-256")
    if service := POSTGRESQL_UNITS[unit]:
        add_unit(machine, unit, service)
    machine.run(f"install -d -o postgres /run/postgresql; systemctl start {unit}")
    until(lambda: sql("SELECT 1"), PATIENCE_S, "PostgreSQL answers", 0.2)

    paths = {"data": DATA, "config": f"{FILES}/postgresql.conf"}
    agent = Agent(machine, postgresql, first="n1", password="secret", port="5440", **paths)
    assert f"{unit}.service is stopped" in " ".join(agent.result("inspect")["changes"])
    for action in ("start", "monitor", "promote", "monitor"):
        agent.call(action)
    assert state_of(machine, unit) == "inactive"
    sql("CREATE UNLOGGED TABLE t AS SELECT 42")

    if change == "no note":  # as after an adoption by pcsx 0.6
        machine.run(f"rm {DATA}.pcsx/unit")
    elif change == "broken":
        add_unit(machine, f"{unit}.service.d/edit.conf", "ExecStartPre=/bin/false")
    assert agent.result("release-check")["unit"] == f"{unit}.service"
    result = agent.result("release")
    assert bool(result["fault"]) != (state_of(machine, unit) == "active") == (change != "broken")
    assert sql("TABLE t") == "42"
    agent.call("handover-verify")
