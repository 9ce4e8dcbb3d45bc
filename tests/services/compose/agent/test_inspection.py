"""What a node reports about its stack."""

import json

from pcsx.services.compose.agent import inspection
from pcsx.services.compose.agent.engine import Engine, EngineOutput
from pcsx.services.compose.config_stack import StackInspection
from pcsx.text.typed_json import decode


def inspect(docker, **more):
    answer = json.dumps(inspection.inspect(json.dumps(docker.params | more)))
    return decode(StackInspection, json.loads(answer))


def list_drifted(docker):
    return inspect(docker).drifted


def list_differences(docker, **more):
    differences = inspect(docker, query="measure", **more).differences
    return [
        (difference.kind, difference.subject or difference.service) for difference in differences
    ]


def test_deployed_image_that_is_replaced_by_hand_is_reported(docker):
    docker.act("start")
    docker.images.add("web:2")
    docker.params["images"] = "web=web:2"
    assert list_drifted(docker) == ()  # the restart is still to come

    docker.act("start")
    assert list_drifted(docker) == ()

    docker.up()
    docker.act("monitor")
    assert list_drifted(docker) == ("web",)


def test_containers_are_compared_with_what_the_cluster_would_start(docker):
    docker.up()
    assert list_differences(docker) == []

    (more := docker.root / "more.yaml").touch()
    labels = docker.containers["web"]["Config"]["Labels"]
    labels["com.docker.compose.project.config_files"] = f"{docker.params['file']},{more},/renamed"
    docker.mount("web", "/home/admin/.shop", "/uploads")
    docker.images.add("web:2")
    docker.config["services"]["web"]["image"] = "web:2"
    docker.config["services"]["db"]["environment"] = {"DB_PASSWORD": ""}
    docker.config["volumes"]["orders"]["name"] = "other"

    assert list_differences(docker) == [
        ("mount", "/data"),
        ("variable", "DB_PASSWORD"),
        ("file", str(more)),
        ("mount", "/uploads"),
        ("image", "web:2"),
    ]
    assert "hunter22" not in str(inspect(docker, query="measure"))
    assert list_differences(docker, project="store") == [("project", "shop")]


def test_stopped_container_is_compared_only_for_its_data(docker):
    docker.up()
    del docker.config["services"]["web"]
    docker.config["services"]["db"] |= {"environment": {}, "volumes": []}
    assert ("service", "web") in list_differences(docker)

    docker.act("stop")
    assert list_differences(docker) == [("mount", "/data")]


def test_missing_network_and_firewall_rules_are_reported(docker):
    docker.config["networks"] = {"default": {"name": "proxy", "external": True}}
    docker.add_process(5, "dockerd")
    docker.has_firewall_rules = False
    assert inspect(docker)[-2:] == ((("network", "proxy"),), "repairable")

    docker.networks.add("proxy")
    (docker.root / "daemon.json").write_text('{"iptables": false}')
    assert inspect(docker)[-2:] == ((), "intact")


def test_stack_is_read_without_an_env_file_that_comes_with_the_volume(docker, monkeypatch, capsys):
    path = str(docker.root / "config/app.env")
    web = docker.config["services"]["web"]
    web |= {"env_file": [path], "labels": {"pcsx.env-file.0": path}}
    run = Engine.run

    def fail_unless_reset(_, argv, stdin="", **__):
        if "config" in argv and "--no-interpolate" not in argv and "!reset" not in stdin:
            return EngineOutput(1, "", "")
        return run(argv)

    monkeypatch.setattr(Engine, "run", fail_unless_reset)
    stack = inspect(docker).stack
    assert (stack.files, [bool(service.digest) for service in stack.services]) == (
        (path,),
        [True, False],
    )

    assert docker.act("start") and f"{path} does not exist" in capsys.readouterr().err
