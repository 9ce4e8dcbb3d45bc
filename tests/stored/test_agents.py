"""This version reads the records and files that the agents of each release have stored.

`tests/machines/test_stored_services.py` runs the services on the same files.
"""

import uuid
from pathlib import Path
from types import SimpleNamespace

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.properties.attributes import properties
from pcsx.services.postgresql.agent import evidence
from pcsx.services.postgresql.agent.cluster import Cluster
from pcsx.services.postgresql.agent.own_files import read_system
from pcsx.services.postgresql.agent.wal import ORIGIN
from pcsx.services.redis.agent import history
from pcsx.services.redis.agent.cluster import SharedState
from pcsx.services.volume.agent import backing
from pcsx.services.volume.agent.seals import read_seal
from pcsx.services.volume.configured import find_volumes
from pcsx.services.volume.settings import VolumeSettings
from tests.stored.archives import AGENT_ARCHIVES, STORED, unpack

pytestmark = pytest.mark.gate

NODES = ("n1", "n2")
EXT4_UUID_OFFSET = 0x468


@pytest.fixture(scope="module", params=AGENT_ARCHIVES)
def stored(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with `cib.xml`, and with each node's files below its name."""
    directory = tmp_path_factory.mktemp("stored")
    unpack(STORED / request.param, directory)
    for node in NODES:
        unpack(directory / f"{node}.tar", directory / node)
    return directory


@pytest.fixture
def cib(stored: Path, monkeypatch: pytest.MonkeyPatch) -> Cib:
    """The stored configuration, from which the agents also get their records."""
    cib = Cib.from_bytes((stored / "cib.xml").read_bytes())

    def query_property(_tool: str, *words: str) -> str:
        (name,) = (word.removeprefix("--name=") for word in words if word.startswith("--name="))
        return properties(cib).get(name, "")

    for module in (Cluster.__module__, SharedState.__module__, "pcsx.services.ocf.records"):
        monkeypatch.setattr(f"{module}.call_tool", query_property)
    return cib


def test_each_volume_has_a_record_in_which_only_the_survivor_is_current(cib: Cib):
    shop, stack = find_volumes(cib)
    for volume in (shop, stack):
        assert volume.record.nodes == set(NODES)
        assert (volume.record.primary, volume.record.current) == ("n1", {"n1"})
        assert list(volume.record.directories) == volume.directories


@pytest.mark.parametrize("node", NODES)
def test_copy_of_a_volume_is_the_one_in_its_record(stored, cib, node, monkeypatch):
    locate = backing.storage_directory
    monkeypatch.setattr(backing, "storage_directory", lambda name: f"{stored / node}{locate(name)}")

    shop, stack = find_volumes(cib)
    for volume in (shop, stack):
        storage = backing.Backing(VolumeSettings.parse(volume.params))
        copy = storage.read_copy()
        assert copy.token == volume.record.token_of(node)
        assert copy.saved.origin == volume.record.origin

        with open(f"{backing.storage_directory(volume.name)}/data.img", "rb") as image:
            image.seek(EXT4_UUID_OFFSET)
            assert str(uuid.UUID(bytes=image.read(16))) == storage.file_system_id

        (directory,) = volume.directories
        assert read_seal(f"{stored / node}{directory}") == volume.name


@pytest.mark.parametrize("node", NODES)
def test_postgresql_data_belongs_to_the_recorded_database(stored, cib, node):
    cluster = Cluster(SimpleNamespace(resource="db-server", node=node))
    record = cluster.record()
    assert record.primary == "n1"

    data = stored / node / "var/lib/postgresql/db"
    assert int.from_bytes(read_system(str(data)), "little") == int(record.system)
    assert evidence.parse_state(node, (data / evidence.STATE_FILE).read_text())["unordered"] == "no"

    facts = evidence.DataEvidence(
        SimpleNamespace(state_dir=f"{data}.pcsx", is_marked=lambda _: False)
    )
    assert facts.point(evidence.REACHED, record.system) > ORIGIN
    assert facts.promoted_to(record.system) == (record.timeline if node == "n1" else 0)


@pytest.mark.parametrize("node", NODES)
def test_redis_data_has_a_position_in_the_recorded_term(stored, cib, node, monkeypatch):
    monkeypatch.setenv("OCF_RESOURCE_INSTANCE", "cache-server")
    record, chosen = SharedState().read_record()
    assert (record.primary, chosen) == ("n1", "")

    server = SimpleNamespace(data=stored / node / "var/lib/redis", port="6379")
    note = history._read_note(server)
    assert history.is_claimed(server)
    assert note.is_aof and note.term == record.term > 0
