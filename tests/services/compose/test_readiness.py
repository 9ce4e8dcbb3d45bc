"""What a standby needs for a stack, and the warnings about existing launchers."""

import pytest

from pcsx.catalog.compose import COMPOSE_AGENT
from pcsx.readiness.start_checks import StartCheck
from pcsx.services import checks as agents
from pcsx.services.compose.config_stack import StackFault, StackInspection, StackNeed
from tests.services.compose.node_support import FILES, SHOP, fake_node

STACK = StartCheck("shop", COMPOSE_AGENT, (("file", "/srv/shop/compose.yaml"),))
UNIT = StartCheck("web", ("systemd", "", "web"))
QUADLET = (
    "Id=web.service\nSourcePath=/etc/containers/systemd/web.container\nExecStart={ "
    "argv[]=/usr/bin/podman run --cgroups=split -d -v db:/db -v /w:/w:ro web ; ignore_errors=no }"
)


def texts(check, **node):
    return [unmet.text for unmet in agents.unmet_now(check, fake_node(**node))]


def test_standby_needs_the_engine_the_images_and_the_mounted_files():
    assert texts(STACK) == []
    assert texts(STACK, inspection=StackInspection(StackFault("no-engine", "down"))) == ["down"]
    assert "docker pull db:1" in texts(STACK, inspection=SHOP._replace(images={}))[0]
    assert texts(STACK, files={}) == ["/srv/shop/nginx.conf, which the stack uses, does not exist"]


def test_standby_needs_its_networks_and_dockers_firewall_rules():
    def list_risks(**fields):
        node = fake_node(inspection=SHOP._replace(**fields))
        return [unmet.is_risk for unmet in agents.unmet_now(STACK, node)]

    assert list_risks(missing=(StackNeed("network", "proxy"),)) == [False]
    assert list_risks(firewall="lost") == [False]
    assert list_risks(firewall="repairable") == [True]


def test_service_that_runs_another_image_gets_a_warning():
    (unmet,) = agents.unmet_now(STACK, fake_node(inspection=SHOP._replace(drifted=("web",))))
    assert unmet.is_risk
    assert "web is running another image than web:1" in unmet.text


def test_files_and_images_are_compared_but_data_is_not():
    paths = ("/var/lib/docker/volumes/shop_orders/_data", "/var/run/docker.sock")
    paths += ("/srv/shop/nginx.conf",)
    inputs = agents.find_inputs(STACK, fake_node(inspection=SHOP._replace(written_paths=paths)))
    assert inputs.files == ("/srv/shop/compose.yaml", "/srv/shop/.env", "/srv/shop/nginx.conf")
    assert inputs.versions["image:db:1"] == "b"
    assert inputs.data_paths == paths[:1]


@pytest.mark.parametrize(
    ("check", "unit"),
    [
        (StartCheck("web", ("ocf", "pcsx", "app"), (("command", "docker run web"),)), "Id=a"),
        (UNIT, "ExecStartPre={ argv[]=/usr/bin/docker run web ; ignore_errors=no }\nExecStartPre="),
        (UNIT, "ControlGroup=/system.slice/web.service"),
    ],
)
def test_existing_launcher_gets_a_warning(check, unit):
    files = FILES | {
        "/sys/fs/cgroup/system.slice/web.service/cgroup.procs": "7",
        "/proc/7/cmdline": "docker\0run\0web\0",
    }
    (unmet,) = agents.unmet_now(check, fake_node(files=files, unit=unit))
    assert unmet.is_risk
    assert "docker run" in unmet.text


def test_quadlet_unit_is_accepted_unless_it_starts_at_boot():
    assert texts(UNIT, unit=QUADLET) == []
    files = FILES | {"/run/systemd/generator/default.target.wants/web.service": ""}
    assert "starts at boot" in texts(UNIT, unit=QUADLET, files=files)[0]

    inputs = agents.find_inputs(UNIT, fake_node(unit=QUADLET))
    assert inputs.files == ("/etc/containers/systemd/web.container",)
    assert inputs.data_paths == ("/var/lib/containers/storage/volumes/db/_data",)
