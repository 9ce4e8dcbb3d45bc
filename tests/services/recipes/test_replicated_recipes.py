"""The recipes galera and redis find what a node lacks, and the data that they would overwrite."""

from dataclasses import replace

import pytest

from pcsx.errors import Refused
from pcsx.readiness.start_checks import StartCheck
from pcsx.services import checks as agents
from pcsx.shell.services.recipes.catalog import RECIPES
from tests.services.recipes.recipes_support import begin_survey, render, resolve
from tests.services.recipes.replicated_recipes_support import (
    CONFIG,
    GALERA,
    PROVIDER,
    REDIS,
    SETTINGS,
    machine,
)

DUMP = "/var/lib/redis/dump.rdb"
SHOP = {"/var/lib/mysql/shop/db.opt": ""}


def found(recipe: str, n1: dict, serving: tuple[str, ...] = (), **given: str) -> str:
    """Return the findings for three ready nodes, of which *n1* differs."""
    ready = GALERA if recipe == "galera" else REDIS
    nodes = [machine("n1", ready | n1), machine("n2", ready), machine("n3", ready)]
    given = {"id": "db", "nodes": "n1,n2,n3", "ip": "192.0.2.9"} | given
    spec, survey = resolve(recipe, *nodes, **given)
    unmet = survey.check_prerequisites("db", replace(spec, ip=()), serving)
    findings = [*survey.site.findings, *unmet]
    return "\n".join(f"{each.text} {each.hint}" for each in findings)


@pytest.mark.parametrize(
    ("recipe", "n1", "given"),
    [
        ("galera", {}, {}),
        ("galera", SHOP, {"nodes": "n2,n3,n1"}),
        ("galera", SHOP | {"/var/lib/mysql/grastate.dat": ""}, {}),
        ("redis", {}, {}),
        ("redis", {CONFIG: f'{SETTINGS}requirepass "s3cret"\nuser default on #0a +@all'}, {}),
        ("redis", {CONFIG: "include /more", "/more": SETTINGS.replace("master", "primary")}, {}),
        ("redis", {DUMP: "x" * 88}, {}),
    ],
)
def test_ready_nodes_pass(recipe: str, n1: dict, given: dict):
    assert found(recipe, n1, **given) == ""


@pytest.mark.parametrize(
    ("recipe", "n1", "expected"),
    [
        ("galera", {PROVIDER: None}, "apt install mariadb-server galera-4"),
        ("galera", {"mysql-options": ""}, f"'[galera]' wsrep_on=ON wsrep_provider={PROVIDER} wsr"),
        ("galera", {"mysql-options": "--bind-address=::1"}, "bind_address=0.0.0.0 >>/etc/mysql/"),
        ("galera", {"mysql-options": "--datadir=/srv/db"}, "the nodes differ in data"),
        ("galera", {"mysql-options": "--wsrep-cluster-name=a"}, "differ in wsrep_cluster_name"),
        ("galera", {"/var/log/mysql/error.log": None}, "install -d -o mysql -g adm /var/log/mysql"),
        ("galera", {"unit": "UnitFileState=enabled"}, "systemctl disable --now mariadb"),
        ("galera", {"host": "127.0.1.1 STREAM"}, "on n1, the name n2 does not resolve"),
        (
            "galera",
            SHOP,
            "n1 contains databases (shop) that a state transfer from n3 would overwrite",
        ),
        ("redis", {"unit": "ActiveState=active"}, "systemctl disable --now redis-server"),
        ("redis", {"host": ""}, "on n1, the name n3 does not resolve"),
        ("redis", {CONFIG: f"{SETTINGS}bind 127.0.0.1 -::1"}, "echo 'bind * -::*' >>"),
        ("redis", {CONFIG: "bind *"}, "redis has no password"),
        ("redis", {CONFIG: "bind *\nuser default on nopass ~* +@all"}, "redis has no password"),
        ("redis", {CONFIG: f"{SETTINGS}masterauth other"}, "masterauth differs"),
        ("redis", {CONFIG: SETTINGS.replace("s3cret", "s3cret2")}, "n1, another on n2 and n3"),
        ("redis", {CONFIG: SETTINGS.replace("s3cret", "PASSWORD")}, "choose your own"),
        ("redis", {CONFIG: f"{SETTINGS}port 7000"}, "the nodes differ in port"),
        ("redis", {DUMP: "x" * 200}, "Redis would start empty"),
        ("redis", {DUMP: "x" * 200}, "may be overwritten when this node syncs with the initial"),
    ],
)
def test_a_fault_is_named_with_its_fix_and_without_the_password(recipe, n1, expected):
    text = found(recipe, n1)
    assert expected in text and "s3cret" not in text


def test_only_new_nodes_are_checked_when_a_service_grows():
    running = {"unit": "ActiveState=active"}
    assert found("galera", running, ("n1", "n2")) == ""
    assert "on n1, the unit mariadb" in found("galera", running, ("n2", "n3"))


@pytest.mark.parametrize("ip", ["", "192.0.2.9"])
def test_galera_promotes_all_its_nodes_and_has_an_address_only_if_one_is_given(ip: str):
    text = render("galera id=db nodes=a,b,c,d,e nic=eth1", ip=ip)
    assert "promoted-max=5" in text and "location db-nodes db " in text
    assert "ordered=true" in text, "servers that join together can break each other's transfer"
    assert ("db-ip db:Promoted" in text) == ("nic=eth1" in text) == bool(ip)


@pytest.mark.parametrize(
    ("uuid", "is_refused"), [("a1-b2", False), ("c3-d4", True), ("00-00", True)]
)
def test_galera_refuses_a_node_with_the_data_of_another_cluster(uuid: str, is_refused: bool):
    nodes = [
        machine(name, GALERA | SHOP | {"/var/lib/mysql/grastate.dat": f"uuid:    {own}"})
        for name, own in (("n1", "a1-b2"), ("n2", uuid))
    ]
    spec, _ = resolve("galera nodes=n1,n2")
    assert any(RECIPES["galera"].conflicts(spec, nodes)) == is_refused


SERVER = '<primitive id="db-server"/>'


def redis_needs(files: dict, resources: str = "", **fields) -> str:
    site = begin_survey("redis", resources=resources).site
    spec = replace(resolve("redis id=db")[0], **fields)
    unmet_needs = RECIPES["redis"].needs(spec, machine("n1", REDIS | files), site)
    return " ".join(unmet.text for unmet in unmet_needs)


def test_stopped_replica_is_not_proposed_in_place_of_a_running_primary():
    assert not redis_needs({DUMP: "x" * 200}, adopted=("n2",))


def test_stock_agent_without_aof_needs_an_explicit_choice():
    files = {CONFIG: f"{SETTINGS}appendonly no"}
    assert "persistence=none" in redis_needs(files, agent="heartbeat")
    assert not redis_needs(files, agent="heartbeat", persistence="none")
    assert not redis_needs(files)


@pytest.mark.parametrize(
    ("name", "setting"),
    [("redis", "persistence=aof"), ("redis", "encryption=tls"), ("postgresql", "encryption=tls")],
)
def test_new_service_is_protected_and_existing_one_keeps_its_setting(name: str, setting: str):
    def build(given: dict[str, str], resources: str = "") -> str:
        return render(f"{name} id=db ip=192.0.2.9 nodes=a,b", resources=resources, **given)

    key, _, value = setting.partition("=")
    assert setting in build({})
    assert f"{key}=" not in build({}, SERVER)
    assert setting in build({key: value}, SERVER)
    assert f"{key}=none" in build({key: "none"})
    with pytest.raises(Refused, match=f"{key} must be {value} or none"):
        build({key: "off"})


def test_stock_agent_gets_no_added_node_with_data():
    assert "would overwrite" in redis_needs({DUMP: "x" * 200}, SERVER, agent="heartbeat")


def test_running_redis_without_config_command_gets_advice_to_restart():
    files = {CONFIG: f'{SETTINGS}masterauth ""\nrename-command CONFIG ""'}
    assert "restart the server" in redis_needs(files, adopted=("n1",))


def test_existing_redis_warns_of_a_node_name_that_does_not_resolve():
    check = StartCheck("db", ("ocf", "pcsx", "redis"), peers=("alpha",))
    (unmet,) = agents.unmet_by(check, machine("n1", REDIS | {"host": ""}))
    assert unmet.is_risk and "alpha does not resolve" in unmet.text


@pytest.mark.parametrize(("port", "ports"), [("6380", (6380,)), ("0", ()), ("x", ())])
def test_tls_port_of_redis_is_probed(port: str, ports: tuple):
    node = machine("n1", {CONFIG: f"tls-port {port}"})
    assert agents.find_optional_ports(StartCheck("db", ("ocf", "pcsx", "redis")), node) == ports
