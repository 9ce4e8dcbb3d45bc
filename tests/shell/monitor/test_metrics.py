"""Metrics: no series twice, and the names that dashboards for Pacemaker clusters ask for."""

import re
import subprocess
import sys
import urllib.request
from datetime import UTC, datetime
from pathlib import Path

import pytest

from pcsx import cli
from pcsx.cib.document import Cib
from pcsx.errors import Usage
from pcsx.shell.monitor.ha_cluster_metrics import ha_cluster_metrics
from pcsx.shell.monitor.metrics import metrics
from pcsx.shell.monitor.metrics_server import PORT, place_of
from pcsx.status.build import status_object

DASHBOARD = Path(__file__).parents[3] / "contrib/grafana/pcsx.json"


def _ran(id: str, call: int, task: str = "start", rc: int = 0) -> str:
    return f"""<lrm_resource id="{id}" class="ocf" provider="pacemaker" type="Dummy">
    <lrm_rsc_op id="{id}_last_0" operation_key="{id}_{task}_0" operation="{task}" call-id="{call}"
     rc-code="{rc}" op-status="0" interval="0" transition-key="1:1:0:x"
     transition-magic="0:{rc};1:1:0:x"/></lrm_resource>"""


def _node(number: int, *histories: str) -> str:
    name = f"n{number}"
    return f"""<node_state id="{number}" uname="{name}" in_ccm="true" crmd="online" join="member"
    expected="member"><transient_attributes id="{number}"><instance_attributes id="status-{number}">
    <nvpair id="{name}-f" name="fail-count-web#monitor_10000" value="2"/></instance_attributes>
    </transient_attributes><lrm id="{number}"><lrm_resources>{"".join(histories)}</lrm_resources>
    </lrm></node_state>"""


CIB = Cib.from_bytes(
    f"""<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0"
 admin_epoch="0" have-quorum="1" dc-uuid="1" cib-last-written="2026-12-18T16:08:36+00:00">
<configuration><crm_config/><nodes><node id="1" uname="n1"><instance_attributes id="a">
<nvpair id="r" name="rack" value="r1"/><nvpair id="p" name="bmc_password" value="geheim"/>
</instance_attributes></node><node id="2" uname="n2"/></nodes><resources>
<group id="g"><primitive id="web" class="ocf" provider="pacemaker" type="Dummy">
<meta_attributes id="m"><nvpair id="mt" name="migration-threshold" value="3"/></meta_attributes>
</primitive></group>
<clone id="all"><primitive id="every" class="ocf" provider="pacemaker" type="Dummy"/></clone>
</resources><constraints><rsc_location id="l" rsc="g" node="n1" score="-INFINITY"/></constraints>
</configuration><status>{_node(1, _ran("web", 1), _ran("every", 2))}{_node(2, _ran("every", 3))}
</status></cib>""".encode()
)
VALUE, WORK = status_object(CIB, None, datetime(2026, 12, 18, 17, tzinfo=UTC))
TEXT = metrics(VALUE) + ha_cluster_metrics(VALUE, WORK, CIB, [{"reaches": False}], 3)


def test_no_series_is_there_twice():
    series = [line.rpartition(" ")[0] for line in TEXT.splitlines() if not line.startswith("#")]
    assert len(series) == len(set(series))
    heads = re.findall(r"^# TYPE (\S+)", TEXT, re.MULTILINE)
    assert len(heads) == len(set(heads))


@pytest.mark.parametrize(
    "line",
    [
        'pcsx_resource_running{resource="every",node="n2",role="Started"} 1',
        'pcsx_resource_active{resource="every",role="Started"} 2',
        'ha_cluster_pacemaker_nodes{node="n1",status="dc",type="member"} 1',
        'ha_cluster_pacemaker_resources{agent="ocf:pacemaker:Dummy",clone="",group="g",'
        'managed="true",node="n1",resource="web",role="started",status="active"} 1',
        "ha_cluster_pacemaker_stonith_enabled 1",
        'ha_cluster_pacemaker_location_constraints{constraint="l",node="n1",resource="g",'
        'role=""} -Inf',
        'ha_cluster_pacemaker_fail_count{node="n1",resource="web"} 2',
        'ha_cluster_pacemaker_migration_threshold{node="n1",resource="web"} 3',
        'ha_cluster_pacemaker_node_attributes{node="n1",name="rack",value="r1"} 1',
        "ha_cluster_pacemaker_config_last_change 1797610116",
        "ha_cluster_corosync_quorate 1",
        "ha_cluster_corosync_ring_errors 1",
        'ha_cluster_corosync_quorum_votes{type="expected_votes"} 3',
    ],
)
def test_a_dashboard_finds(line: str):
    assert line in TEXT.splitlines()


def test_secrets_are_not_exported():
    assert "geheim" not in TEXT


def test_the_last_failover_has_its_steps():
    failover = {
        "node": "n1",
        "began": 10_000,
        "services": [{"service": "web", "from": "n1", "to": "n2", "began": 10_000, "back": 14_250}],
        "lanes": [
            {"node": "n1", "phases": [[9_000, "online"], [10_000, "silent"], [12_500, "off"]]}
        ],
    }
    lines = metrics(VALUE, failovers=[failover]).splitlines()
    assert 'pcsx_last_failover_step_seconds{subject="n1",step="off"} 2.5' in lines
    assert 'pcsx_last_interruption_seconds{resource="web",from="n1",to="n2"} 4.25' in lines
    assert not any('step="online"' in line for line in lines)


def test_our_dashboard_asks_for_what_exists():
    asked = set(re.findall(r"\bpcsx_\w+", DASHBOARD.read_text()))
    assert asked and asked <= set(re.findall(r"^# TYPE (\S+)", TEXT, re.MULTILINE))


@pytest.mark.parametrize(
    ("listen", "place"),
    [
        ("192.0.2.1", ("192.0.2.1", PORT)),
        ("192.0.2.1:80", ("192.0.2.1", 80)),
        ("::1", ("::1", PORT)),
        ("[::1]", ("::1", PORT)),
        ("[::1]:80", ("::1", 80)),
    ],
)
def test_an_address_may_have_a_port(listen: str, place: tuple[str, int]):
    assert place_of(listen) == place


@pytest.mark.parametrize("listen", ["", "host", "192.0.2.1:x", "192.0.2.1:99999", ":80", "[::1"])
def test_a_wrong_address_is_refused(listen: str):
    with pytest.raises(Usage):
        place_of(listen)


def test_a_collector_never_reads_half_a_file(tmp_path: Path):
    path = tmp_path / "pcsx.prom"
    path.write_text("old")
    with path.open() as reader:
        status = cli.run(["-f", str(_file(tmp_path)), "metrics", f"--output={path}"])
        assert (status, reader.read()) == (0, "old")
    assert "pcsx_up 1" in path.read_text().splitlines()
    assert path.stat().st_mode & 0o777 == 0o644
    assert sorted(each.name for each in tmp_path.iterdir()) == ["cib.xml", "pcsx.prom"]


def _file(place: Path) -> Path:
    path = place / "cib.xml"
    path.write_bytes(CIB.to_bytes())
    return path


def test_it_answers_over_http_without_a_daemon(tmp_path: Path):
    with subprocess.Popen(
        [sys.executable, "-m", "pcsx", "metrics", "--listen=127.0.0.1:0"],
        stdout=subprocess.PIPE,
        text=True,
        env={"PCSX_SOCKET": str(tmp_path / "none.sock")},
    ) as program:
        try:
            assert program.stdout is not None
            url = program.stdout.readline().strip()
            with urllib.request.urlopen(url, timeout=30) as answer:
                assert answer.read().splitlines()[-1] == b"pcsx_up 0"
        finally:
            program.terminate()
