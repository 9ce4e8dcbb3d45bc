"""The recipes `nfs` and `drbd-db`: their texts, and what they refuse."""

import pytest

from pcsx.errors import Refused, Severity
from tests.services.recipes.disk_recipes_support import (
    CONF,
    DUMP,
    FENCING,
    HANDLERS,
    machine,
)
from tests.services.recipes.recipes_support import render, surveyed

NFS = "nfs ip=192.0.2.82 device=/dev/sdb directory=/srv/files clients=192.0.2.0/24"
DRBD = "drbd-db resource=r0 device=/dev/drbd0 directory=/srv/crm ip=192.0.2.83 unit="
POSTGRESQL = f"{DRBD}postgresql@17-main"


@pytest.mark.parametrize("clients", ["", "clients=", "clients=,"])
def test_nfs_without_clients_is_refused(clients: str):
    with pytest.raises(Refused, match="the recipe nfs needs clients"):
        surveyed(f"nfs ip=192.0.2.82 device=/dev/sdb directory=/srv/files {clients}")


def test_nfs_exports_the_whole_disk_unless_a_directory_is_named():
    whole, findings = surveyed(NFS, machine("n1"))
    assert "clientspec=192.0.2.0/24 directory=/srv/files " in whole and not findings
    for export in ("share", "/srv/files/share/"):
        text, _ = surveyed(f"{NFS} export={export}", machine("n1"))
        assert "clientspec=192.0.2.0/24 directory=/srv/files/share " in text
        assert "nfs_shared_infodir=/srv/files/.nfsinfo/nfs " in text


@pytest.mark.parametrize("export", ["../other", "/srv/files2", ".nfsinfo/nfs"])
def test_nfs_exports_nothing_outside_of_its_disk_nor_its_state(export: str):
    with pytest.raises(Refused, match="must be a directory in /srv/files"):
        surveyed(f"{NFS} export={export}")


def test_the_server_scope_is_a_host_name_and_the_notice_follows_the_address():
    text, _ = surveyed("nfs ip=2001:db8::82 device=/dev/sdb directory=/srv/files clients=*")
    assert "nfs_server_scope=2001xdb8xx82 " in text and "x-export x-ip x-notify\n" in text


def test_a_later_nfs_server_keeps_away_from_earlier_ones():
    servers = "".join(f'<primitive id="{id}-server" type="nfsserver"/>' for id in "ab")
    apart = [render(NFS, resources=servers, id=id).count("-inf:") for id in "abc"]
    assert apart == [0, 1, 2]


def test_the_mirror_keeps_to_its_two_nodes_and_the_third_needs_nothing():
    bare = machine("n3", dict.fromkeys(("drbdadm", "drbd-configuration", CONF)))
    text, findings = surveyed(POSTGRESQL, machine("n1"), machine("n2"), bare)
    assert not findings and "clone-max=2 " in text and "pg_isready --timeout=0 --port=5433" in text
    assert text.count("rule -inf: #uname ne n1 and #uname ne n2\n") == 3


ENABLED = "UnitFileState=enabled"
UMBRELLA = "ExecStart={ path=/bin/true ; argv[]=/bin/true }"
LOCAL = "data_directory = '/srv/crm2'\nlisten_addresses = '*'"
FAULTS = [
    (NFS, {"exportfs": None}, "apt install nfs-kernel-server"),
    (NFS, {"unit nfs-server": ENABLED}, "systemctl disable --now nfs-server"),
    (NFS, {"/etc/exports": "/srv/files/a *(rw)"}, "must be exported only by the cluster"),
    (f"{DRBD}postgresql", {"unit postgresql": UMBRELLA}, "specify unit=postgresql@17-main"),
    (f"{DRBD}postgresql@15-main", {}, "specify unit=postgresql@17-main"),
    (POSTGRESQL, {"unit postgresql": ENABLED}, "systemctl disable --now postgresql"),
    (POSTGRESQL, {"unit drbd": ENABLED}, "systemctl disable --now drbd"),
    (POSTGRESQL, {CONF: LOCAL}, "pg_conftool 17 main set data_directory /srv/crm/crm2"),
    (f"{DRBD}mariadb.service", {}, "stores its data in /var/lib/mysql"),
    (f"{DRBD}mysql", {"link /var/lib/mysql": "/srv/crm"}, "mysqladmin is not installed"),
    (f"{DRBD}db", {"unit-places db": "StateDirectory=db"}, "ln -s /srv/crm/db /var/lib/db"),
    (f"{DRBD}pg", {"unit-places pg": "Environment=A=1 PGDATA=/pg"}, "stores its data in /pg,"),
    (POSTGRESQL, {"drbd-configuration": ""}, "write /etc/drbd.d/r0.res"),
    (POSTGRESQL, {"drbd-configuration": DUMP.replace('"n1"', '"a"')}, "lists the hosts a and n2"),
    (
        POSTGRESQL,
        {"drbd-configuration": DUMP.replace('r="0"', 'r="1"')},
        "uses the device /dev/drbd1, not",
    ),
    (POSTGRESQL, {"drbd-disk r0": "No valid meta data found"}, "drbdadm create-md r0"),
    (POSTGRESQL, {"drbd-configuration": DUMP.replace(FENCING, "")}, "disk { fencing resource-"),
    (POSTGRESQL, {"drbd-configuration": DUMP.replace(HANDLERS, "")}, 'handlers { fence-peer "/'),
    (POSTGRESQL, {"drbd-version": "DRBD_KERNEL_VERSION_CODE=0x090207"}, "fence-peer.9.sh --time"),
    (POSTGRESQL, {"/usr/sbin/cibadmin": None}, "pcsx compat install"),
]


@pytest.mark.parametrize(("words", "changes", "message"), FAULTS, ids=[f[2] for f in FAULTS])
def test_a_node_that_is_not_ready_is_refused_with_the_fix(words: str, changes: dict, message: str):
    _, (finding,) = surveyed(words, machine("n1", changes))
    assert finding.severity is Severity.ERROR and message in f"{finding.text} {finding.hint}"


@pytest.mark.parametrize("option", ["", "--dc-timeout 600", "--flock-timeout=600"])
def test_a_fence_handler_that_gives_up_early_gets_a_warning(option: str):
    dump = DUMP.replace("-t 600", option)
    _, (finding,) = surveyed(POSTGRESQL, machine("n1", {"drbd-configuration": dump}))
    assert finding.severity is Severity.WARNING and "add --timeout 86400 " in finding.text


@pytest.mark.parametrize(
    "dump",
    [
        DUMP.replace("-t 600", "--timeout=600"),
        DUMP.replace("-t 600", "--timeout 86400"),
        DUMP.replace("-t 600", "").replace("resource-and-stonith", "resource-only"),
    ],
)
def test_a_fence_handler_that_waits_or_suspends_no_writes_gets_no_warning(dump: str):
    assert not surveyed(POSTGRESQL, machine("n1", {"drbd-configuration": dump}))[1]


@pytest.mark.parametrize("removed", [HANDLERS, "-t 600"])
def test_floating_peers_get_no_advice_to_wait_longer(removed: str):
    dump = DUMP.replace(removed, "").replace("<host name=", '<host floating="1" x=')
    _, findings = surveyed(POSTGRESQL, machine("n1", {"drbd-configuration": dump}))
    assert len(findings) == (removed == HANDLERS)
    assert not any("--timeout" in finding.text for finding in findings)


@pytest.mark.parametrize(
    "changes",
    [{"mysql-options": "--datadir=/a\n--datadir=/srv/crm/a"}, {"link /var/lib/mysql": "/srv/crm"}],
)
def test_data_is_on_the_mirror_by_the_last_setting_or_by_a_link(changes: dict):
    text, findings = surveyed(f"{DRBD}mariadb", machine("n1", changes))
    assert not findings and "-- mariadb-admin ping" in text


def test_an_unknown_database_gets_a_warning_and_a_check_of_its_port():
    text, (finding,) = surveyed(f"{DRBD}other port=99", machine("n1"))
    assert finding.severity is Severity.WARNING and "tcp://192.0.2.83:99 " in text
    assert "group x x-ip x-fs x-db\n" in text


@pytest.mark.parametrize("name", ["shop.db", ".state"])
def test_mirror_is_not_mounted_over_existing_files(name: str):
    _, (finding,) = surveyed(POSTGRESQL, machine("n1"), machine("n2", {f"/srv/crm/{name}": ""}))
    assert finding.severity is Severity.ERROR and "on n2, /srv/crm has files" in finding.text


def test_existing_database_with_its_address_last_keeps_its_local_check():
    members = "".join(f'<primitive id="x-{name}"/>' for name in ("fs", "db", "ip"))
    text = render(f"{DRBD}other port=99", resources=f'<group id="x">{members}</group>')
    assert "tcp://127.0.0.1:99 " in text


def test_new_mirror_is_encrypted_and_an_existing_one_on_request():
    def build(resources: str, words: str = "") -> str:
        return render(f"{POSTGRESQL} {words}", resources=resources)

    existing = '<primitive id="x-drbd"/>'
    assert "drbd-ipsec" in build("")
    assert "drbd-ipsec" not in build("", "encryption=none")
    assert "drbd-ipsec" not in build(existing)
    assert "Optional: x-encryption:start x-disk:start" in build(existing, "encryption=ipsec")


def test_the_owner_of_the_data_must_have_one_number():
    other = machine("n2", {"user postgres": "postgres:x:102:103::/:/bin/sh"})
    _, (finding,) = surveyed(POSTGRESQL, machine("n1"), other)
    assert finding.text.endswith("101:103 on n1, 102:103 on n2")
