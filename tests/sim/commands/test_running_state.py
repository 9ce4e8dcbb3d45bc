"""No way of replacing the configuration turns running state back; a change by name still works."""

import io
import shlex
from pathlib import Path

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.properties import attributes
from pcsx.protocol import Tool
from tests.sim.cluster import Cluster

DATABASE = """<clone id="db"><primitive id="server" class="ocf" provider="pcsx" type="dummy"/>
</clone>"""
OLD = "system=7 primary=n1 timeline=2 replicas=n2"
NEW = "system=7 primary=n2 timeline=3 replicas=n1"
RECORD = "-t crm_config -s pcsx-postgresql -n server-record"
RECORDS = (
    RECORD,
    "-t crm_config -s mysql_replication -n server_REPL_INFO",
    "-N n1 -l forever -n server-data-status",
    "-N n2 -l forever -n master-server",
    "-t crm_config -n unknown-agents-primary",
    "-N n2 -l forever -n unknown-agents-position",
)


class Site:
    """A cluster, its administrator, and the agent of a replicated service."""

    def __init__(self, typed, place: Path, resources: str = DATABASE, size: int = 2) -> None:
        self.cluster = Cluster(3, size, resources=resources)
        self._typed = typed
        self.place = place
        self.cluster.boot()
        self.cluster.until(self.cluster.at_rest, 40_000)

    @property
    def cib(self) -> Cib:
        self.cluster.run(200)
        return self.cluster.machines[1].node.member.ledger.replica.cib

    def run(self, *lines: str, **env: str) -> str:
        """Run pcsx commands and tools; return their messages."""
        messages = ""
        for line in (line.replace("~", str(self.place)) for line in lines):
            tool, *words = shlex.split(line)
            if tool in ("cibadmin", "crm_attribute"):
                words = [Path(word).read_text() if word[0] == "/" else word for word in words]
                call = self.cluster.ask(1, Tool(tool, tuple(words), tuple(env.items())))
                self.cluster.until(lambda call=call: call.done, 10_000)
                status = call.ok["status"]
                message = call.ok["stderr"]
            else:
                ran = self._typed(self.cluster, 1, line)
                status = ran.status
                message = ran.err
            assert status == 0, (line, message)
            messages += message
        return messages

    def write_records(self, value: str) -> None:
        lines = (f"crm_attribute {record} -v '{value}'" for record in RECORDS)
        self.run(*lines, OCF_RESOURCE_INSTANCE="server")

    def count(self, value: str) -> int:
        return len(self.cib.tree.findall(f".//nvpair[@value='{value}']"))

    def save(self) -> None:
        self.run(
            "config backup ~/old",
            "config save ~/old.crm",
            "config save ~/old.json",
            "cluster cib ~/old.xml",
            "cluster cib ~/conf.xml --config",
        )


@pytest.fixture
def site(typed, tmp_path) -> Site:
    return Site(typed, tmp_path)


@pytest.fixture
def failed_over(site: Site) -> Site:
    """The configuration was saved before a failover, and a setting has changed since."""
    site.write_records(OLD)
    site.run("node attribute n1 rack=saved")
    site.save()
    site.checkpoint = site.cib.version.epoch
    site.write_records(NEW)
    site.run("node attribute n1 rack=later", "cluster cib ~/new.xml")
    return site


@pytest.mark.sample(3)
@pytest.mark.parametrize(
    "lines",
    [
        "config restore ~/old",
        "config checkpoint restore {checkpoint}",
        "config load ~/old.crm",
        "config load --replace ~/old.crm",
        "config load --replace ~/old.json",
        "config load ~/old.xml",
        "cibadmin --replace --xml-text ~/conf.xml",
        "cibadmin --modify --xml-text ~/conf.xml",
        "apply --prune ~/old.crm",
        "configure load replace ~/old.crm",
        "configure erase; config load ~/old.crm",
        "cibadmin --erase --force; config restore ~/old",
        "configure filter 'cat ~/old.crm'",
        "configure edit",
        "configure --idempotent --update",
        "cluster cib-push --config ~/old.xml",
        "cluster cib-push ~/old.xml diff-against=~/new.xml",
        "cluster import ~/old.xml --force",
        "cib import ~/old.xml plan; cib commit plan",
        "cib new plan; --shadow plan config restore ~/old; cib commit plan",
        "resource delete db --force; config restore ~/old",
    ],
)
def test_saved_configuration_is_loaded_without_its_records(failed_over, lines, monkeypatch):
    site = failed_over
    monkeypatch.setenv("EDITOR", f"cp {site.place}/old.crm")
    monkeypatch.delenv("VISUAL", raising=False)
    monkeypatch.setattr(
        "sys.stdin", io.TextIOWrapper(io.BytesIO((site.place / "old.crm").read_bytes()))
    )
    messages = site.run(*lines.format(checkpoint=site.checkpoint).split("; "))
    assert (site.count(OLD), site.count(NEW), site.count("saved")) == (0, len(RECORDS), 1)
    assert attributes.property_of(site.cib, "server-record", "pcsx-postgresql") == NEW
    assert "Kept the cluster's current values of" in messages


def test_records_survive_a_file_that_has_none(site):
    site.save()
    site.write_records(NEW)
    before = site.cib
    site.run("config load --replace ~/old.crm", "config restore ~/old")
    assert site.cib == before


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    "line",
    [
        f"crm_attribute -t crm_config -n server-record -v '{OLD}'",
        f"node attribute n1 server-data-status='{OLD}'",
        f"configure property pcsx-postgresql: server-record='{OLD}'",
        f"configure set pcsx-postgresql.server-record '{OLD}'",
        f"configure filter \"sed 's/{NEW}/{OLD}/'\" pcsx-postgresql",
        "cibadmin --modify --xml-text "
        f'\'<nvpair id="pcsx-postgresql-server-record" value="{OLD}"/>\'',
    ],
)
def test_record_is_changed_by_name_and_that_is_undone(failed_over, line):
    failed_over.run(line)
    assert failed_over.count(OLD) == 1
    failed_over.run("undo")
    assert failed_over.count(OLD) == 0


def test_undo_reverts_the_settings_of_a_change_but_not_its_records(site):
    site.run(f"node attribute n1 rack=later server-data-status='{NEW}'", "undo")
    assert (site.count("later"), site.count(NEW)) == (0, 1)


def test_undo_of_a_deletion_keeps_the_records(failed_over):
    failed_over.run("resource delete db --force", "undo")
    assert attributes.has_resource(failed_over.cib, "server")
    assert failed_over.count(NEW) == len(RECORDS)


def test_loading_what_was_just_saved_changes_nothing(failed_over):
    site = failed_over
    site.run("node utilization n1 cpu=2", "configure node n2 utilization cpu=4")
    site.run("node attribute n2 gone=1", "node attribute n2 gone=")
    site.save()
    before = site.cib
    for line in ("load --replace ~/old.crm", "load ~/old.crm", "load ~/old.xml", "restore ~/old"):
        assert site.run(f"config {line}") == ""
        assert site.cib == before, line


@pytest.fixture
def rebuilt(typed, tmp_path) -> Site:
    """An empty cluster of two nodes, and a backup of a cluster of three with another name."""
    lost = Site(typed, tmp_path, size=3)
    lost.write_records(OLD)
    lost.run("crm_attribute -n cluster-name -v lost", "crm_attribute -n cluster-uuid -v 1234")
    lost.run("node attribute n3 rack=3")
    lost.save()
    return Site(typed, tmp_path, "")


@pytest.mark.sample(2)
@pytest.mark.parametrize(
    "line", ["config restore ~/old", "config load --replace ~/old.crm --force"]
)
def test_rebuilt_cluster_adopts_the_records_and_keeps_its_name(rebuilt, line):
    name = attributes.property_of(rebuilt.cib, "cluster-name")
    messages = rebuilt.run(line)
    assert attributes.property_of(rebuilt.cib, "cluster-name") == name
    assert attributes.property_of(rebuilt.cib, "server-record-restored") == f"nodes=n1,n2,n3 {OLD}"
    assert "has no records of server" in messages
    assert "n3 is not a member of this cluster, so its attributes (rack) were left" in messages


def test_expiry_and_redo_of_a_restore_keep_the_records_that_were_written_since(rebuilt):
    rebuilt.run("config restore ~/old --confirmed 20s")
    change = rebuilt.cib.version.epoch
    rebuilt.write_records(NEW)
    rebuilt.cluster.run(25_000)
    assert not attributes.has_resource(rebuilt.cib, "server")
    assert rebuilt.count(NEW) == len(RECORDS)
    rebuilt.run(f"redo {change}")
    assert attributes.has_resource(rebuilt.cib, "server")
    assert (rebuilt.count(OLD), rebuilt.count(NEW)) == (0, len(RECORDS))
