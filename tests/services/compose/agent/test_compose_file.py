"""The short forms that podman-compose prints mean the same as Docker's long ones."""

from __future__ import annotations

import json

import pytest

from pcsx.services.compose.agent.compose_file import ComposeFile, default_project, render_override
from pcsx.services.compose.config import StackSettings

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


def test_default_project_is_that_of_podman_compose():
    assert default_project(SETTINGS, "") == "myshop"
    assert default_project(SETTINGS, "A=1\nCOMPOSE_PROJECT_NAME='store'\n") == "store"
