"""The short forms that podman-compose prints mean the same as Docker's long ones."""

import json

import pytest

from pcsx.services.compose.agent.compose_file import (
    ComposeFile,
    choose_podman_project,
    render_override,
)
from pcsx.services.compose.config import StackSettings
from pcsx.services.compose.config_stack import LocalImage, name_anonymous_volumes

SETTINGS = StackSettings.parse({"file": "/srv/My Shop/compose.yaml", "engine": "podman"})


def read(service, **sections):
    document = {"services": {"web": service}, **sections}
    return ComposeFile(document, SETTINGS, "shop").read_stack()


@pytest.mark.parametrize(
    ("entry", "volume", "expected"),
    [
        ("./data:/data:Z", None, ("bind", "/srv/My Shop/data", "/data", True)),
        ("~/site:/www/:ro,z", None, ("bind", "/root/site", "/www", False)),
        ("/data", None, ("anonymous", "", "/data", True)),
        ({"type": "volume", "target": "/data"}, None, ("anonymous", "", "/data", True)),
        ("db:/data", None, ("volume", "shop_db", "/data", True)),
        ("db:/data", {"name": "orders"}, ("volume", "orders", "/data", True)),
        ("db:/data", {"external": True}, ("volume", "db", "/data", True)),
        ("db:/data", {"driver_opts": {"o": "bind", "device": "/d"}}, ("bind", "/d", "/data", True)),
        ("db:/data", {"driver_opts": {"type": "nfs"}}, ("remote", "db", "/data", True)),
        ("db:/data", {"driver_opts": {"device": "/dev/sdb"}}, ("foreign", "db", "/data", True)),
        ("db:/data", {"driver": "local-persist"}, ("foreign", "db", "/data", True)),
        ("db:/data", {"driver_opts": {"type": "tmpfs"}}, ("tmpfs", "db", "/data", True)),
    ],
)
def test_mounts(entry, volume, expected):
    (service,) = read({"volumes": [entry]}, volumes={"db": volume}).services
    assert service.mounts == (expected,)


def test_ports():
    entries = [80, "8080:80", "[::1]:53:53/udp", "10.0.0.1::80", "70-72:80-82", {"published": 9}]
    assert read({"ports": entries}).services[0].ports == (
        ("", 8080, 8080, "tcp"),
        ("::1", 53, 53, "udp"),
        ("", 70, 72, "tcp"),
        ("", 9, 9, "tcp"),
    )


def test_description_has_the_files_but_no_secret():
    service = {
        "environment": {"PASSWORD": "hunter22"},
        "env_file": ["web.env", {"path": "optional.env", "required": False}],
        "secrets": ["key"],
    }
    stack = read(service, secrets={"key": {"file": "./key"}, "unused": {"file": "./other"}})
    assert stack.files == ("/srv/My Shop/key", "/srv/My Shop/web.env")
    assert "hunter22" not in json.dumps(stack)
    assert stack != read(service | {"environment": {"PASSWORD": "other"}})


def test_override_also_replaces_the_policy_under_deploy():
    stack = read({"deploy": {"restart_policy": {"condition": "any"}}, "stop_grace_period": "1m30s"})
    assert (stack.services[0].restart, stack.stop_s) == ("always", 90)

    override = json.loads(render_override(stack, stack, SETTINGS, ""))["services"]["web"]
    assert override["deploy"]["restart_policy"]["condition"] == "none"


def test_override_puts_the_containers_into_a_slice_only_if_there_is_one():
    stack = read({})

    def render(cgroup_parent: str) -> dict[str, object]:
        override = render_override(stack, stack, SETTINGS, "", cgroup_parent)
        return dict(json.loads(override)["services"]["web"])

    assert render("shop.slice")["cgroup_parent"] == "shop.slice"
    assert "cgroup_parent" not in render("")


def test_default_project_is_that_of_podman_compose():
    variable = "A=1\nCOMPOSE_PROJECT_NAME='store'\n"
    assert choose_podman_project({}, SETTINGS.directory, "") == "myshop"
    assert choose_podman_project({}, SETTINGS.directory, variable) == "store"
    with pytest.raises(ValueError, match="add project="):
        choose_podman_project({"name": "shop"}, SETTINGS.directory, variable)


def test_needs_are_what_compose_does_not_create():
    services = {
        "web": {"networks": ["proxy", "own"], "volumes": ["db:/db"], "devices": ["/dev/a:/dev/b"]},
        "vpn": {"network_mode": "container:gateway", "devices": ["vendor.com/gpu=all"]},
    }
    networks = {"proxy": {"external": True, "name": "edge"}, "default": {"external": True}}
    document = {"services": services, "networks": networks, "volumes": {"db": {"external": True}}}

    assert ComposeFile(document, SETTINGS, "shop").list_needs() == [
        ("container", "gateway"),
        ("device", "/dev/a"),
        ("network", "edge"),
        ("volume", "db"),
    ]


def test_volume_of_an_image_gets_no_name_where_something_else_is_mounted():
    services = {
        "app": {"image": "app", "tmpfs": "/scratch:size=1m"},
        "cron": {"image": "app", "volumes_from": ["app:ro"]},
    }
    stack = ComposeFile({"services": services}, SETTINGS, "shop").read_stack()
    named = name_anonymous_volumes(stack, {"app": LocalImage("", ("/data", "/scratch"))})

    (name,) = named.volumes
    assert name.startswith("shop_app_")
