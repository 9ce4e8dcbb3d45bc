"""The settings that a recipe checks at setup are also checked on the standbys of its service."""

import pytest

from pcsx.readiness.start_checks import StartCheck
from pcsx.services import checks as agents
from pcsx.services.drbd import database_unit
from tests.services.recipes import disk_recipes_support as disks
from tests.services.recipes import replicated_recipes_support as replicated
from tests.services.recipes.replicated_recipes_support import (
    CONFIG,
    GALERA,
    PROVIDER,
    REDIS,
    SETTINGS,
)

ENABLED = "UnitFileState=enabled"
DATA = "/var/lib/postgresql/17/main"
PROTOCOL_A = '<section name="net"><option name="protocol" value="A"/></section>'
PGSQL = {
    "pg_ctl": "",
    f"{DATA}/PG_VERSION": "17",
    f"{DATA}/postgresql.conf": "listen_addresses = '192.0.2.1'",
    f"{DATA}/pg_hba.conf": "host replication all samenet trust",
}
SERVICES = {
    "heartbeat:redis": (replicated, REDIS, {}),
    "pcsx:redis": (replicated, REDIS, {}),
    "heartbeat:galera": (replicated, GALERA, {"wsrep_cluster_address": "gcomm://n1,n2"}),
    "heartbeat:pgsql": (disks, PGSQL, {"pgdata": DATA, "pgctl": "pg_ctl", "rep_mode": "sync"}),
    "linbit:drbd": (disks, {}, {"drbd_resource": "r0"}),
    "heartbeat:nfsserver": (disks, {}, {}),
    "heartbeat:nfsnotify": (disks, {}, {}),
    "heartbeat:exportfs": (disks, {"/etc/exports": "/home *(rw)"}, {"directory": "/srv/files"}),
    "pacemaker:controld": (disks, {"dlm_controld": ""}, {}),
    "heartbeat:lvmlockd": (disks, {"lvmlockd": ""}, {}),
}


def unmet(agent: str, changes: dict) -> list:
    module, files, params = SERVICES[agent]
    check = StartCheck("x", ("ocf", *agent.split(":")), tuple(params.items()))
    return list(agents.unmet_by(check, module.machine("n1", files | changes)))


@pytest.mark.parametrize(
    ("agent", "changes"),
    [
        *((agent, {}) for agent in SERVICES),
        ("heartbeat:redis", {CONFIG: f"{SETTINGS}bind 192.0.2.1\nappendonly no"}),
        ("heartbeat:redis", {CONFIG: "aclfile /etc/redis/users.acl"}),
        ("pcsx:redis", {CONFIG: f'{SETTINGS}requirepass "s3cret"'}),
        ("heartbeat:pgsql", {"unit postgresql": ENABLED}),
    ],
)
def test_working_setup_gives_no_warning(agent: str, changes: dict):
    assert not unmet(agent, changes)


@pytest.mark.parametrize(
    ("agent", "changes", "text", "starts"),
    [
        (
            "heartbeat:redis",
            {CONFIG: f"{SETTINGS}bind 127.0.0.1 -::1"},
            "is not configured to listen",
            True,
        ),
        ("heartbeat:redis", {CONFIG: f"{SETTINGS}masterauth old"}, "masterauth differs", True),
        ("heartbeat:redis", {CONFIG: f'{SETTINGS}requirepass "s3cret"'}, "must be unquoted", True),
        ("heartbeat:redis", {CONFIG: "include /more", "/more": SETTINGS}, "directly in", True),
        ("pcsx:redis", {CONFIG: f"{SETTINGS}masterauth old"}, "masterauth differs", True),
        ("heartbeat:redis", {CONFIG: f"{SETTINGS}port 7000"}, "on port 6379", True),
        ("heartbeat:galera", {PROVIDER: None}, "not installed", False),
        ("heartbeat:galera", {"mysql-options": ""}, "is missing wsrep_on=ON", True),
        ("heartbeat:galera", {"host": "127.0.1.1"}, "n2 does not resolve", True),
        ("heartbeat:pgsql", {f"{DATA}/PG_VERSION": None}, "does not contain a database", False),
        ("heartbeat:pgsql", {f"{DATA}/pg_hba.conf": ""}, "does not allow replication", True),
        ("heartbeat:pgsql", {f"{DATA}/postgresql.conf": ""}, "is not configured to listen", True),
        (
            "linbit:drbd",
            {"drbd-configuration": "<config/>"},
            "resource r0 is not configured",
            False,
        ),
        (
            "linbit:drbd",
            {"drbd-configuration": disks.DUMP.replace(disks.FENCING, "")},
            "stale",
            True,
        ),
        (
            "linbit:drbd",
            {"drbd-configuration": disks.DUMP.replace(disks.FENCING, disks.FENCING + PROTOCOL_A)},
            "can lose committed writes",
            True,
        ),
        (
            "linbit:drbd",
            {"drbd-configuration": disks.DUMP.replace("-t 600", "")},
            "writes stay suspended",
            True,
        ),
        ("heartbeat:nfsserver", {"unit nfs-server": ENABLED}, "starts at boot", True),
        ("heartbeat:nfsnotify", {"killall": None}, "killall is not installed", False),
        ("heartbeat:exportfs", {"/etc/exports": "/srv/files/a *"}, "only by the cluster", True),
        ("pacemaker:controld", {"dlm_controld": None}, "dlm_controld is not", False),
        ("heartbeat:lvmlockd", {"unit lvmlockd": ENABLED}, "starts at boot", True),
    ],
)
def test_changed_setting_is_noticed(agent: str, changes: dict, text: str, starts: bool):
    (need,) = unmet(agent, changes)
    assert text in need.text and need.is_risk == starts


def test_database_outside_of_its_mirror_is_noticed():
    def texts(*mounts: str) -> list[str]:
        unmet_needs = database_unit.unmet_on_mirror(
            disks.machine("n1"), "postgresql@17-main", mounts
        )
        return [need.text for need in unmet_needs]

    assert not texts("/srv/logs", "/srv/crm") and not texts()
    assert "not on the DRBD device" in texts("/srv/logs")[0]


@pytest.mark.parametrize("link", ["pg_tblspc/16390", "pg_wal"])
@pytest.mark.parametrize(("target", "count"), [("/fast/pg", 1), ("/srv/crm/fast", 0)])
def test_link_that_leaves_the_mirror_is_noticed(link: str, target: str, count: int):
    path = f"/srv/crm/main/{link}"
    active = disks.machine("n1", {path: "", f"link {path}": target})
    unmet_needs = [*database_unit.unmet_on_mirror(active, "postgresql@17-main", ["/srv/crm"])]
    assert [target in need.text and need.is_risk for need in unmet_needs] == [True] * count
