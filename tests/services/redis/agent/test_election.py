"""Which Redis replica may be promoted, and how redis.conf is read."""

import pytest

from pcsx.services.redis.agent.election import DataCopy, ElectionResult, PrimaryRecord, elect
from pcsx.services.redis.config import parse_settings

RECORD = PrimaryRecord(5, "n1", frozenset(("n1", "n2", "n3")))
CURRENT = DataCopy("detached", 5, 900, "a", 10, is_live=True, is_current=True, is_intact=True)
BEHIND = CURRENT._replace(offset=800)
STALE = BEHIND._replace(is_current=False)
RESTARTED = CURRENT._replace(is_live=False, is_current=False)
EMPTY = DataCopy("detached")
FOLLOWING = CURRENT._replace(phase="following")
LOADING = DataCopy("loading")


@pytest.mark.parametrize(
    ("copies", "waited_s", "allowed"),
    [
        ({"n2": BEHIND, "n3": CURRENT}, 0, "n3"),
        ({"n2": CURRENT, "n3": CURRENT}, 0, "n2 n3"),
        ({"n2": CURRENT._replace(term=4, offset=9999), "n3": BEHIND}, 0, "n3"),
        ({"n2": CURRENT}, 0, "n2"),
        # The only replicas have missed writes that the absent primary has on its disk.
        ({"n2": STALE, "n3": RESTARTED}, 99, ""),
        ({"n2": STALE, "n3": CURRENT._replace(is_excluded=True)}, 99, ""),
        ({"n1": FOLLOWING._replace(phase="primary"), "n2": CURRENT}, 99, ""),
        # A replica that has not detached is awaited, but not for ever.
        ({"n2": BEHIND, "n3": FOLLOWING}, 0, ""),
        ({"n2": BEHIND, "n3": FOLLOWING}, 11, "n2"),
        ({"n1": LOADING, "n2": CURRENT}, 0, "n2"),
        ({"n1": RESTARTED, "n2": LOADING}, 99, ""),
        ({"n1": EMPTY, "n2": STALE, "n3": LOADING}, 99, ""),
        # The best replica cannot be promoted.
        ({"n2": BEHIND, "n3": CURRENT._replace(is_excluded=True)}, 0, "n2"),
        ({"n2": BEHIND, "n3": CURRENT}, 21, "n2 n3"),
        ({"n2": STALE, "n3": CURRENT}, 21, "n3"),
        # Switchovers
        ({"n1": CURRENT, "n2": CURRENT, "n3": FOLLOWING}, 0, "n1 n2"),
        ({"n1": CURRENT, "n2": BEHIND}, 99, "n1"),
        ({"n1": CURRENT._replace(replid="b"), "n2": CURRENT}, 0, "n1"),
        ({"n1": CURRENT._replace(is_excluded=True), "n2": BEHIND}, 0, ""),
        # The primary has restarted.
        ({"n1": RESTARTED}, 0, "n1"),
        ({"n1": RESTARTED._replace(offset=850), "n2": CURRENT}, 0, "n2"),
        ({"n1": RESTARTED._replace(is_intact=False), "n2": STALE}, 99, ""),
        ({"n1": RESTARTED._replace(term=4)}, 99, ""),
        ({"n1": EMPTY, "n2": STALE, "n3": RESTARTED}, 0, "n3"),
        ({"n1": EMPTY, "n2": EMPTY, "n3": EMPTY._replace(replid="b")}, 0, "n1 n2 n3"),
    ],
)
def test_only_the_servers_with_the_most_data_are_allowed(copies, waited_s: int, allowed: str):
    winners = [node for node in copies if elect(RECORD, copies, node, "", waited_s).is_allowed]
    assert winners == allowed.split()


def test_absent_nodes_without_persistence_are_not_awaited():
    assert elect(RECORD._replace(durable=frozenset()), {"n2": STALE}, "n2", "", 0).is_allowed


def test_administrators_choice_overrides_the_election_but_not_a_running_primary():
    copies = {"n2": STALE, "n3": RESTARTED}
    assert elect(RECORD, copies, "n2", "", 0) == ElectionResult(False, "n3", absent=("n1",))
    assert [elect(RECORD, copies, node, "n2", 0).is_allowed for node in copies] == [True, False]
    assert elect(RECORD, copies, "n3", "n9", 0).absent == ("n9",)
    primary = {"n1": CURRENT._replace(phase="primary")}
    assert not elect(RECORD, copies | primary, "n2", "n2", 0).is_allowed


@pytest.mark.parametrize(
    ("line", "password"),
    [
        ("masterauth a#b", "a#b"),
        ('  MasterAuth "a \\"b\\" \\\\ \\xc3\\xa9\\t"\r', 'a "b" \\ é\t'),
        ("primaryauth 'a\\'b\\n'", "a'b\\n"),
        ('masterauth ""', ""),
        ("include /more\n# masterauth comment", "included"),
    ],
)
def test_values_are_unquoted_as_by_the_server(line: str, password: str):
    files = {"/main": f"masterauth old\n\n{line}", "/more": "masterauth included\ninclude /more"}
    assert parse_settings("/main", lambda path: files[path].split("\n"))["masterauth"] == [password]
