"""Import and takeover refuse where a fence device, sbd or a quorum device would stop working."""

from pathlib import Path

import pytest

from pcsx.cib.document import Cib
from pcsx.shell.takeover import pacemaker
from tests.patching import patch_with_importers
from tests.shell.demo_cluster import DemoCluster, demo
from tests.shell.support import Shell, shell

__all__ = ["demo", "shell"]

NODES = "nodelist {\n node {\n  name: n1\n  ring0_addr: 192.0.2.1\n }\n}\n"
QDEVICE = "quorum {\n wait_for_all: 1\n device {\n  model: net\n }\n}\n"
PLUGIN = '<instance_attributes id="i"><nvpair id="p" name="plugin" value="external/sbd"/>'


def device(type_: str, inside: str = "", tag: str = "primitive") -> str:
    return f'<{tag} id="d" class="stonith" type="{type_}">{inside}</{tag}>'


def option(name: str, value: str) -> str:
    return f'<nvpair id="{name}" name="{name}" value="{value}"/>'


def old(resources: str = "", options: str = "") -> str:
    return (
        '<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" '
        f'have-quorum="1"><configuration><crm_config><cluster_property_set id="o">{options}'
        '</cluster_property_set></crm_config><nodes><node id="1" uname="n1"/></nodes>'
        f"<resources>{resources}</resources><constraints/></configuration><status>"
        '<node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" '
        'expected="member"/></status></cib>'
    )


LOST = {
    "fence_sbd": (old(device("fence_sbd")), "", "cannot fence any node"),
    "external/sbd": (old(device("external/sbd")), "", "cannot fence any node"),
    "fence_legacy": (old(device("fence_legacy", f"{PLUGIN}</instance_attributes>")), "", "sbd"),
    "ipmilan": (old(device("ipmilan")), "", "a device that uses fence_ipmilan"),
    "template": (old(device("rhcs/nut", tag="template")), "", "pcsx stonith list"),
    "meatware": (old(device("meatware")), "", "cluster-glue plugin"),
    "sbd": (old(options=option("have-watchdog", "true")), "", "pcsx stonith watchdog enable"),
    "diskless": (
        old(options=option("stonith-watchdog-timeout", "10s")),
        "",
        "pcsx stonith watchdog enable",
    ),
    "qdevice": (old(), QDEVICE, "pcsx quorum witness add"),
}


@pytest.fixture
def take_over(shell: Shell, tmp_path: Path, monkeypatch):
    def run(text: str, conf: str = "", *more: str, runs_sbd: bool = False):
        (tmp_path / "c.conf").write_text(NODES + conf)
        monkeypatch.setattr(pacemaker, "configuration", lambda: Cib.from_bytes(text.encode()))
        monkeypatch.setattr(pacemaker, "runs_sbd", lambda: runs_sbd)
        words = ("--dry-run", "cluster", "takeover", "--corosync_conf", str(tmp_path / "c.conf"))
        return shell.bare(*words, *more)

    return run


@pytest.mark.parametrize("name", LOST)
def test_import_refuses_and_says_what_to_do(shell: Shell, tmp_path: Path, name: str):
    text, conf, advice = LOST[name]
    (tmp_path / "old.xml").write_text(text)
    (tmp_path / "c.conf").write_text(NODES + conf)
    command = f"cluster import {tmp_path / 'old.xml'} --corosync_conf {tmp_path / 'c.conf'}"
    before = shell.path.read_text()
    ran = shell(command)
    assert (ran.status, shell.path.read_text()) == (1, before) and advice in ran.err, ran.err
    assert not [line for line in ran.out.splitlines() if line.split()[1:3] == ["d", "kept"]]
    assert shell(f"{command} --force").status == 0


@pytest.mark.parametrize("name", LOST)
def test_takeover_refuses_once_and_says_what_to_do(take_over, name: str):
    text, conf, advice = LOST[name]
    ran = take_over(text, conf)
    assert (ran.status, ran.err.count("Error:")) == (1, 1) and advice in ran.err, ran.err
    assert take_over(text, conf, "--force").status == 0


def test_dry_run_without_a_daemon_says_what_it_left_out(take_over):
    ran = take_over(old())
    assert ran.status == 0 and "the nodes were not contacted" in ran.err, ran.err


def test_takeover_cannot_be_forced_while_sbd_runs(take_over):
    ran = take_over(old(), "", "--force", runs_sbd=True)
    assert ran.status == 1 and "systemctl disable sbd" in ran.err


def test_sbd_with_a_disk_is_taken_over_if_it_runs(take_over, monkeypatch):
    patch_with_importers(
        monkeypatch,
        "pcsx.shell.commands.cluster.takeover.installed_agents",
        lambda run: {"stonith:fence_sbd"},
    )
    text = old(device("fence_sbd"), option("have-watchdog", "true"))
    ran = take_over(text, runs_sbd=True)
    assert ran.status == 0 and "SBD reader instead of sbd" in ran.out
    assert "sbd is not running on this node" in take_over(text).err


def test_takeover_refuses_a_fence_agent_that_is_not_installed(take_over):
    assert "external/other is not installed" in take_over(old(device("external/other"))).err
    assert "fence_other is not installed" in take_over(old(device("fence_other"))).err
    ran = take_over(old(device("fence_test")), "quorum {\n wait_for_all: 1\n}\nlogging {\n}\n")
    assert ran.status == 0 and "pcsx quorum update wait_for_all=1" in ran.out


def test_a_configuration_of_pcsx_with_watchdogs_is_imported(shell: Shell, tmp_path: Path):
    ours = option("cluster-uuid", "0" * 32) + option("stonith-watchdog-timeout", "-1")
    (tmp_path / "old.xml").write_text(old(options=ours))
    shell.must(f"cluster import {tmp_path / 'old.xml'}")


@pytest.mark.parametrize(
    ("words", "text"),
    [
        ("enable", "diskless SBD is not needed"),
        ("enable device=/dev/x", "only the system daemon can manage sbd"),
        ("enable device=x", "absolute path"),
        ("enable device=/dev/x@nobody", "nobody"),
        ("enable device=/dev/x SBD_OPTS=-Z", "invalid SBD option"),
        ("device setup device=/dev/null --yes", "not a block device"),
        ("device setup device=/dev/null msgwait-timeout=5", "must exceed"),
    ],
)
@pytest.mark.slow
def test_sbd_is_not_set_up_with_wrong_input(demo: DemoCluster, words: str, text: str):
    ran = demo("stonith", "sbd", *words.split())
    assert ran.returncode == 1 and text in ran.stderr, ran.stderr


def test_a_running_cluster_reports_a_device_that_needs_sbd(demo: DemoCluster):
    demo.must("stonith create pill fence_sbd devices=/nowhere --disabled --force")
    try:
        for command in ("stonith test pill", "cluster check"):
            ran = demo(*command.split())
            assert ran.returncode == 1 and "pill cannot fence any node" in ran.stderr, command
    finally:
        demo.must("stonith delete pill --force")


@pytest.mark.parametrize("name", ["diskless", "qdevice"])
def test_a_running_cluster_without_a_replacement_refuses(demo: DemoCluster, tmp_path: Path, name):
    text, conf, advice = LOST[name]
    (tmp_path / "old.xml").write_text(text)
    (tmp_path / "c.conf").write_text(NODES + conf)
    words = ("import", str(tmp_path / "old.xml"), "--corosync_conf", str(tmp_path / "c.conf"))
    ran = demo("--dry-run", "cluster", *words)
    assert ran.returncode == 1 and advice in ran.stderr, ran.stderr
