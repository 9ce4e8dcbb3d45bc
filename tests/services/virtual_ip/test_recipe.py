"""The values `ip`, `via` and `read_ip` in every recipe that has them."""

import re

import pytest

from pcsx.cib.edit.read import every_parameter
from pcsx.errors import Failed, Refused
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.shell.services.recipes.catalog import RECIPES
from tests.services.recipes import recipes_support
from tests.services.recipes.recipes_support import machine, resolve
from tests.shell.support import Shell

REQUIRED = {
    "app": "command=/bin/serve",
    "web": "port=80",
    "haproxy": "port=80",
    "drbd-db": "resource=r0 device=/dev/drbd0 directory=/srv unit=mariadb nodes=a,b",
    "nfs": "device=/dev/a directory=/srv clients=*",
    "galera": "nodes=a,b",
    "pgsql": "nodes=a,b",
    "postgresql": "",
    "redis": "",
    "virtual-ip": "",
}
COMMAND = "/bin/move 'a b' $x"
APP = "recipe app x command=/bin/true --idempotent --force"
DATABASE = "recipe run postgresql x first= --idempotent --force"


def render(name: str, **given: str) -> str:
    return recipes_support.render(f"{name} {REQUIRED[name]}", machine("a", {}), **given)


def test_every_recipe_with_an_address_has_the_choice():
    names = {name: recipe.spec_type.keys_by_name().keys() for name, recipe in RECIPES.items()}
    with_ip = {name for name in names if "ip" in names[name]}
    assert with_ip == REQUIRED.keys()
    assert all({"via", "via_token", "nic", "prefix"} <= names[name] for name in with_ip)


@pytest.mark.parametrize("name", REQUIRED)
def test_route_runs_with_its_service_and_nothing_depends_on_it(name):
    text = render(name, ip="203.0.113.9", via=COMMAND)
    assert "params ip=203.0.113.9 nic=lo " in text
    assert " x-route\n" in text or " x-route meta" in text or "inf: x-route x" in text
    assert "x-route:start x" not in text

    spec, _ = resolve(f"{name} {REQUIRED[name]} ip=203.0.113.9", via=COMMAND, via_token='t"\\')
    pairs = [pair.get("value") for element in spec.build_all() for pair in element.walk()]
    assert {COMMAND, 't"\\'} <= set(pairs)


@pytest.mark.parametrize("name", sorted(REQUIRED.keys() - {"nfs", "pgsql", "virtual-ip"}))
@pytest.mark.parametrize("via", ["none", "/bin/dns www"])
def test_service_needs_no_virtual_ip(name, via):
    text = render(name, via=via)
    assert "x-ip" not in text and "://:" not in text
    assert ("x-route" in text) == (via != "none")


def test_several_addresses_each_get_a_route():
    text = render("haproxy", ip="192.0.2.9,2001:db8::9,2001:db8::a/64", prefix="24", via="/bin/m")
    assert "params ip=192.0.2.9 cidr_netmask=24 op" in text
    assert "params ip=2001:db8::9 nic=lo op" in text
    assert "params ip=2001:db8::a cidr_netmask=64 " in text
    assert "group x x-ip x-ip-no2 x-ip-no3 x-server x-route x-route-no2 x-route-no3\n" in text


@pytest.mark.parametrize(
    ("name", "given", "message"),
    [
        ("web", {}, "needs ip"),
        ("nfs", {"via": "none"}, "needs ip"),
        ("web", {"ip": "192.0.2.9", "via": "none"}, "without a virtual IP"),
        ("web", {"via": "arp"}, "needs an IP address"),
        ("web", {"via": "move-ip"}, "absolute path"),
        ("web", {"via": "ocf:heartbeat:awsvip secret"}, "NAME=VALUE"),
        ("web", {"via": "/bin/a\nprimitive b Dummy"}, "control character"),
        ("web", {"via": "/bin/a", "via_token": "a\nb"}, "control character"),
        ("web", {"ip": "192.0.2.9", "via_token": "a"}, "needs a command"),
        ("web", {"ip": "2001:db8::9,2001:DB8:0::9"}, "more than once"),
        ("nfs", {"ip": "192.0.2.9,192.0.2.8"}, "only one"),
        ("redis", {"ip": "192.0.2.9", "read_ip": "192.0.2.9"}, "must differ"),
        ("redis", {"read_ip": "192.0.2.8", "via": "/bin/dns db"}, "read_via= of its own"),
        ("redis", {"read_ip": "192.0.2.8", "agent": "heartbeat"}, "need agent=pcsx"),
        ("postgresql", {"max_lag": "1s"}, "at least 5s"),
    ],
)
def test_bad_choice_is_refused(name, given, message):
    with pytest.raises(Refused, match=message):
        render(name, **given)


def ids(shell: Shell) -> list[str]:
    lines = shell("configure show").out.splitlines()
    return sorted(line.split()[1] for line in lines if line.startswith("primitive x"))


def test_update_of_an_application_adds_and_removes_addresses(shell: Shell):
    shell.must(f"{APP} ip=192.0.2.9")
    shell.must(f"{APP} ip=192.0.2.9,2001:db8::9 via=/bin/m via_token=hush-hush --update")
    assert ids(shell) == ["x-ip", "x-ip-no2", "x-route", "x-route-no2", "x-server"]
    before = shell.path.read_bytes()
    shell.must(f"{APP} ip=192.0.2.9,2001:db8::9 via=/bin/m via_token=hush-hush")
    assert shell.path.read_bytes() == before

    preview = shell(f"{APP} via=/bin/m via_token=other-hush --update --dry-run")
    assert "token=" in preview.out and "-hush" not in preview.out + preview.err
    shell.must(f"{APP} via=/bin/m --update")
    assert ids(shell) == ["x-route", "x-server"]
    assert every_parameter(shell.cib, "x-route") == {"via": "/bin/m"}
    shell.must(f"{APP} ip=192.0.2.9 --update")
    assert ids(shell) == ["x-ip", "x-server"]


def test_update_of_a_database_keeps_what_it_omits(shell: Shell):
    shell.must(f"{DATABASE} ip=192.0.2.9 via=/bin/m read_ip=192.0.2.8 read_via=arp max_lag=20s")
    before = shell.path.read_bytes()
    shell.must(f"{DATABASE} --update", f"{DATABASE} ip=192.0.2.9 --update")
    shell.must(f"{DATABASE} read_ip=192.0.2.8")
    assert shell.path.read_bytes() == before

    assert shell(f"{DATABASE} via=none").status
    assert ids(shell) == ["x-ip", "x-read-ip", "x-route", "x-server"]
    shell.must(f"{DATABASE} via=none read_via=none --update")
    assert ids(shell) == ["x-server"]


@pytest.mark.parametrize(("primary", "replica"), [("n1", "n2"), ("n2", "n1")])
def test_reader_prefers_a_replica_and_falls_back_to_the_primary(shell: Shell, primary, replica):
    shell.must(f"{DATABASE} read_ip=192.0.2.8")
    shell.must("property set stonith-enabled=false no-quorum-policy=ignore --force")
    for node, value in ((primary, "primary"), (replica, "replica")):
        shell.must(f"node attribute {node} pcsx-reads-x={value} --force")
        assert re.search(
            rf"Start +x-read-ip .*{node}", shell("simulate -S --node-up n1 --node-up n2").out
        )


def test_update_keeps_an_administrators_resources_with_similar_names(shell: Shell):
    shell.must(
        APP,
        "resource create x-route ocf:heartbeat:Route destination=default --group x --force",
        "resource create x-ip ocf:heartbeat:IPaddr2 ip=192.0.2.7 --force",
    )
    before = shell.path.read_bytes()
    shell.must(f"{APP} --update")
    assert shell.path.read_bytes() == before
    assert "x-route, but it is in use" in shell(f"{APP} via=/bin/m --update").err


def test_routed_address_goes_on_loopback_while_a_node_is_offline():
    def ask(_question, _about):
        raise Failed("b is not online")

    nodes = [machine("a", {}), MachineFacts("b", ask)]
    assert " nic=lo " in recipes_support.render("web ip=203.0.113.9 via=/bin/move", *nodes)
