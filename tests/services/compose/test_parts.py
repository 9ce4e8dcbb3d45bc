"""`recipe app compose=`, and the refusal of commands that start a container."""

from __future__ import annotations

import pytest

from pcsx.cib.edit.read import every_parameter
from pcsx.errors import Refused, Severity
from pcsx.services.compose.config_stack import LocalImage, StackFault, StackInspection, StackMount
from pcsx.shell.services.app.recipe import RECIPE
from pcsx.shell.services.compose.parts import ComposeStack
from tests.services.compose.node_support import DB, FILES, SHOP, fake_node

COMMAND = "recipe app shop compose=/srv/shop/compose.yaml data=none"
WITH_DATA = SHOP._replace(volume_bytes={"shop_orders": 100 << 20})
RUNNING = WITH_DATA._replace(is_running=True)


def gather(*inspections, files=FILES, **given):
    values = RECIPE.with_defaults({"id": "shop", "compose": "/srv/shop/compose.yaml"}) | given
    nodes = [
        fake_node(f"n{number}", files, inspection=inspection)
        for number, inspection in enumerate(inspections, 1)
    ]
    return ComposeStack().gather(values, None, nodes)


def errors(*inspections, **given):
    try:
        _, findings = gather(*inspections, **given)
    except Refused as refusal:
        findings = refusal.findings
    return " ".join(finding.text for finding in findings if finding.severity is Severity.ERROR)


@pytest.fixture
def shop(shell, monkeypatch):
    monkeypatch.setattr("pcsx.shell.services.compose.parts.inspect_stack", inspect_by_directory)
    return shell


def inspect_by_directory(_node, params, **_):
    project = params["project"] or params["file"].split("/")[-2]
    return SHOP._replace(stack=SHOP.stack._replace(project=project))


def test_update_keeps_the_project_and_with_it_the_volumes(shop):
    shop.must(COMMAND)
    assert shop(f"{COMMAND} --json").json["changed"] is False

    shop.must(f"{COMMAND.replace('/shop/', '/shop-2/')} images=web=web:2 --update")
    params = every_parameter(shop.cib, "shop-server")
    assert (params["project"], params["images"]) == ("shop", "web=web:2")
    assert "empty volumes" in shop(f"{COMMAND} project=other --update").err


def test_two_services_cannot_share_a_project(shop):
    shop.must(COMMAND)
    assert "already runs" in shop(COMMAND.replace("app shop", "app blog")).err


def test_launcher_is_refused_and_an_existing_one_can_be_replaced(shop):
    launcher = ("recipe app shop", "command=docker compose up")
    assert "Use compose=" in shop(*launcher).err
    assert shop(*launcher, "--force").status == 0
    assert shop(*launcher, "--update").status == 0

    shop.must(f"{COMMAND} --update")
    assert sorted(every_parameter(shop.cib, "shop-server")) == ["engine", "file", "project"]


def test_adopted_stack_first_runs_where_its_data_is():
    assert gather(SHOP, WITH_DATA)[0]["first_node"] == "n2"
    assert gather(WITH_DATA, RUNNING)[0]["first_node"] == "n2"
    assert gather(SHOP, SHOP)[0]["first_node"] == ""


def test_new_stack_with_the_engines_socket_gets_a_warning(shop):
    assert "web can create containers" in shop(COMMAND).err
    assert "can create containers" not in shop(f"{COMMAND} --update").err


def test_stack_without_the_engines_socket_gets_no_warning():
    without_socket = SHOP._replace(stack=SHOP.stack._replace(services=(DB,)))
    assert gather(without_socket, data="all")[1] == []


def test_data_is_named():
    images = SHOP.images | {"web:1": LocalImage("a", ("/cache",))}
    _, (left, anonymous, _) = gather(SHOP._replace(images=images))
    assert "in /srv/shop/uploads, the volume shop_orders," in left.text
    assert "/cache of web" in anonymous.text


@pytest.mark.parametrize(
    ("source", "target", "is_refused"),
    [
        ("shop_pages", "/var/cache/nginx", False),
        ("shop_logs", "/app/logs", False),
        ("shop_model-cache", "/models", False),
        ("shop_kafka-logs", "/kafka", True),
    ],
)
def test_volume_for_logs_or_a_cache_needs_no_choice(source, target, is_refused):
    service = DB._replace(mounts=(StackMount("volume", source, target, True),))
    inspection = SHOP._replace(stack=SHOP.stack._replace(services=(service,)))
    assert bool(errors(inspection, inspection)) is is_refused


def test_all_data_is_taken_from_the_node_that_has_it():
    variables, findings = gather(SHOP, WITH_DATA, data="all")
    assert [finding.subject for finding in findings] == ["compose"]
    assert variables["data"] == "/srv/shop/uploads,/var/lib/pcsx-stacks/shop"
    assert (variables["source"], variables["extra_bytes"]) == ("n2", str(100 << 20))
    assert "source=n2" in variables["agent"]

    assert gather(WITH_DATA, RUNNING, data="all")[0]["source"] == "n2"
    assert gather(WITH_DATA, WITH_DATA, data="all", source="n2")[0]["source"] == "n2"


@pytest.mark.parametrize(
    ("inspections", "given", "expected"),
    [
        ((WITH_DATA, WITH_DATA), {"data": "all"}, "has data on n1 and n2"),
        ((SHOP._replace(is_running=True), WITH_DATA), {"data": "all"}, "has data on n1 and n2"),
        ((SHOP, StackInspection(StackFault("no-engine", "down"))), {"data": "all"}, "n2 (down)"),
        ((WITH_DATA, WITH_DATA), {}, "would not follow it"),
        ((SHOP, SHOP), {}, "the volume shop_orders, which would not follow it"),
        ((SHOP,), {"data": "/var/lib/docker/volumes/shop_orders/_data"}, "down -v"),
        ((RUNNING, RUNNING), {}, "already running on n1 and n2"),
        ((StackInspection(StackFault("invalid", "rejected")),), {}, "on n1, rejected"),
        ((SHOP,), {"port": "8080"}, "does not publish port 8080"),
        ((SHOP,), {"port": "81", "ip": "192.0.2.9"}, "only at 127.0.0.1"),
        ((SHOP,), {"files": {"/srv/shop/compose.override.yml": ""}}, "compose.override.yml"),
        ((SHOP,), {"files": {"/srv/shop/.env": "COMPOSE_FILE=compose.yaml:a.yml"}}, "shop/a.yml"),
        ((SHOP,), {"user": "shop"}, "cannot be combined"),
    ],
)
def test_unsafe_stack_is_refused(inspections, given, expected):
    assert errors(SHOP, RUNNING, port="80", data="none") == ""
    assert expected in errors(*inspections, **given)
