"""Revisions restore resources exactly, stay small, and neither leak nor let anybody run code."""

from random import Random

import pytest

from pcsx.apps.revisions import REVISIONS_MAX
from pcsx.apps.toml_file import ServiceTable, format_table
from pcsx.cib.edit import read
from pcsx.cib.edit.resources import set_meta
from pcsx.cib.properties.options import REVISIONS
from pcsx.cib.resources.required_data import list_requiring_data
from pcsx.cib.security.access import readable
from pcsx.cib.security.change_rights import forbidden_places
from pcsx.cib.security.subject import Subject
from pcsx.shell.output.running import read_now
from tests.apps.file_support import SHOP, apply, command_of, must_apply, refuse
from tests.apps.resources_support import list_settings
from tests.shell.support import EMPTY, Shell

WITH_SECRETS = SHOP.replace("serve", "serve --password hunter2 opaque-word") + (
    'via = "/bin/move"\nvia_token = "hush-hush"\nurl = "http://a:open-sesame@192.0.2.9/"\n'
)
SECRETS = ("hunter2", "hush-hush", "open-sesame")
OPERATOR = Subject("operator")


def draw_application(random: Random) -> dict:
    def sometimes(**choices: list) -> dict:
        return {name: random.choice(c) for name, c in choices.items() if random.random() < 0.5}

    kind = random.choice(("command", "command", "unit", "job"))
    if kind == "unit":
        values = {"unit": random.choice(("no-such-a", "no-such-b@1"))}
    else:
        values = {"command": random.choice(("/opt/a", """/opt/b 'c "d"' ü --password=x1y2z3"""))}
        values |= sometimes(user=["shop", "1000"], directory=["/srv/a b"], env_file=["/etc/a"])
        values |= sometimes(stop_timeout=["30s", "5min"])

    if kind == "job":
        values["schedule"] = random.choice(("@daily", "30 2 * * *"))
        values |= sometimes(timezone=["Asia/Tokyo"], drain_timeout=["1h"], **{"with": ["db"]})
    else:
        values |= sometimes(port=[80, 8080, "53/udp", "81/tcp"])
        if values.get("port") != "53/udp":
            values |= sometimes(url=["/health", "https://shop.example/up"])

    values |= sometimes(ip=["192.0.2.9", "192.0.2.10/24", ("192.0.2.9", "2001:db8::9")])
    values |= sometimes(via=["/bin/move a"], nodes=[("n1", "n2"), ("n2", "n1")])
    if "ip" in values:
        values |= sometimes(prefix=[25], nic=["eth1"])
    if "via" in values:
        values |= sometimes(via_token=["hush-hush"])
    return values | sometimes(data=["none"])


def draw_database(random: Random) -> dict:
    choices = {
        "ip": ["192.0.2.20", "192.0.2.21"],
        "read_ip": ["192.0.2.22"],
        "max_lag": ["30s"],
        "mode": ["async", "strict"],
        "nodes": [("n1", "n2")],
        "ignore_databases": [("a", "b")],
    }
    return {name: random.choice(c) for name, c in choices.items() if random.random() < 0.5}


def draw_application_with_volume(random: Random) -> dict:
    """The size and the set of directories stay, because no rollback takes those back."""
    values = draw_application(random) | {"nodes": ("n1", "n2"), "source": "n1", "size": "3G"}
    values["data"] = tuple(random.sample(("/var/lib/x", "/etc/x"), 2))
    if random.random() < 0.5:
        values["encryption"] = "none"
    return values


def draw_stack(random: Random) -> dict:
    choices = {
        "compose": [("/srv/x/compose.yaml", "/srv/x/prod.yaml")],
        "profiles": [("a",), ("a", "b")],
        "images": [("web=shop:2",), ("web=shop:3", "db=postgres:17")],
        "env_file": ["/etc/a"],
        "ip": ["192.0.2.9", "192.0.2.10/24"],
        "port": [80, "53/udp"],
        "nodes": [("n1", "n2")],
    }
    values = {"compose": "/srv/x/compose.yaml", "engine": "docker", "project": "x", "data": "none"}
    return values | {name: random.choice(c) for name, c in choices.items() if random.random() < 0.5}


KINDS = (
    ("postgresql", draw_database),
    ("app", draw_application),
    ("app", draw_application),
    ("app", draw_application_with_volume),
    ("app", draw_stack),
)


@pytest.mark.parametrize("seed", range(60))
@pytest.mark.sample(6)
def test_export_is_no_change_and_a_rollback_is_exact(shell: Shell, seed: int):
    random = Random(seed)
    shell.must("resource create db ocf:test:Stateful promotable")
    recipe, draw = KINDS[seed % len(KINDS)]

    settings_by_revision = {}
    for _ in range(3):
        text = format_table(ServiceTable(recipe, "x", draw(random))) + "\n"
        assert "manual" not in must_apply(shell, text, "--force").err
        assert apply(shell, shell("app export x").out, "--json").json["changed"] is False

        number = shell("app history x --json").json["data"][-1]["number"]
        settings_by_revision[number] = list_settings(shell.cib)

    for number, settings in settings_by_revision.items():
        shell.must(f"app rollback x {number} --force")
        assert list_settings(shell.cib) == settings


def test_history_lists_what_each_revision_changed(shell: Shell):
    must_apply(shell, SHOP)
    shell.must("app set shop port=8081 user=", "app set shop port=8081", "app rollback shop")

    lines = [" ".join(line.split()[3:]) for line in shell("app history shop").out.splitlines()]
    assert lines[1:] == ["set user= port=8081", "rollback to 1 port=8080 user=shop"]


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("app set shop prot=", "no key prot"),
        ("app set shop port=x", "port must be"),
        ("app set shop id=a", "cannot be set"),
        ("app set shpo port=1", "shop"),
        ("app history shop-server", "only a part of shop"),
        ("app rollback shop", "no earlier revision"),
        ("app rollback shop 7", "no revision 7"),
    ],
)
def test_bad_command_changes_nothing(shell: Shell, line: str, message: str):
    must_apply(shell, SHOP)
    before = shell.cib
    ran = shell(line)
    assert ran.status and message in ran.err and shell.cib == before


def test_revisions_are_limited_in_number_and_size(shell: Shell):
    must_apply(shell, SHOP)
    shell.must(*(f"app set shop port={port}" for port in range(1, REVISIONS_MAX + 2)))
    assert len(shell("app history shop --json").json["data"]) == REVISIONS_MAX

    shell.must(*(f"app set shop command=/{letter * 15_000}" for letter in "abcde"))
    assert len(read.meta(shell.cib, "shop")[REVISIONS]) < 50_000
    shell.must("app rollback shop")
    assert command_of(shell).startswith("/d")

    assert "exceed" in refuse(shell, SHOP + f'via = "/{"a" * 60_000}"\n')


@pytest.mark.parametrize(
    ("stored", "message"),
    [
        ("{", "damaged"),
        ('{"format":1}', "damaged"),
        ('{"format":2}', "a newer pcsx"),
        (
            '{"format":1,"recipe":"app","id":"shop","revisions":[{"number":1,"time":"",'
            '"cause":"","values":{"release":"a"},"detected":{}}]}',
            "a newer pcsx",
        ),
    ],
)
def test_unreadable_revisions_block_only_their_service(shell: Shell, stored: str, message: str):
    must_apply(shell, SHOP)
    assert shell("resource meta shop", f"{REVISIONS}={stored}").status == 0

    assert message in refuse(shell, SHOP)
    shell.must("recipe app blog command=/opt/blog", f"resource meta shop {REVISIONS}=")
    must_apply(shell, SHOP)


def test_application_without_revisions_is_imported_by_its_first_change(shell: Shell):
    shell.must("recipe app shop unit=shop", f"resource meta shop {REVISIONS}= pcsx-data=")
    assert not list_requiring_data(shell.cib)

    shell.must("app set shop nodes=n1")
    assert list_requiring_data(shell.cib) == {"shop-server"}
    assert [entry["cause"] for entry in shell("app history shop --json").json["data"]] == [
        "imported",
        "set",
    ]


def test_unit_with_the_recipes_check_needs_no_import_to_stay_with_its_data(shell: Shell):
    shell.must("recipe app shop unit=shop port=80", f"resource meta shop {REVISIONS}= pcsx-data=")
    assert list_requiring_data(shell.cib) == {"shop-server"}


# Beside the other ways to change the configuration


@pytest.mark.parametrize("command", ["apply", "configure load update"])
def test_handwritten_definition_keeps_the_revisions(shell: Shell, tmp_path, command: str):
    must_apply(shell, SHOP)
    shell.must("app set shop port=8081")

    (tmp_path / "a.crm").write_text("group shop shop-ip shop-server meta priority=1")
    shell.must(f"{command} {tmp_path}/a.crm", "app rollback shop")
    assert read.meta(shell.cib, "shop")["priority"] == "1"


def test_displayed_configuration_loads_here_and_in_another_cluster(shell: Shell, tmp_path):
    must_apply(shell, SHOP)
    stored = read.meta(shell.cib, "shop")[REVISIONS]
    (tmp_path / "a.crm").write_text(shell("configure show").out)

    shell.must(f"apply {tmp_path}/a.crm")
    assert read.meta(shell.cib, "shop")[REVISIONS] == stored

    shell.path.write_bytes(EMPTY)
    shell.must(f"apply {tmp_path}/a.crm --force")
    assert REVISIONS not in shell.path.read_text() and "8080" in shell("app export shop").out


def test_saved_configuration_has_the_revisions_and_a_deletion_leaves_none(shell: Shell, tmp_path):
    must_apply(shell, SHOP)
    shell.must("app set shop port=8081", f"config save {tmp_path}/a.crm", "resource delete shop")
    assert "shop" not in shell.path.read_text()

    shell.must(f"config load {tmp_path}/a.crm --force", "app rollback shop")
    assert shell("app export shop").out == SHOP


# Secrets and rights


@pytest.mark.parametrize(
    "line",
    [
        "app export",
        "app export --json",
        "app history shop",
        "app history shop --json",
        "app rollback shop --dry-run",
        "app rollback shop --dry-run --json",
        "config",
        "configure show",
        "resource config --output-format=json",
        "status --json",
    ],
)
def test_no_display_shows_a_secret_of_any_revision(shell: Shell, line: str):
    must_apply(shell, WITH_SECRETS)
    shell.must("app set shop port=8081")
    assert all(secret in shell("app export --show-secrets").out for secret in SECRETS)

    ran = shell(line)
    assert ran.status == 0 and "shop" in ran.out
    assert not any(secret in ran.out + ran.err for secret in SECRETS)


def test_masked_export_keeps_the_stored_secrets_and_is_refused_without_them(shell: Shell):
    must_apply(shell, WITH_SECRETS)
    exported = shell("app export").out

    must_apply(shell, exported.replace("opaque-word", "other"))
    assert shell("app export --show-secrets").out == WITH_SECRETS.replace("opaque-word", "other")

    shell.path.write_bytes(EMPTY)
    assert "line 2: the value of command is masked" in refuse(shell, exported)


def test_agents_do_not_get_the_revisions(shell: Shell):
    must_apply(shell, SHOP)
    (group,) = (top for top in read_now(shell.cib).resources if top.id == "shop")
    assert all("pcsx-data" in rsc.meta and REVISIONS not in rsc.meta for rsc in group.primitives())


def test_operator_can_neither_read_nor_plant_a_command(shell: Shell):
    must_apply(shell, WITH_SECRETS)
    shell.must(
        "app set shop command=/opt/other",
        "acl role create operate read xpath /cib write xpath //meta_attributes",
        "acl user create operator operate",
        "property set enable-acl=true --force",
    )
    cib = shell.cib
    assert b"opaque-word" in cib.to_bytes()
    assert b"opaque-word" not in readable(cib, OPERATOR).to_bytes()

    planted = read.meta(cib, "shop")[REVISIONS].replace("/opt/shop", "/tmp")
    assert any(forbidden_places(cib, set_meta(cib, "shop", {REVISIONS: planted}), OPERATOR))
    assert not any(forbidden_places(cib, set_meta(cib, "shop", {"priority": "1"}), OPERATOR))

    # A rollback is an ordinary change, with the rights of whoever asks for it.
    shell.must("app rollback shop")
    assert any(forbidden_places(cib, shell.cib, OPERATOR))

    shell.path.write_bytes(readable(cib, OPERATOR).to_bytes())
    assert "permission" in shell("app export shop").err
