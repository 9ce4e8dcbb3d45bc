"""The recipe `app` on two machines with a real systemd. Each test builds on the one before."""

import ast
import shlex
from collections.abc import Iterator

import pytest

from pcsx.agents.invoke import Host
from pcsx.agents.programs import OCF_AGENTS
from tests.live import shop
from tests.live.cluster import SERVICE, Cluster
from tests.live.lab import Lab, until
from tests.live.systemd import SystemdMachine

pytestmark = pytest.mark.live

AGENT = Host().bundled(OCF_AGENTS["app"])


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Lab(2, SystemdMachine) as lab:
        cluster = Cluster(lab)
        shop.install(lab)
        cluster.form("wan")
        cluster.pcsx("property set stonith-enabled=false")
        yield cluster


def fetch(cluster: Cluster, port: int = 8080) -> dict:
    answer = cluster.anyone.run(f"cat </dev/tcp/{SERVICE}/{port}", check=False).out
    return ast.literal_eval(answer or "{}")


def test_recipe_reports_what_a_node_lacks(cluster: Cluster):
    cluster.lab["n1"].put("/opt/private", b"#!/bin/sh\n", 0o700)
    ran = cluster.pcsx("recipe app shop command=/opt/private user=nobody", check=False)
    assert ran.status and "has no permission" in ran.err and "/opt/private is missing" in ran.err


def test_program_gets_its_words_user_directory_and_environment(cluster: Cluster):
    words = ["a b", "$PORT", "${PORT}", "%n", ";", "", "\\n", "'\"", "ü"]
    for machine in cluster.lab.machines:
        machine.put("/etc/shop 1%.env", b"PORT=8081\r\n", 0o600)
    cluster.pcsx(
        f"recipe app shop command={shlex.quote(shlex.join(['./serve', *words]))} user=nobody "
        f"directory=/opt/shop 'env_file=/etc/shop 1%.env' ip={SERVICE} port=8081 --wait"
    )
    facts = fetch(cluster, 8081)
    assert (facts["arguments"], facts["uid"], facts["cwd"]) == (words, 65534, "/opt/shop")


def test_update_moves_the_health_check_and_a_repeat_restarts_nothing(cluster: Cluster):
    cluster.pcsx(f"{shop.RECIPE} --update --wait")
    facts = fetch(cluster)
    cluster.pcsx(f"{shop.RECIPE} --wait")
    assert facts["uid"] == 0 and fetch(cluster) == facts


def test_broken_version_is_rolled_back_and_a_good_one_can_be_undone(cluster: Cluster):
    update = "resource update shop-server --rollback command="
    assert cluster.pcsx(f"{update}/bin/false", check=False).status == 1
    until(lambda: fetch(cluster).get("arguments") == [], 60, "the old version")
    cluster.pcsx(f"{update}'{shop.PROGRAM} v2'")
    assert fetch(cluster)["arguments"] == ["v2"]
    cluster.pcsx("undo --wait")
    until(lambda: fetch(cluster).get("arguments") == [], 60, "the old version")


def test_file_takes_over_without_a_restart_and_its_revisions_follow_an_undo(cluster: Cluster):
    def count_revisions() -> int:
        return len(cluster.pcsx("app history shop").out.splitlines())

    facts = fetch(cluster)
    cluster.pcsx("resource meta shop pcsx-secret-revisions= pcsx-data=")  # as release 0.7.0 left it
    cluster.anyone.put(
        "/root/shop.toml", cluster.pcsx("app export shop").out.encode() + b'data = "none"'
    )
    cluster.pcsx("apply /root/shop.toml --wait")
    assert (fetch(cluster), count_revisions()) == (facts, 2)

    assert cluster.pcsx("app set shop command=/bin/false --rollback", check=False).status == 1
    until(lambda: fetch(cluster).get("arguments") == [], 60, "the old version")
    assert count_revisions() == 2

    cluster.pcsx(f"app set shop command='{shop.PROGRAM} v2' --wait")
    assert fetch(cluster)["arguments"] == ["v2"]
    cluster.pcsx("app rollback shop 1 --wait")
    assert fetch(cluster)["arguments"] == []


def test_program_that_exits_is_explained_and_retried(cluster: Cluster):
    def is_explained(command: str) -> bool:
        text = cluster.pcsx(command).out
        parts = ("exit status 1", "will try again at", "cannot reach the database")
        return all(part in text for part in parts)

    shop.set_outage(cluster, is_down=True)
    try:
        until(lambda: is_explained("status"), 120, "the status explains it", 3)
        until(lambda: is_explained("why shop"), 60, "why explains it", 3)
        assert "cannot reach the database" in cluster.pcsx("logs shop").out
    finally:
        shop.set_outage(cluster, is_down=False)
    until(lambda: fetch(cluster), 60, "it serves again", 1)
    assert "pcsx-checker" not in cluster.pcsx("history --all").out


def test_deletion_leaves_no_process_and_no_unit(cluster: Cluster):
    def find_remains() -> str:
        command = (
            "pgrep -f '^sleep 777'; systemctl -q list-units 'pcsx-app*'; ls -d /run/*/*/pcsx-app*"
        )
        return "".join(machine.run(command, check=False).out for machine in cluster.lab.machines)

    command = shlex.quote("""sh -c 'trap "" TERM; setsid -f sleep 777; exec sleep 777'""")
    cluster.pcsx(f"recipe app shop command={command} stop_timeout=1s --update --wait")
    assert find_remains() and not any(machine.holds(SERVICE) for machine in cluster.lab.machines)
    cluster.pcsx("resource delete shop")
    until(lambda: not find_remains(), 30, "nothing is left", 1)


def test_unit_that_a_restarted_daemon_has_left_failed_starts(cluster: Cluster):
    unit = "pcsx-app-shop-server.service"
    file = f"/run/systemd/system/{unit}"
    for machine in cluster.lab.machines:
        machine.run(f"printf '[Service]\\nType=oneshot\\nExecStart=false' >{file}")
        machine.run(f"! systemctl start {unit} && rm {file} && systemctl daemon-reload")

    cluster.pcsx(f"{shop.RECIPE} --wait")

    assert cluster.status()["failures"] == []
    cluster.pcsx("resource delete shop")


def test_agent_works_without_the_daemon(cluster: Cluster):
    agent = f"OCF_RESOURCE_INSTANCE=a OCF_RESKEY_command='sleep 99' {shlex.join(AGENT)}"
    actions = ("stop", "start", "monitor", "stop", "monitor")
    codes = [cluster.anyone.run(f"{agent} {action}", check=False).status for action in actions]
    assert codes == [0, 0, 0, 0, 7]


def test_wait_reports_an_early_exit_and_a_correction_takes_effect(cluster: Cluster):
    command = shlex.quote("sh -c 'echo no licence; sleep 2; exit 3'")
    ran = cluster.pcsx(f"recipe app job command={command} --wait", check=False)
    until(lambda: "will try again" in cluster.pcsx("status").out, 90, "it is down", 5)
    cluster.pcsx("recipe app job command='sleep 999' --update --wait")
    assert ran.status and "no licence" in ran.out + ran.err


def test_existing_unit_is_run(cluster: Cluster):
    for machine in cluster.lab.machines:
        machine.put(
            "/etc/systemd/system/shop.service", f"[Service]\nExecStart={shop.PROGRAM}".encode()
        )
    cluster.pcsx(f"recipe app shop unit=shop ip={SERVICE} port=8080 --wait")
    assert fetch(cluster)
