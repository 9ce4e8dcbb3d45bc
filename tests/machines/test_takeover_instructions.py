"""The steps that a takeover's dry run prints lead to a cluster that still fails over."""

from __future__ import annotations

import re
import shutil
from pathlib import Path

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
        f"mkdir -p /etc/pcsx; (umask 077; echo {'k' * 32} >/etc/pcsx/bootstrap.key); "
        "pcsx install-unit"
    )
    site.machines.everywhere("systemctl enable --now pcsx", site.nodes)
    printed, output = site.run("! pcsx cluster takeover --dry-run"), ""
    print(printed)
    for place, command in re.findall(
        r"(?m)^  On (.+?): (.+)", printed.split("\nOr, ")[alternative]
    ):
        command = command.replace("takeover", "takeover --yes")
        command = command.replace("watchdog enable", "watchdog enable --softdog")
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
    with Machines(3, "takeover-sbd", packages=PACKAGES, memory="512M") as machines:
        site, module = PacemakerSite(machines), next(Path("/usr/lib/uml").rglob("softdog.ko"))
        for node in machines.nodes:
            shutil.copy(module, machines.folder(node))
        machines.everywhere(
            "insmod /host/softdog.ko && systemctl enable sbd && printf "
            "'SBD_WATCHDOG_DEV=/dev/watchdog1\\nSBD_WATCHDOG_TIMEOUT=30\\n' >>/etc/default/sbd && "
            # Pacemaker cannot store its CIB in the machines' root, whose new files belong to root.
            "mount -t tmpfs tmpfs /var/lib/pacemaker/cib"
        )
        boots = machines.everywhere("cat /proc/sys/kernel/random/boot_id")
        site.start(corosync_conf(totem="token: 10000"))
        site.configure("have-watchdog=true stonith-watchdog-timeout=60", resources=WEB)
        assert site.ask("cluster check")["exit"] == 0
        follow_instructions(site)
        assert machines.everywhere("cat /proc/sys/kernel/random/boot_id") == boots
        check_failover(site)
        assert "watchdog" in site.run("pcsx stonith history")
