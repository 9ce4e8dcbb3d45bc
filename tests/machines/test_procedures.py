"""Drills and rolling reboots on the README's cluster, with real nginx and systemd.

PCSX_TEST_CALM_MINUTES extends the two minutes in which a sound cluster must show no warning.
"""

import json
import os
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.machines import readme
from tests.machines.cluster import WEB, Cluster
from tests.machines.playbook_support import Site
from tests.machines.rig import Machines, until
from tests.machines.scenario import repeated, switched_on_again
from tests.machines.watch import Client

pytestmark = pytest.mark.live

MANUAL = [line for _, line in readme.page("operate/drills-and-rolling-updates")]
CONFIG = "/etc/nginx/nginx.conf"


def of_manual(part: str) -> str:
    return next(line for line in MANUAL if part in line)


@pytest.fixture(scope="module")
def web(deb: Path) -> Iterator[Cluster]:
    with Machines(3, "drill", light=True) as machines:
        cluster = Cluster(machines)
        cluster.install(deb)
        cluster.start()
        if not cluster.online():
            cluster.share_key()
            cluster.found(redis=False)
            cluster.run("pcsx resource check add nginx http://127.0.0.1/ --wait")
        yield cluster


@pytest.fixture(autouse=True)
def sound(web: Cluster) -> None:
    web.run("pcsx cluster check; pcsx resource cleanup --wait")
    until(lambda: is_sound(web), 120, "the cluster is sound", 1)


def is_sound(web: Cluster) -> bool:
    status = web.status()
    return not status.get("problems") and status.get("reserve", {}).get("state") == "whole"


def test_a_sound_cluster_shows_no_warning_through_checks_and_a_drill(web: Cluster):
    seen = []
    began = time.monotonic()
    minutes = float(os.environ.get("PCSX_TEST_CALM_MINUTES", "2"))
    with repeated(lambda: seen.extend(web.status()["problems"]), 1):
        assert "move website to" in web.run(of_manual("--dry-run"))
        print(shown := web.type(MANUAL[1]))
        assert shown.count(f"http://{WEB}/") == 4 and "The drill passed" in shown
        while time.monotonic() < began + 60 * minutes:
            web.run("pcsx cluster check")
            time.sleep(10)
    assert not seen and "Last drill: passed at" in web.run("pcsx status", "n2")


def test_a_broken_configuration_on_the_other_nodes_fails_the_drill(web: Cluster):
    home = web.place("nginx")
    drill = of_manual("--json")
    others = [node for node in web.machines.nodes if node != home]
    sound_steps = json.loads(web.run(drill))["data"]["steps"]

    def failed() -> dict:
        ran = web.machines.run(home, drill, check=False)
        assert ran.status == 1 and web.place("nginx") == home and "nginx" in web.page(), ran.out
        assert "pcsx-drill-" not in web.run("pcsx constraint config --full")
        return json.loads(ran.out)

    web.machines.everywhere(f"sed -i s/^events/evnts/ {CONFIG}", others)
    try:
        answer = failed()
        assert "evnts" in answer["error"]["message"] and not answer["data"]["steps"]
        # Without the checks that foresee it, the start fails: on one node only.
        web.run("pcsx resource meta nginx pcsx-skip-checks=agent,files --wait")
        with Client(web.machines, WEB) as client:
            answer = failed()
        print(sound_steps, answer, client.longest_s)
        assert "the start of nginx failed" in answer["error"]["message"]
        (step,) = answer["data"]["steps"]
        assert [each["node"] for each in web.status()["failures"]] == [step["node"]]
        assert step["outage_s"] > 0 and not step["passed"]
    finally:
        web.machines.everywhere(f"sed -i s/^evnts/events/ {CONFIG}", others)
        web.run("pcsx resource meta nginx pcsx-skip-checks=")


def test_a_drill_fences_the_other_nodes(web: Cluster):
    home = web.place("nginx")
    before = len(web.fenced())
    at = next(node for node in web.machines.nodes if node != home)
    print(shown := web.run(of_manual("--fence --yes"), at))
    assert f"pcsx drill --fence --node={at}" in shown and "The drill passed" in shown
    assert len(web.fenced()) == before + 2 and web.place("nginx") == home


def test_a_rolling_reboot_typed_on_all_nodes_never_has_two_away(web: Cluster):
    machines = web.machines
    away = []

    def look() -> None:
        nodes = web.status()["nodes"]
        away.append({each["name"] for each in nodes if each["standby"] or not each["online"]})

    line = of_manual("--reboot").replace("apt-get -y dist-upgrade", "touch /root/updated")
    with switched_on_again(machines) as order, repeated(look, 0.5):
        machines.everywhere(f"rm -f /root/updated; systemd-run {line}")
        until(lambda: len(order) == 3 and is_sound(web), 400, "all nodes have rebooted", 1)
    assert sorted(order) == machines.nodes and set().union(*away) == set(machines.nodes)
    assert not [each for each in away if len(each) > 1]
    machines.everywhere("test -e /root/updated -a ! -e /var/lib/pcsx/rolling")
    assert "nginx" in web.page()


def test_the_role_updates_and_reboots(web: Cluster, deb: Path, tmp_path: Path):
    site = Site(web.machines, deb, tmp_path)
    role = "role: pcsx.cluster.rolling, pcsx_rolling_command: [sh, -c, 'echo a b >>/root/role']"
    (tmp_path / "site.yml").write_text(
        f"- hosts: all\n  roles: [{{{role}}}, {{{role}, pcsx_rolling_reboot: true}}]\n"
    )
    web.machines.everywhere("rm -f /root/role")
    with switched_on_again(web.machines) as order:
        assert site.play()[0] == dict.fromkeys(web.machines.nodes, 2)
    assert sorted(order) == web.machines.nodes and not web.status()["rolling"]
    assert {ran.out for ran in web.machines.everywhere("cat /root/role")} == {"a b\na b\n"}
