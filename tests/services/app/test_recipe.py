"""The recipe `app` keeps a command's words, and converges when it is run again."""

import shlex

import pytest

from pcsx.agents.command_unit import Application, unit_name
from pcsx.cib.edit.read import every_parameter
from pcsx.cib.resources.health_checks import configured
from pcsx.text.redact import redacted_words
from tests.shell.support import Shell

FULL = "recipe app shop command=/opt/serve user=shop ip=192.0.2.9 prefix=24 port=8080 nodes=n1"


def params(shell: Shell) -> dict[str, str]:
    pairs = shell.cib.tree.iterfind(".//primitive[@id='shop-server']/instance_attributes/nvpair")
    return {pair.get("name"): pair.get("value") for pair in pairs}


def targets(shell: Shell) -> list[str]:
    return sorted(entry.check.target for entry in configured(shell.cib))


def test_words_survive_the_configuration(shell: Shell):
    argv = ("/opt/my shop/serve", 'a "b"', "it's", "$id", "%n", "", "\\", "# ü", '" meta x="1', ";")
    for separator in (" ", "\n  ", " \\\n  "):
        command = separator.join(map(shlex.quote, argv))
        assert shell("recipe app shop --update", f"command={command}").status == 0
        assert Application.parse(params(shell)).argv == argv


def test_same_values_change_nothing_and_others_need_update(shell: Shell):
    shell.must(FULL)
    before = shell.cib
    assert shell(f"{FULL} --json").json["changed"] is False
    assert shell(f"{FULL} --json --update").json["changed"] is False
    for omitted in ("user=shop", "port=8080", "nodes=n1", "prefix=24", "ip=192.0.2.9 prefix=24"):
        assert shell(FULL.replace(omitted, "")).status == 3, omitted
    assert shell.cib == before


def test_update_replaces_the_recipes_values_and_keeps_the_administrators(shell: Shell):
    shell.must(
        FULL,
        "resource check add shop-server tcp://127.0.0.1:99",
        "resource create disk ocf:pcsx:dummy --force --group shop --before shop-server",
        "resource meta shop target-role=Stopped",
        FULL,
        FULL.replace("8080", "8081 url=/health --update"),
    )
    assert targets(shell) == ["http://192.0.2.9:8081/health", "tcp://127.0.0.1:99"]
    shell.must("recipe app shop command=/opt/other --update")
    assert (params(shell), targets(shell)) == ({"command": "/opt/other"}, ["tcp://127.0.0.1:99"])
    assert shell.ids("primitive") == ["disk", "shop-server", "pcsx-checker"]
    assert "shop-nodes" not in shell.ids("rsc_location")
    assert "target-role=Stopped" in shell("resource config shop").out
    shell.must("recipe app shop unit=shop --update")
    assert (params(shell), shell.at("shop-server")) == ({}, {"class": "systemd", "type": "shop"})
    shell.must(f"{FULL} requires=nothing --update")
    assert "requires=nothing" in shell("resource config shop").out
    shell.must(f"{FULL} --update", FULL)
    assert "requires=nothing" not in shell("resource config shop").out


@pytest.mark.parametrize(
    "values",
    [
        "port=80",
        "command=/a unit=a",
        "unit=a user=b",
        "command=+/a",
        "command=./a",
        "command=A=1",
        'command="/a \'b"',
        "command=/a port=65536",
        "command=/a url=health",
        "command=/a 'directory=/b\nUser=root'",
        "command=/a env_file=b",
        "command=/a nic=eth0",
        "command=/a stop_timeout=0",
        "command=/a 'url=/\"\nproperty a=b'",
    ],
)
def test_invalid_values_are_refused(shell: Shell, values: str):
    shell.must("resource create other ocf:pcsx:dummy --force")
    answer = shell("recipe app shop --json", *shlex.split(values)).json
    assert answer["error"]["code"] == "refused" and shell.ids("primitive") == ["other"]


def test_group_of_another_service_is_not_taken_over(shell: Shell):
    shell.must("resource create db ocf:pcsx:dummy --force --group shop")
    assert "is in use" in shell(f"{FULL} --update").err


def test_shell_syntax_gets_a_warning_unless_it_is_quoted(shell: Shell):
    assert "no shell" in shell("recipe app a", "command=/a >/tmp/log").err
    assert "no shell" not in shell("recipe app b", "command=sh -c 'a $B > c'").err


def test_stop_operation_outlasts_the_programs_time_to_exit(shell: Shell):
    assert "times out" not in shell("recipe app shop command=/a stop_timeout=5min").err
    assert "times out" in shell("configure set shop-server.stop_timeout 6min --force").err


def test_password_in_the_command_is_hidden(shell: Shell):
    word = "command=/a --password hunter2"
    assert shell("recipe app shop", word).status == 0
    shown = [shell("recipe app shop command=/b").err]
    assert "hunter2" not in " ".join([*shown, *redacted_words([word])])


def test_every_recipe_has_the_short_spelling(shell: Shell):
    shell.must("recipe virtual-ip vip ip=192.0.2.9")
    assert "--idempotent" in shell("recipe run virtual-ip id=vip ip=192.0.2.9").err


def test_any_id_has_a_valid_unit_name_of_its_own():
    names = {unit_name(id) for id in ("ä", "ö", "_", "a" * 300, "a" * 301)}
    assert len(names) == 5 and all(name.isascii() and len(name) < 250 for name in names)


@pytest.mark.parametrize("recipe", ["app shop command=/a", "app shop unit=a", "haproxy shop"])
def test_update_keeps_tuned_operations_and_health_checks(shell: Shell, recipe: str):
    command = f"recipe {recipe} ip=192.0.2.9 port=8080 --idempotent --force"
    shell.must(command)
    shell.must(
        f"resource check add shop-server {targets(shell)[0]} start=5min --idempotent --update",
        "resource update shop-server op stop timeout=300s start timeout=30s monitor interval=7s",
    )
    tuned = shell("resource config shop").out
    shell.must(command, f"{command} --update")
    assert shell("resource config shop").out == tuned
    shell.must(command.replace("8080", "8081 --update"))
    assert shell("resource config shop").out == tuned.replace("8080", "8081")


def test_longer_stop_timeout_raises_the_operations_timeout(shell: Shell):
    shell.must(FULL, f"{FULL} stop_timeout=5min --update")
    assert "timeout=310s" in shell("resource config shop").out


@pytest.mark.parametrize(
    ("old", "new", "id"),
    [
        ("shop", "store", "shop"),
        ("shop", "store", "store"),
        ("shop-server", "worker", "shop"),
        ("shop-ip", "vip", "shop"),
    ],
)
def test_renamed_part_is_refused_with_the_command_that_restores_it(shell: Shell, old, new, id):
    shell.must(FULL, f"configure rename {old} {new}")
    ran = shell(FULL.replace("app shop", f"app {id} --update"))
    assert ran.status and f"pcsx configure rename {new} {old}" in ran.err
    shell.must(f"configure rename {new} {old}", FULL)


@pytest.mark.parametrize(
    ("old", "new", "id"),
    [("shop", "store", "shop"), ("shop", "store", "store"), ("shop-server", "nginx", "shop")],
)
def test_other_recipe_does_not_duplicate_a_renamed_service(shell: Shell, old, new, id):
    shell.must("recipe web shop ip=192.0.2.9", f"configure rename {old} {new}")
    before = shell.ids("primitive")
    ran = shell(f"recipe web {id} ip=192.0.2.9 --idempotent --update")
    assert shell.ids("primitive") == before and "renamed" in ran.err


def test_data_none_is_stored_and_an_update_without_it_removes_it(shell: Shell):
    path = ".//group[@id='shop']/meta_attributes/nvpair[@name='pcsx-data'][@value='none']"
    shell.must(f"{FULL} data=none requires=nothing")
    assert shell.cib.tree.find(path) is not None
    shell.must(f"{FULL} --update")
    assert shell.cib.tree.find(path) is None


@pytest.mark.parametrize(
    "arguments",
    ['"$PORT"', "$HOME/data", "~/data", "--dir=~/x", "--port=${P}", "`id`", "$(id)", "/a/*.conf"],
)
def test_word_that_a_shell_would_expand_gets_a_warning(shell: Shell, arguments: str):
    assert "no shell" in shell("recipe app a", f"command=/a {arguments}").err


@pytest.mark.parametrize(
    "command", ["/a '$PORT' '~/x' --match=^a$ a~b", 'bash -ec "exec /a $B"', "/a --listen=*:80"]
)
def test_word_that_is_meant_literally_gets_no_warning(shell: Shell, command: str):
    result = shell("recipe app a", f"command={command}")
    assert result.status == 0 and "no shell" not in result.err


def test_command_without_a_user_names_root_so_that_it_has_a_home():
    assert "User=root\n" in Application.parse({"command": "/a"}).unit_file


def test_only_a_new_udp_service_has_its_replies_rewritten(shell: Shell):
    command = "recipe app vpn command=/a ip=192.0.2.9 port=1194/udp"
    shell.must(command, command)
    assert every_parameter(shell.cib, "vpn-ip")["udp_port"] == "1194"

    shell.must("resource update vpn-ip udp_port= --force", f"{command} --update")
    assert "udp_port" not in every_parameter(shell.cib, "vpn-ip")


def test_udp_port_is_checked_at_the_virtual_ip(shell: Shell):
    shell.must("recipe app vpn unit=wg-quick@wg0 ip=192.0.2.9 port=51820/udp")
    assert targets(shell) == ["udp://192.0.2.9:51820"]
    assert shell("recipe app dns command=/a port=53/udp url=/health").status


def test_https_url_with_a_name_is_checked_at_the_virtual_ip(shell: Shell):
    recipe = "recipe app shop command=/a ip=192.0.2.9 url=https://shop.example:8443/up?a=1"
    shell.must(recipe, recipe)
    (entry,) = configured(shell.cib)
    assert entry.check.target == "https://192.0.2.9:8443/up?a=1"
    assert entry.check.option("host") == "shop.example:8443"


def test_https_url_that_an_earlier_release_has_stored_is_kept(shell: Shell):
    shell.must("recipe app shop command=/a ip=192.0.2.9 port=1")
    shell("resource meta shop-server", "pcsx-check-0=https://shop.example/ interval=2s")
    again = shell("recipe app shop command=/a ip=192.0.2.9 url=https://shop.example/ --json")
    assert again.json["changed"] is False
