"""A database's former primary cannot overwrite what its successor has recorded."""

from types import SimpleNamespace

import pytest

from pcsx.services.ocf import records
from pcsx.services.ocf.tools import OutdatedValue
from pcsx.services.postgresql.agent.cluster import Cluster
from pcsx.services.postgresql.agent.rules import DatabaseRecord
from pcsx.services.postgresql.agent.wal import WalPoint
from pcsx.services.redis.agent.cluster import SharedState
from pcsx.services.redis.agent.election import PrimaryRecord

OLD = DatabaseRecord("7", "n1", frozenset({"n2"}), False, 1)
NEW = DatabaseRecord("7", "n2", frozenset(), False, 2)


class Properties:
    """The committed properties, and a node's copy of them, which catches up at each write."""

    def __init__(self) -> None:
        self.committed: dict[str, str] = {}
        self.local: dict[str, str] = {}

    def call_tool(self, _tool: str, *words: str) -> str:
        options = dict(word.removeprefix("--").partition("=")[::2] for word in words)
        name = options["name"]
        if "query" in options:
            return self.local.get(name, "")

        is_current = options["expect"] == self.committed.get(name, "")
        if is_current:
            self.committed[name] = options.get("update", "")
        self.local = self.committed.copy()
        if not is_current:
            raise OutdatedValue(name)
        return ""


@pytest.fixture
def properties(monkeypatch: pytest.MonkeyPatch) -> Properties:
    properties = Properties()
    monkeypatch.setattr(records, "call_tool", properties.call_tool)
    monkeypatch.setenv("OCF_RESOURCE_INSTANCE", "db")
    return properties


def postgresql() -> Cluster:
    return Cluster(SimpleNamespace(resource="db", node="n1"))


@pytest.mark.parametrize("seen", [OLD, NEW], ids=["behind", "up to date"])
def test_former_postgresql_primary_changes_nothing(properties: Properties, seen: DatabaseRecord):
    successors = {"db-record": NEW.text(), "db-record-position": "7 2 0/2"}
    properties.committed = successors.copy()

    for write in (
        lambda cluster: cluster.store(OLD._replace(replicas=frozenset()), replacing=OLD),
        lambda cluster: cluster.store_primary_position(OLD, WalPoint(1, 1)),
    ):
        properties.local = {"db-record": seen.text()}
        with pytest.raises(OutdatedValue):
            write(postgresql())
        assert properties.committed == successors


def test_second_founder_does_not_replace_the_first_database(properties: Properties):
    properties.committed = {"db-record": NEW.text()}
    with pytest.raises(OutdatedValue):
        postgresql().store(OLD, replacing=None)


def test_stray_timeline_never_goes_down(properties: Properties):
    properties.committed = {"db-record-stray": "7 5"}
    postgresql().note_stray_timeline("7", 3)
    assert properties.committed == {"db-record-stray": "7 5"}


FIRST_TERM = PrimaryRecord(1, "n1", frozenset())


def test_former_redis_primary_changes_nothing(properties: Properties):
    properties.local = {"db-data-status": "term=1 primary=n1 durable="}
    properties.committed = {"db-data-status": "term=2 primary=n2 durable=n2"}
    with pytest.raises(OutdatedValue):
        SharedState().store_record(FIRST_TERM._replace(durable={"n1"}), replacing=FIRST_TERM)
    assert properties.committed == {"db-data-status": "term=2 primary=n2 durable=n2"}


def test_confirmation_in_between_does_not_fail_a_redis_promotion(properties: Properties):
    properties.local = {"db-data-status": "term=1 primary=n1 durable="}
    properties.committed = {"db-data-status": "term=1 primary=n1 durable= confirmed=ab"}
    SharedState().store_record(PrimaryRecord(2, "n2", frozenset()), replacing=FIRST_TERM)
    assert properties.committed == {"db-data-status": "term=2 primary=n2 durable="}
