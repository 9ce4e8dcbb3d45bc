"""Commands and scripts that start a container are told from those that only talk to one."""

import shlex

import pytest

from pcsx.services.compose.launchers import find_launch
from tests.services.compose.node_support import fake_node

FILES = {
    "/srv/shop/docker-compose.yml": "",
    "/usr/local/bin/shop": "#!/bin/sh\n# docker stop\ncd /srv/shop && exec ./inner.sh\n",
    "/srv/shop/inner.sh": 'echo docker ps\n"$DOCKER" \\\n  run -e PASSWORD=hunter22 web\n',
    "/srv/shop/start.py": '#!/usr/bin/python3\nsubprocess.run(["podman", "start", "web"])\n',
    "/srv/shop/loop.sh": "# docker run web\necho 'try docker start'\n./loop.sh\n",
}


def launch_of(command):
    return find_launch(fake_node(files=FILES), shlex.split(command), "/srv/shop")


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("/usr/bin/podman run --rm --name web web:1", "podman run"),
        ("podman run --cgroups=split --restart=always web:1", "podman run"),
        ("docker run --cgroups=split web:1", "docker run"),
        ("sudo -u shop docker --context default container start -a web", "docker start"),
        ("sh -c 'docker rm -f web; exec docker run web:1'", "docker run"),
        ("docker compose -p logs up", "docker compose up"),
        ("podman kube play shop.yaml", "podman kube play"),
        ("shop", "$DOCKER run"),
        ("bash inner.sh", "$DOCKER run"),
        ("python3 /srv/shop/start.py", "podman start"),
    ],
)
def test_launch_is_found(command, expected):
    launch = launch_of(command)
    assert launch.command == expected
    assert "hunter22" not in launch.text


@pytest.mark.parametrize(
    "command",
    [
        "podman run --rm --cgroups=split web:1",
        "docker exec web manage run",
        "docker compose exec -T web start",
        "/usr/bin/dockerd",
        "caddy run",
        "./loop.sh",
    ],
)
def test_other_commands_are_accepted(command):
    assert launch_of(command) is None


def test_alternative_names_the_compose_file():
    assert "compose=/srv/shop/docker-compose.yml " in launch_of("docker-compose up").text
