"""The steps that a takeover's dry run prints lead to a cluster that still fails over."""

import os
import re

import pytest

from tests.machines.pacemaker import PACKAGES, PAIR, QDEVICE, PacemakerSite
from tests.machines.rig import Machines, until
from tests.shell.pacemaker.cibs import WEB, corosync_conf

pytestmark = pytest.mark.live

UNFENCED = {"resources": WEB, "options": "stonith-enabled=false no-quorum-policy=ignore"}
PAIRS = {
    "qnetd": (QDEVICE, {}, 0),
    "unfenced-with-witness": ("two_node: 1", UNFENCED, 0),
    "unfenced-with-duplicates": ("two_node: 1", UNFENCED, 1),
}
"""The quorum options, the configuration, and which of the printed alternatives to follow."""


def follow_instructions(site: PacemakerSite, alternative: int = 0) -> None:
    site.machines.everywhere(
        f"mkdir -p /etc/pcsx; (umask 077; printf {os.urandom(32).hex()} >/etc/pcsx/bootstrap.key); "
        "pcsx install-unit"
    )
    site.machines.everywhere("systemctl enable --now pcsx", site.nodes)
    printed = site.run("! pcsx cluster takeover --dry-run")
    output = ""
    print(printed)
    for place, command in re.findall(
        r"(?m)^  On (.+?): (.+)", printed.split("\nOr, ")[alternative]
    ):
        command = command.replace("takeover", "takeover --yes")
        command = command.replace("TOKEN", max(output.split(), key=len, default=""))
        for node in {"this node": ["n1"], "the witness": ["n2"]}.get(place, site.nodes):
            print(output := site.run(command, node))
            if place == "one node at a time":
                until(lambda: site.online() == {*site.nodes}, 300, f"{node} is online", 2)
                site.wait_until_idle()


def check_failover(site: PacemakerSite) -> None:
    site.run("! systemctl is-active pacemaker corosync && pcsx status wait 120")
    assert site.services() == {"web": "n3"}
    site.machines.cut_power("n3")
    until(lambda: "web" in site.services(), 240, "web has failed over", 2)


@pytest.mark.parametrize("name", PAIRS)
def test_two_nodes_keep_their_failover(name: str):
    quorum, parts, alternative = PAIRS[name]
    with Machines(3, "takeover", light=True, packages=PACKAGES) as machines:
        site = PacemakerSite(machines)
        site.start(corosync_conf(quorum, PAIR))
        site.configure(**parts)
        started = site.run("stat /run/Dummy-web.state", "n3")
        follow_instructions(site, alternative)
        assert site.run("stat /run/Dummy-web.state", "n3") == started
        check_failover(site)


def test_diskless_sbd_becomes_watchdog_fencing_without_a_reset():
    """The watchdogs are stand-ins, but sbd can still end a machine by rebooting it."""
    with Machines(3, "takeover-sbd", light=True, packages=PACKAGES) as machines:
        site = PacemakerSite(machines)
        site.write(
            "/etc/default/sbd",
            "SBD_WATCHDOG_DEV=/dev/null\nSBD_WATCHDOG_TIMEOUT=30\nSBD_MOVE_TO_ROOT_CGROUP=no\n",
        )
        site.write("/etc/default/pcsx", "PCSX_TEST_WATCHDOG=/opt\n")
        machines.everywhere(
            "set -e; systemctl enable sbd; mkdir -p /opt/dev /opt/sys/class/watchdog/watchdog0; "
            "echo i6300ESB >/opt/sys/class/watchdog/watchdog0/identity; mkfifo /opt/dev/watchdog0; "
            "echo inactive >/opt/sys/class/watchdog/watchdog0/state; "
            "systemd-run sh -c 'cat <>/opt/dev/watchdog0 >/dev/null'"
        )
        site.start(corosync_conf())
        site.configure("have-watchdog=true stonith-watchdog-timeout=60", resources=WEB)
        machines.everywhere("systemctl is-active sbd")
        assert site.ask("cluster check")["exit"] == 0
        follow_instructions(site)
        assert all(map(machines.is_on, machines.nodes))
        check_failover(site)
        assert "lease has expired" in site.run("pcsx stonith history")
