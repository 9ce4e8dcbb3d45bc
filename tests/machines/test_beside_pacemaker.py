"""`pcsx --pacemaker` predicts what a real Pacemaker does when n3 loses power, and changes nothing.

Two scenarios run by default, and all of them with PCSX_TEST_SCENARIOS=all. Debian 13 has Pacemaker
3.0, and with PCSX_TEST_DEBIAN=12 it is 2.1.
"""

import os
from collections.abc import Iterator
from typing import NamedTuple

import pytest

from tests.machines.pacemaker import PACKAGES, PAIR, QDEVICE, PacemakerSite
from tests.machines.rig import Machines, until
from tests.shell.pacemaker.cibs import (
    DATABASE,
    FENCED_WEB,
    HOME,
    WEB,
    corosync_conf,
    device,
    location,
    pairs,
    service,
)

pytestmark = pytest.mark.live


class Scenario(NamedTuple):
    """The services that stay *down*, the configuration, and a command for a *node* afterwards."""

    down: set[str]
    parts: dict[str, str] = {}
    command: str = "true"
    conf: str = corosync_conf()
    node: str = "n1"


UNIT = """[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/opt/touch /run/Dummy-app.state
ExecStop=/bin/rm /run/Dummy-app.state
"""
PRIMARY_ON_N3 = location("db-clone", 100, "n3", role="Promoted")
WITH_DATABASE = {"resources": FENCED_WEB + DATABASE, "constraints": HOME + PRIMARY_ON_N3}
ON_STANDBYS = "for node in n1 n2; do crm_attribute -N $node {}; done"
SCENARIOS = {
    "healthy": Scenario(set(), WITH_DATABASE),
    "forgotten-ban": Scenario(
        {"web"}, WITH_DATABASE, "crm_resource -B -r web -N n1; crm_resource -B -r web -N n2"
    ),
    "healthy-with-upper-case-hosts": Scenario(
        set(), {"resources": WEB + device("pcmk_host_list=N1,N2,N3")}
    ),
    "old-fail-count": Scenario(
        {"web"}, {}, ON_STANDBYS.format("-l reboot -n 'fail-count-web#start_0' -v INFINITY")
    ),
    "no-capacity": Scenario(
        {"web"},
        {
            "resources": device() + service("web", inner=pairs("utilization", "web", "cpu=4")),
            "options": "placement-strategy=balanced",
        },
        "crm_attribute -z -N n3 -n cpu -v 4; " + ON_STANDBYS.format("-z -n cpu -v 2"),
    ),
    "replicas-not-promotable": Scenario(
        {"db-clone"}, WITH_DATABASE, ON_STANDBYS.format("-l reboot -n master-db -v -INFINITY")
    ),
    "program-missing-on-standby": Scenario(
        {"app"},
        {
            "resources": device() + '<primitive id="app" class="systemd" type="app"/>',
            "constraints": location("app", 100, "n3") + location("app", "-INFINITY", "n2"),
        },
    ),
    "node-not-in-host-list": Scenario({"web"}, {"resources": WEB + device("pcmk_host_list=n1,n2")}),
    "device-with-negative-score": Scenario(
        {"web"}, {"constraints": HOME + location("power", -100, "n1", "n2")}
    ),
    "level-with-disabled-device": Scenario(
        {"web"},
        {
            "resources": FENCED_WEB + device(id="pdu", meta="target-role=Stopped"),
            "more": '<fencing-topology><fencing-level id="level" index="1" target="n3" '
            'devices="pdu"/></fencing-topology>',
        },
    ),
    "forgotten-maintenance": Scenario({"web"}, {}, "crm_attribute -n maintenance-mode -v true"),
    "two-node-not-set": Scenario(
        {"web", "mail"},
        {
            "resources": FENCED_WEB + service("mail"),
            "constraints": HOME + location("mail", 9, "n1"),
        },
        conf=corosync_conf("", PAIR),
    ),
    "healthy-unfenced-pair": Scenario(
        set(),
        {"resources": WEB, "options": "stonith-enabled=false"},
        conf=corosync_conf("two_node: 1", PAIR),
    ),
    "healthy-pair-with-qnetd": Scenario(set(), conf=corosync_conf(QDEVICE, PAIR)),
    "qnetd-stopped": Scenario(
        {"web"}, {}, "systemctl stop corosync-qnetd; sleep 3", corosync_conf(QDEVICE, PAIR), "n2"
    ),
}
DEFAULT_SCENARIOS = ["healthy", "device-with-negative-score"]


@pytest.fixture(scope="module")
def site() -> Iterator[PacemakerSite]:
    with Machines(3, "beside-pacemaker", light=True, packages=PACKAGES) as machines:
        site = PacemakerSite(machines)
        site.write("/etc/systemd/system/app.service", UNIT)
        site.run("ln -sf /bin/touch /opt/touch", "n3")
        yield site


def test_commands_change_nothing_and_run_no_agent(site: PacemakerSite):
    site.start(corosync_conf())
    agents = "/usr/lib/ocf/resource.d/pacemaker/* /usr/sbin/fence_test"
    site.machines.everywhere(f"sed -i '1a echo $0 >>/run/agents.log' {agents}")
    site.configure(**WITH_DATABASE)
    files = "/etc /var/lib/pacemaker /var/lib/corosync /run/*.state /run/agents.log /root"
    snapshot = f"cibadmin -Q; find {files} -printf '%p %i %s %C@\\n'; pidof pacemakerd corosync"
    dc = site.dc()
    before = site.machines.everywhere(snapshot)
    for words in (
        "status --check",
        "cluster check",
        "history",
        "why",
        "why web --on n1",
        "why --moved web",
        "why --failed",
        "why --fenced n3",
        "simulate -S --node-fail n3",
    ):
        assert site.ask(words, dc)["pacemaker"]["origin"] == f"node {dc}"
    for words in ("node standby n3", "resource update web fake=1", "resource cleanup web"):
        assert site.ask(f"--dry-run {words}", dc)["changed"]
        assert "only reads" in site.run(f"! pcsx --pacemaker {words}", dc)
    assert "--pacemaker" in site.run("! pcsx status", dc)
    assert site.machines.everywhere(snapshot) == before


@pytest.mark.parametrize(
    "name", SCENARIOS if os.environ.get("PCSX_TEST_SCENARIOS") == "all" else DEFAULT_SCENARIOS
)
def test_prediction_comes_true(site: PacemakerSite, name: str):
    scenario = SCENARIOS[name]
    site.start(scenario.conf)
    site.configure(**scenario.parts)
    site.run(scenario.command, scenario.node)
    site.wait_until_idle()
    before = site.services()
    answer = site.ask("cluster check")
    print(answer["text"])
    loss = answer["data"]["losses"][-1]
    assert "n3" in before.values() and scenario.down <= before.keys()
    assert (loss["name"], {*loss["down"]}) == ("n3", scenario.down)
    assert answer["exit"] == bool(scenario.down)
    predicted = {id: node for id, node in before.items() if id not in loss["down"]}
    predicted |= {move["service"]: move["node"] for move in loss["moves"]}

    site.machines.cut_power("n3")
    until(lambda: site.online() == {*site.nodes} - {"n3"}, 120, "n3 is lost", 1)
    site.wait_until_idle()
    assert site.services() == predicted
    if name == "healthy":
        check_explanations(site, predicted["web"])


def check_explanations(site: PacemakerSite, target: str) -> None:
    dc = site.dc()
    (other,) = {"n1", "n2"} - {dc}
    moved = site.ask("why --moved web", dc)
    fenced = site.ask("why --fenced n3", dc)
    print(moved["text"], fenced["text"], site.ask("history", dc)["text"], sep="\n\n")
    assert (moved["data"]["source"], moved["data"]["target"]) == (["n3"], [target])
    assert "not stored" not in moved["text"]
    assert "pe-warn" in fenced["data"]["input"] and "n3 was fenced" in fenced["text"]
    assert f"on {dc} (the current DC)" in site.ask("why --moved web", other)["text"]
