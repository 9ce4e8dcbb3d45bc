"""`status`, `cluster check` and dry runs on a Pacemaker cluster."""

import re

import pytest

from pcsx.errors import Failed
from pcsx.readiness.reports import empty_report
from pcsx.shell.core.run import Run
from pcsx.shell.pacemaker import cluster, machine, tools
from pcsx.shell.pacemaker.advice import reword
from tests.patching import patch_with_importers
from tests.shell.pacemaker.cibs import (
    DATABASE,
    HOME,
    NODES,
    PAIR,
    QDEVICE,
    WEB,
    corosync_conf,
    device,
    location,
    replay,
    running,
    service,
    stored,
)
from tests.shell.support import shell

__all__ = ["shell"]

DISKLESS = {"resources": WEB, "options": "have-watchdog=true stonith-watchdog-timeout=10"}
BANNED = HOME + location("web", "-INFINITY", "n1", "n2")
LOSSES = {
    # name: (whether web survives the loss of n3, the CIB, corosync.conf, SBD's settings)
    "healthy": (True, {}),
    "ban": (False, {"constraints": BANNED}),
    "maintenance": (False, {"options": "maintenance-mode=true"}),
    "unlisted": (False, {"resources": WEB + device("pcmk_host_list=n1,n2")}),
    "upper-case": (True, {"resources": WEB + device("pcmk_host_list=N1,N2,N3")}),
    "negative-score": (False, {"constraints": HOME + location("power", -1, "n1", "n2")}),
    "disabled-device": (False, {"resources": WEB + device(meta="target-role=Stopped")}),
    "no-device": (True, {"resources": WEB, "options": "stonith-enabled=false"}),
    "newer-option-without-effect": (True, {"options": "fencing-enabled=true"}),
    "kdump": (False, {"resources": WEB + device(agent="fence_kdump")}),
    "glue-plugin": (True, {"resources": WEB + device("", agent="ibmhmc")}),
    "sbd": (True, {"resources": WEB + device("", agent="external/sbd")}),
    "sbd-without-disk": (None, {"resources": WEB + device("", agent="fence_sbd")}, "", "SBD_X=1"),
    "sbd-stopped": (None, {"resources": WEB + device("", agent="fence_sbd")}, "", "SBD_DEVICE=/d"),
    "diskless": (True, DISKLESS),
    "diskless-unset": (False, {"resources": WEB, "options": "have-watchdog=true"}),
    "diskless-slow": (None, DISKLESS, "", 'SBD_WATCHDOG_TIMEOUT="15"'),
    "diskless-pair": (False, {**DISKLESS, "nodes": PAIR}, corosync_conf("two_node: 1", PAIR)),
    "unfenced-pair": (True, {"nodes": PAIR, "options": "stonith-enabled=false"}),
    "no-two-node": (False, {"nodes": PAIR}, corosync_conf("", PAIR)),
    "ignore": (
        True,
        {"nodes": PAIR, "options": "no-quorum-policy=ignore"},
        corosync_conf("", PAIR),
    ),
    "qdevice": (True, {"nodes": PAIR}, corosync_conf(QDEVICE, PAIR)),
    "votes": (False, {}, corosync_conf(votes="112")),
    "tie-won": (True, {"nodes": PAIR}, corosync_conf("auto_tie_breaker: 1", PAIR)),
    "tie-lost": (
        False,
        {"nodes": PAIR},
        corosync_conf("auto_tie_breaker: 1\nauto_tie_breaker_node: highest", PAIR),
    ),
}


@pytest.mark.parametrize("name", LOSSES)
def test_loss_is_predicted_by_pacemakers_rules(shell, name):
    survives, parts, *texts = LOSSES[name]
    shell.path.write_bytes(running(**parts).to_bytes())
    for file, text in zip(("corosync.conf", "sbd"), texts, strict=False):
        shell.path.with_name(file).write_text(text)
    result = shell.bare("-f", str(shell.path.parent), "cluster", "check", "--json").json
    assert result["pacemaker"]["version"] == "2.1.5"
    loss = result["data"]["losses"][-1]
    assert (loss["survives"], bool(loss["moves"])) == (survives, survives is not False)
    assert all(problem["severity"] == "warning" for problem in result["data"]["problems"])
    assert not re.search(r"pcsx (?!-f)", result["text"])
    assert survives or result["data"]["problems"]


def test_ban_is_a_warning_with_the_command_of_pcs(shell):
    shell.path.write_bytes(running(constraints=BANNED).to_bytes())
    assert shell("status --check").status == 1
    assert (ran := shell("cluster check")).status == 1
    assert "\n    pcs resource clear web\n" in ran.out
    assert shell("status --json").json["data"]["manager"] == "pacemaker"


def test_transition_in_progress_is_not_blamed_on_a_loss(shell):
    cib = running(resources=device() + WEB + DATABASE)
    events = {"attributes": ("standby=on@n3", "master-db=5@n1", "master-db=1@n2")}
    shell.path.write_bytes(replay(cib, **events)[0].to_bytes())
    losses = shell("cluster check --json").json["data"]["losses"]
    assert [loss["survives"] for loss in losses] == [True] * 3
    assert losses[-1]["moves"] == []
    assert "about to move web (n3 -> " in shell("cluster check").out.partition("If n1")[0]


def test_fail_count_of_pacemaker_1_is_honoured(shell):
    cib = replay(running(PAIR), attributes=("fail-count-web=INFINITY@n1",))[1]
    shell.path.write_bytes(cib.edited(lambda root: root.set("crm_feature_set", "3.0.9")).to_bytes())
    assert "web has failed on n1" in shell("cluster check").out


def test_bundle_is_judged_as_a_whole(shell):
    bundle = '<bundle id="box"><podman image="i" replicas="%d"/><network control-port="3121"/>'
    bundle += f"{WEB}</bundle>"
    shell.path.write_bytes(
        replay(running(resources=device() + bundle % 4, constraints=""))[1].to_bytes()
    )
    assert shell("status --check").status < 2
    assert "3 of 3 nodes online" in shell("status").out
    shell.path.write_bytes(
        replay(running(resources=device() + bundle % 1, constraints=""))[1].to_bytes()
    )
    assert "box moves to" in shell("cluster check").out


@pytest.mark.parametrize("option", ["fencing-enabled=false", "fencing-watchdog-timeout=10"])
def test_option_newer_than_the_file_is_reported_once_without_a_forecast(shell, option):
    shell.path.write_bytes(running(options=option).to_bytes())
    for line in ("status", "cluster check", "simulate --run", "--dry-run node standby n1"):
        ran = shell(line)
        assert (ran.out + ran.err).count("before 3.0.2") == 1, line
        assert not re.search("encing (is )?off|tolerates|moves to", ran.out), line
    assert shell("cluster check").status == shell("status --check").status == 1
    shell.path.write_text(shell.path.read_text().replace("2.1.5", "3.0.2"))
    assert "web moves to" in shell("cluster check").out


def test_running_pacemaker_ignores_a_newer_option(shell, answers):
    cib = running(PAIR, resources=WEB, options="fencing-enabled=false")
    answers["cibadmin --query"] = cib.to_bytes().decode()
    assert "Fencing is required" in shell.bare("--pacemaker", "status").out


@pytest.mark.parametrize(
    ("resource", "is_ignored"),
    [
        (DATABASE.replace('"ocf" provider="pacemaker"', '"systemd"'), True),
        ('<primitive id="db" template="missing"/>', True),
        (DATABASE.replace('"promotable" value="true"', '"clone-max" value="0"'), False),
    ],
)
def test_invalid_resource_is_reported(shell, resource, is_ignored):
    shell.path.write_bytes(running(resources=device() + WEB + resource).to_bytes())
    for line in ("status", "cluster check"):
        assert ("Pacemaker ignores db" in shell(line).out) is is_ignored


def test_failed_vip_of_a_bundle_is_not_called_deleted(shell):
    bundle = '<bundle id="box"><podman image="i"/><network ip-range-start="192.0.2.1"/></bundle>'
    cib = running(resources=device() + WEB + bundle)
    start = ".//lrm_resource[@id='box-ip-192.0.2.1']/*[@operation='start']"
    shell.path.write_bytes(cib.edited(lambda root: root.find(start).set("rc-code", "6")).to_bytes())
    text = shell("status").out
    assert "its start failed" in text and "no longer configured" not in text


def test_failure_without_a_time_is_not_dated_now(shell):
    cib = replay(running(), operations=("web_monitor_1000@n3=1",))[0]
    shell.path.write_bytes(re.sub(rb' last-rc-change="\d+"', b"", cib.to_bytes()))
    assert "At an unknown time" in shell("why --failed web").out


def test_unmanaged_resource_counts_as_running(shell):
    cib = running(resources=device() + service("web", "is-managed=yes"))
    shell.path.write_bytes(cib.to_bytes().replace(b'"yes"', b'"no"'))
    assert "2 resources running" in shell("cluster check").out


def test_stop_timeout_of_pacemaker_1_blocks_the_resource(shell):
    def time_out(root):
        root.find(".//nvpair[@name='dc-version']").set("value", "1.1.6")
        for entry in root.iterfind(".//lrm_rsc_op[@operation='stop']"):
            entry.attrib.update({"op-status": "2", "rc-code": "-2"})

    cib = replay(running(options="stonith-enabled=false"), operations=("web_stop_0@n3=1",))[0]
    shell.path.write_bytes(cib.edited(time_out).to_bytes())
    assert "web is blocked" in shell("cluster check").out


def test_probe_without_software_says_not_installed(shell):
    shell.path.write_bytes(replay(running(), operations=("web_monitor_0@n1=5",))[0].to_bytes())
    assert 'probe returned "not installed" on n1' in shell("status").out


@pytest.mark.parametrize(("agent", "status"), [("Dummy", 0), ("nginx", 1)])
def test_confined_clone_needs_a_failover_unless_it_is_a_trigger(shell, agent, status):
    clone = f'<clone id="local">{service("part", agent=agent)}</clone>'
    bans = location("local", "-INFINITY", "n1", "n2").replace("/>", ' resource-discovery="never"/>')
    shell.path.write_bytes(running(resources=device() + WEB + clone, constraints=bans).to_bytes())
    assert shell("cluster check").status == status


def test_promotion_without_a_score_is_a_warning(shell):
    database = DATABASE.replace("<nvpair", '<nvpair id="max" name="clone-max" value="1"/><nvpair')
    cib = running(resources=device() + database, constraints=location("db-clone", 9, "n3"))
    shell.path.write_bytes(replay(cib, attributes=("master-db=5@n3",))[1].to_bytes())
    assert "no running replica" in shell("status --check").out


def test_failed_instance_is_not_called_recovered(shell):
    cib = running(resources=device() + DATABASE, constraints="")
    shell.path.write_bytes(replay(cib, operations=("db_monitor_1000@n2=1",))[0].to_bytes())
    assert "not been recovered there" in shell("status").out
    assert "online, 3 resources running" in shell("cluster check").out


def test_node_that_corosync_lacks_is_not_to_be_started(shell):
    shell.path.write_bytes(replay(running(), nodes_down=("n2",))[1].to_bytes())
    shell.path.with_name("corosync.conf").write_text(corosync_conf("two_node: 1", PAIR))
    status = shell.bare("-f", str(shell.path.parent), "status", "--json").json["data"]
    assert [problem["kind"] for problem in status["problems"]] == ["node-stale", "fence-race"]


def test_dry_run_warns_of_a_failover_that_it_would_end(shell):
    shell.path.write_bytes(running().to_bytes())
    assert "n3 fails after this change" in shell("--dry-run stonith disable power --force").err
    assert not shell("--dry-run resource meta web priority=1").err


def test_tie_between_replicas_is_broken_as_by_pacemaker(shell):
    """pcsx itself would promote n2, whose replica was started first."""
    cib = stored(resources=device() + DATABASE, constraints="")
    for number, (node, score) in enumerate((("n3", 10), ("n2", 5), ("n1", 5))):
        events = {"nodes_up": (node,), "attributes": (f"master-db={score}@{node}",)}
        cib = replay(cib, 1_700_000_000 + number, nodes_down=NODES[: 2 - number], **events)[1]
    cib = cib.edited(lambda root: root[1].extend(sorted(root[1], key=lambda e: e.get("id"))))
    shell.path.write_bytes(cib.to_bytes())
    (move,) = shell("cluster check --json").json["data"]["losses"][-1]["moves"]
    assert move["node"] == "n1"


@pytest.mark.parametrize(("timeout", "survives"), [("1d", False), ("24h", True)])
def test_failure_expires_only_in_units_that_pacemaker_knows(shell, timeout, survives):
    cib = running(PAIR, resources=device() + service("web", f"failure-timeout={timeout}"))
    failed = ("fail-count-web#start_0=INFINITY@n1", "last-failure-web#start_0=1700000000@n1")
    shell.path.write_bytes(replay(cib, attributes=failed)[1].to_bytes())
    assert shell("cluster check --json").json["data"]["losses"][-1]["survives"] is survives


@pytest.mark.parametrize(("policy", "status"), [("stop", 2), ("ignore", 1)])
def test_lost_quorum_is_critical_unless_it_is_ignored(shell, policy, status):
    cib = running(options=f"no-quorum-policy={policy}")
    shell.path.write_bytes(replay(cib, quorum="0", nodes_down=("n1", "n2"))[1].to_bytes())
    assert shell("status --check").status == status


def test_cib_without_status_is_not_judged(shell):
    shell.path.write_bytes(stored().to_bytes())
    assert shell("status --check").status == 3
    assert [p["kind"] for p in shell("status --json").json["data"]["problems"]] == ["no-status"]
    for line in ("status", "why", "why web", "cluster check", "--dry-run node standby n1"):
        ran = shell(line)
        assert "no status section" in ran.out + ran.err, line


def test_cib_without_status_gets_advice(shell):
    shell.path.write_bytes(stored(constraints=BANNED).to_bytes())
    for line in ("status", "cluster check"):
        assert "\n    pcs resource clear web\n" in shell(line).out, line

    shell.path.write_bytes(stored().to_bytes())
    ran = shell("cluster check")
    assert "If n3 fails, web moves to" in ran.out and "assumed to be online" in ran.out
    assert ran.status == 1 and "tolerates" not in ran.out


@pytest.mark.parametrize(
    ("kind", "parts"),
    [
        ("fence-race", {"nodes": PAIR}),
        ("fence-race", {"options": "no-quorum-policy=ignore"}),
        ("split-brain", {**DISKLESS, "options": f"{DISKLESS['options']} no-quorum-policy=ignore"}),
    ],
)
def test_advice_against_a_split_ends_the_problem(shell, kind, parts):
    shell.path.write_bytes(running(**parts).to_bytes())
    (problem,) = shell("status --json").json["data"]["problems"]
    assert problem["kind"] == kind

    shell.must(f"{problem['next'].partition(' ')[2]} --force")
    kinds = [problem["kind"] for problem in shell("status --json").json["data"]["problems"]]
    assert kind not in kinds


def test_resources_without_a_status_are_not_called_stopped(shell):
    shell.path.write_bytes(stored().to_bytes())
    assert "web: unknown" in shell("status").out


def test_verify_does_not_describe_the_quorum_rules_of_pcsx(shell):
    text = stored(options="no-quorum-policy=ignore").to_bytes()
    shell.path.write_bytes(text)
    assert "unsafe-two-node" not in shell("cluster verify").err
    shell.path.write_bytes(text.replace(b'name="dc-version"', b'name="cluster-name"'))
    assert "unsafe-two-node" in shell("cluster verify").err


def test_piped_history_reads_the_file(shell):
    missing = shell.bare("-f", str(shell.path.with_name("missing.xml")), "history")
    assert missing.status == 1 and "cannot read" in missing.err

    shell.path.write_bytes(replay(running(), operations=("web_monitor_1000@n3=7",))[0].to_bytes())
    assert "web" in shell("history").out


def test_ok_names_what_was_not_tested(shell):
    shell.path.write_bytes(running().to_bytes())
    ran = shell("status --check")
    assert ran.status == 0 and "were not tested" in ran.out and ran.out.count("\n") == 1
    assert "the fence history is not available" in shell("cluster check").out


def test_examined_standby_is_not_said_to_have_a_tested_configuration(shell, answers, monkeypatch):
    answers["crm_node --name"] = "n1\n"
    monkeypatch.setattr("os.geteuid", lambda: 0)
    patch_with_importers(
        monkeypatch, "pcsx.shell.pacemaker.machine.check_this_node", lambda *_: (empty_report(), [])
    )
    unknown = shell.bare("--pacemaker", "cluster", "check", "--json").json["data"]["unknown"]
    assert any("configuration of web was not tested on n1" in text for text in unknown)
    assert any("on n3 were not examined" in text for text in unknown)


def test_agent_that_this_node_lacks_has_it_fenced(shell, answers, monkeypatch):
    resources = device(agent="external/ipmi") + WEB + service("report", agent="Vanished")
    cib = running(PAIR, resources=resources, constraints=HOME + location("report", 100, "n3"))
    answers.update({"cibadmin --query": cib.to_bytes().decode(), "crm_node --name": "n1\n"})
    monkeypatch.setattr("os.geteuid", lambda: 0)
    monkeypatch.setattr(machine.InstalledAgents, "has", lambda _, agent: agent.type != "Vanished")

    ran = shell.bare("--pacemaker", "cluster", "check")
    assert "If n3 fails, n1 is fenced too, because report can neither start nor stop" in ran.out
    assert ran.status == 1 and "moves to n1" not in ran.out


def test_long_forecast_shows_progress_only_on_a_terminal(shell, monkeypatch):
    shell.path.write_bytes(running().to_bytes())
    monkeypatch.setattr(cluster, "_QUIET_S", 0)
    assert "Simulating" not in shell("status --check").err

    shown = []
    monkeypatch.setattr(Run, "progress", lambda _, line: shown.append((line["done"], line["of"])))
    shell("status --check")
    assert shown == [(1, 3), (2, 3), (3, 3)]


def test_fence_agent_that_this_node_lacks_is_noticed(shell, answers):
    answers["crm_node --name"] = "n1\n"
    assert "fence_test is not installed on n1" in shell.bare("--pacemaker", "cluster", "check").out


def test_quorum_device_that_is_not_voting_is_noticed(shell, answers):
    assert shell.bare("--pacemaker", "status", "--check").status == 0
    answers["corosync-quorumtool -s"] = "Expected votes: 3\nTotal votes: 2\nQuorum: 2\n"
    assert "quorum device is not voting" in shell.bare("status", "--check", "--pacemaker").out


@pytest.mark.parametrize(
    ("line", "action"),
    [
        ("node standby n3", "move web"),
        ("node drain n3", "move web"),
        ("resource move web n1 --force", "move web"),
        ("resource restart web", "stop web"),
        ("resource cleanup web", "clean up web"),
        ("resource create app ocf:pcsx:dummy", "start app"),
    ],
)
def test_change_is_refused_but_can_be_previewed(shell, answers, line, action):
    refused = shell.bare("--pacemaker", *line.split())
    assert refused.status == 1 and "only reads" in refused.err
    assert action in shell.bare("--pacemaker", "--dry-run", *line.split()).out


def test_stopped_pacemaker_is_unknown_to_monitoring(shell, monkeypatch):
    def call(*_words):
        raise Failed("not connected")

    monkeypatch.setattr(tools, "call", call)
    assert shell.bare("--pacemaker", "status", "--check").status == 3
    assert shell.bare("--pacemaker", "status").status == 5


def test_hint_names_the_option_beside_pacemaker(shell, monkeypatch, tmp_path):
    monkeypatch.setenv("PCSX_SOCKET", str(tmp_path / "none"))
    monkeypatch.setattr("pcsx.shell.foreign.not_running.running_services", list)
    for line, status in (("status", 5), ("status --check", 3), ("cluster check", 5)):
        ran = shell.bare(*line.split())
        assert ran.status == status and "--pacemaker" in ran.out + ran.err


@pytest.mark.parametrize(
    ("ours", "theirs"),
    [
        ("run pcsx resource cleanup a.b node=n1.", "run crm resource cleanup a.b n1."),
        ("pcsx resource meta web maintenance=", "crm resource meta web delete maintenance"),
        ("pcsx node unmaintenance n1 n2", "crm node ready n1; crm node ready n2"),
        (
            "pcsx node utilization n1 a=1 b=2",
            "crm node utilization n1 set a 1; crm node utilization n1 set b 2",
        ),
        ("pcsx resource op delete m", """cibadmin --delete --xml-text '<op id="m"/>'"""),
        ("pcsx ticket revoke site", "crm_ticket -t site --revoke --force"),
        ("pcsx stonith history cleanup n1", "stonith_admin --cleanup --history n1"),
        ("pcsx stonith update f pcmk_delay_max=15", "crm resource param f set pcmk_delay_max 15"),
        ("pcsx why web", "pcsx --pacemaker why web"),
    ],
)
def test_advice_is_reworded_for_crm(ours, theirs):
    assert reword(ours, "crm", "--pacemaker") == theirs
