"""Scheduled jobs on two machines with a real systemd. Each test builds on the one before."""

import json
import sys
import time
from collections.abc import Iterator

import pytest

from tests.live import shop
from tests.live.cluster import Cluster
from tests.live.lab import Lab, Machine, until
from tests.live.systemd import SystemdMachine

pytestmark = pytest.mark.live

NEVER_SOON = "'schedule=0 0 29 2 *'"
WAITING_JOB = b"""#!/bin/sh
touch /run/began
until [ -e /run/release ]; do sleep 0.1; done
rm /run/began /run/release
"""


def create_cluster(lab: Lab) -> Cluster:
    cluster = Cluster(lab)
    shop.install(lab)
    for machine in lab.machines:
        machine.put("/opt/waits", WAITING_JOB, 0o755)
    cluster.form("wan")
    cluster.pcsx("property set stonith-enabled=false")
    return cluster


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Lab(2, SystemdMachine) as lab:
        yield create_cluster(lab)


def runs(cluster: Cluster, job: str) -> list[dict]:
    record = cluster.raw_status()["cluster"]["job_records"].get(f"{job}-server")
    return record["runs"] if record else []


def results(cluster: Cluster, job: str) -> list[str]:
    return [run["result"] for run in runs(cluster, job)]


def host_of(cluster: Cluster, job: str) -> Machine:
    (name,) = cluster.where(f"{job}-server")
    return cluster.lab[name]


def other_than(cluster: Cluster, host: Machine) -> Machine:
    return next(machine for machine in cluster.lab.machines if machine is not host)


def problem_kinds(cluster: Cluster) -> set[str]:
    return {problem["kind"] for problem in cluster.status()["problems"]}


def begin_waiting_run(cluster: Cluster, job: str) -> Machine:
    host = host_of(cluster, job)
    host.run("rm -f /run/began /run/release")
    cluster.pcsx(f"job run {job}")
    until(host.path("/run/began").exists, 60, "the job begins")
    return host


def install_timer(cluster: Cluster, name: str, timer: str, service: str) -> None:
    for machine in cluster.lab.machines:
        machine.put(f"/etc/systemd/system/{name}.timer", f"[Timer]\n{timer}\n".encode())
        text = f"[Service]\nType=oneshot\n{service}\n"
        machine.put(f"/etc/systemd/system/{name}.service", text.encode())
        machine.run("systemctl daemon-reload")


def test_recipe_refuses_what_the_nodes_cannot_run(cluster: Cluster):
    ran = cluster.pcsx("recipe app a 'command=/opt/none | cat' schedule=daily", check=False)
    assert ran.status and "/opt/none is missing" in ran.err
    ran = cluster.pcsx("recipe app a command=true schedule=25:00", check=False)
    assert ran.status and "does not accept the schedule" in ran.err


def test_command_runs_in_a_shell_and_its_runs_do_not_change_the_configuration(cluster: Cluster):
    command = r"""'command=echo "at $PWD in $(date +\%Y)" | tr a-z A-Z'"""
    cluster.pcsx(f"recipe app tick {command} schedule=*:*:0/3 --wait")
    changes = cluster.pcsx("history --changes").out

    until(lambda: results(cluster, "tick").count("succeeded") >= 2, 60, "two runs", 0.5)
    assert cluster.pcsx("history --changes").out == changes
    assert f"AT /ROOT IN {time.gmtime().tm_year}" in cluster.pcsx("logs tick").out
    assert "schedule *:*:0/3 (UTC), next run" in cluster.pcsx("status").out


def test_disabled_job_misses_nothing(cluster: Cluster):
    cluster.pcsx("resource disable tick --wait")
    before = runs(cluster, "tick")
    due_s = cluster.raw_status()["cluster"]["job_records"]["tick-server"]["next_s"]
    until(lambda: time.time() > due_s + 4, 30, "two runs would have been due")

    cluster.pcsx("resource enable tick --wait")
    missed = [run for run in runs(cluster, "tick") if run["result"] == "missed"]
    assert not [run for run in missed if run not in before and run["due_s"] <= due_s + 3]


def test_failed_run_is_reported_until_it_is_cleared(cluster: Cluster):
    cluster.pcsx(f"recipe app tick 'command=echo broken; exit 3' {NEVER_SOON} --update --wait")
    for machine in cluster.lab.machines:
        machine.put("/opt/page", b"#!/bin/sh\ncat >> /rig/alerts\n", 0o755)
    cluster.pcsx(
        "alert create id=page path=pcsx:mail options sendmail=/opt/page to=ops@example.com"
    )

    def is_alerted() -> bool:
        files = (machine.place / "share/alerts" for machine in cluster.lab.machines)
        return any("tick: the run of" in file.read_text() for file in files if file.exists())

    ran = cluster.pcsx("job run tick --wait", check=False)
    assert ran.status and "exit status 3" in ran.err
    assert "job-failed" in problem_kinds(cluster) and "broken" in cluster.pcsx("logs tick").out

    until(is_alerted, 120, "the alert", 0.5)
    cluster.pcsx("alert delete page")

    before = runs(cluster, "tick")
    cluster.pcsx("job run tick --dry-run")
    cluster.pcsx("job clear tick --dry-run")
    cluster.settle()
    assert runs(cluster, "tick") == before
    assert "job-failed" in problem_kinds(cluster)

    cluster.pcsx("job clear tick")
    assert not [kind for kind in problem_kinds(cluster) if kind.startswith("job-")]


def test_move_waits_for_a_run(cluster: Cluster):
    cluster.pcsx(f"recipe app tick command=/opt/waits {NEVER_SOON} --update --wait")
    host = begin_waiting_run(cluster, "tick")
    assert "in progress" in cluster.pcsx("job run tick", check=False).err

    cluster.pcsx(f"node standby {host.name}")
    is_timer_active = "systemctl is-active pcsx-run-tick-server.timer"
    until(lambda: host.run(is_timer_active, check=False).status, 60, "the timer stops", 0.3)
    assert other_than(cluster, host).run(is_timer_active, check=False).status

    host.run("touch /run/release")
    cluster.pcsx(f"node unstandby {host.name} --wait")
    assert results(cluster, "tick")[-1] == "succeeded"


def test_run_outlasts_a_restart_of_the_daemon(cluster: Cluster):
    cluster.pcsx("property set maintenance-mode=true --wait")
    host = begin_waiting_run(cluster, "tick")
    host.run("systemctl stop pcsx && touch /run/release")
    until(lambda: not host.path("/run/began").exists(), 30, "the job ends")
    host.run("systemctl start pcsx")

    cluster.wait_online(2)
    until(lambda: results(cluster, "tick")[-1] == "succeeded", 60, "the result", 0.5)
    cluster.pcsx("property set maintenance-mode=false --wait")


def test_run_that_outlasts_the_limit_is_cut_short(cluster: Cluster):
    values = f"command=/opt/waits {NEVER_SOON} drain_timeout=1s"
    cluster.pcsx(f"recipe app tick {values} --update --wait")
    host = begin_waiting_run(cluster, "tick")
    cluster.pcsx(f"resource move tick {other_than(cluster, host).name} --wait")
    assert host.run("pgrep -x waits", check=False).status
    assert results(cluster, "tick")[-1] == "interrupted"
    assert "job-cut-short" in problem_kinds(cluster)


def test_job_follows_its_service_and_its_deletion_leaves_nothing(cluster: Cluster):
    cluster.pcsx(f"{shop.RECIPE} --wait")
    cluster.pcsx(f"recipe app tick command=true {NEVER_SOON} with=shop --update --wait")
    target = other_than(cluster, host_of(cluster, "shop"))
    cluster.pcsx(f"resource move shop {target.name} --wait")
    until(lambda: cluster.where("tick-server") == [target.name], 60, "the job follows", 1)

    cluster.pcsx("resource delete tick shop --wait")
    assert cluster.raw_status()["cluster"]["job_records"] == {}
    assert "tick" not in target.run("ls /run/systemd/system /run/pcsx-jobs").out


def test_job_stops_its_service_only_while_it_runs(cluster: Cluster):
    cluster.pcsx(f"{shop.RECIPE} --wait")
    pcsx = f"{sys.executable} -m pcsx"
    stop = f"{pcsx} resource disable shop --wait && ! systemctl is-active pcsx-app-shop-server"
    values = f"with=shop {NEVER_SOON} drain_timeout=50s --idempotent --update --wait"

    def run_backup(command: str) -> str:
        cluster.pcsx(f"recipe app backup 'command={stop} && {command}' {values}")
        cluster.pcsx("job run backup --wait=200", check=False)
        until(lambda: "is-managed" not in cluster.pcsx("config save -").out, 60, "the undo", 1)
        until(lambda: cluster.where("shop-server"), 60, "the service returns", 1)
        return results(cluster, "backup")[-1]

    # The pause outlasts a lease that is not renewed.
    copy = "sleep 20 && ! systemctl is-active pcsx-app-shop-server"
    assert run_backup(f"{copy} && {pcsx} resource enable shop --wait") == "succeeded"
    assert run_backup("true") == "failed"
    assert run_backup("sleep 1000") == "interrupted"
    cluster.pcsx("resource delete backup shop --wait")


def test_existing_timer_is_a_job_and_an_edit_takes_effect(cluster: Cluster):
    install_timer(cluster, "bills", "OnCalendar=*-02-29\nPersistent=true", "ExecStart=echo billed")
    cluster.pcsx("recipe app bills unit=bills.timer --wait")
    assert results(cluster, "bills") == []

    install_timer(cluster, "bills", "OnUnitActiveSec=1h\nOnBootSec=1", "ExecStart=echo billed")
    until(lambda: results(cluster, "bills") == ["succeeded"], 60, "the first run", 0.5)
    assert "billed" in cluster.pcsx("logs bills").out

    # OnBootSec has passed on the other node too, but the hour has not.
    cluster.pcsx(
        f"resource move bills {other_than(cluster, host_of(cluster, 'bills')).name} --wait"
    )
    install_timer(cluster, "bills", "OnUnitActiveSec=1h", "ExecStart=false\nExecCondition=false")
    assert json.loads(cluster.pcsx("job run bills --wait --json").out)["data"]["run"]
    assert results(cluster, "bills") == ["succeeded", "skipped"]
    cluster.pcsx("resource delete bills --wait")


def test_plain_timer_stops_its_job_and_shows_its_output(cluster: Cluster):
    job = "ExecStart=sh -c 'trap \"\" TERM; echo mailing; exec /opt/waits'"
    install_timer(cluster, "mail", "OnCalendar=*:*:0/2\nAccuracySec=1ms", job)
    for machine in cluster.lab.machines:
        machine.run("rm -f /run/began /run/release")
    cluster.pcsx("resource create mail-server systemd:mail.timer op stop timeout=8s --wait")
    host = host_of(cluster, "mail")
    until(host.path("/run/began").exists, 60, "the job begins")
    assert "mailing" in cluster.pcsx("logs mail-server").out

    cluster.pcsx("resource disable mail-server --wait")
    assert host.run("pgrep -x waits", check=False).status


def test_run_is_ended_without_quorum_and_reported_afterwards():
    # The survivor of two nodes would keep its services, so this needs three.
    with Lab(3, SystemdMachine) as lab:
        cluster = create_cluster(lab)
        cluster.pcsx(f"recipe app tick command=/opt/waits {NEVER_SOON} --wait")
        host = begin_waiting_run(cluster, "tick")
        others = [machine for machine in lab.machines if machine is not host]

        for other in others:
            other.power_off()
        until(lambda: host.run("pgrep -x waits", check=False).status, 90, "the run ends", 0.5)

        for other in others:
            other.power_on()
            cluster.start(other)
        cluster.wait_online(3, 120)
        until(lambda: results(cluster, "tick")[-1] == "interrupted", 90, "the report", 0.5)
