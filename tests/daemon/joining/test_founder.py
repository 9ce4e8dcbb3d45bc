"""Laws of founding: one cluster or none, and each thing that stands against it has its sentence."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pcsx.errors import PcsxError
from tests.daemon.joining.setup_network import Town


def create_town() -> Town:
    return Town("n1", "n2", "n3")


def refusal(town: Town) -> PcsxError:
    """Return why there is no cluster, having seen that every node is as it was."""
    assert town.error is not None and town.founded is None
    assert town.as_it_was() and not any(house.in_ring for house in town.houses.values())
    return town.error


# --- the way it should go -------------------------------------------------------------------------


def test_nodes_with_one_key_become_one_cluster():
    town = create_town()
    town.found()
    assert town.founded is None, "it waits until all are in"
    town.stand()
    assert town.founded is not None
    assert [node.name for node in town.founded.config.nodes] == ["n1", "n2", "n3"]
    assert all(house.in_ring and len(house.stored) == 1 for house in town.houses.values())


def test_a_node_without_an_address_is_found_by_its_name_or_by_its_announcement():
    town = create_town()
    town.names = {"n2": "192.0.2.2"}
    town.announce("n3")
    town.found("n1=192.0.2.1", "n2", "n3")
    town.wait()
    town.stand()
    assert town.founded is not None
    assert [str(node.addresses[0].host) for node in town.founded.config.nodes] == [
        "192.0.2.1",
        "192.0.2.2",
        "192.0.2.3",
    ]


def test_all_on_loopback_is_right():
    town = create_town()
    for number, house in enumerate(town.houses.values(), 1):
        house.address = f"127.0.0.{number}"
    town.found()
    town.stand()
    assert town.founded is not None


def test_with_a_code_both_ends_show_the_same_digits_and_both_must_agree():
    town = create_town()
    for house in town.houses.values():
        house.key = None
        house.acceptor.code_tries = 3
    town.found(terminal=True)
    shown = {(at, about): digits for at, about, digits in town.codes}
    digits = shown[("n1", "n2")]
    assert digits == next(d for at, _, d in town.codes if at == "n2") and len(digits) == 6
    for name in ("n2", "n3"):
        assert town.as_it_was(), "nothing is stored before all have agreed"
        town.compare(name, True)
        town.accept(name, shown[("n1", name)], True)
    town.stand()
    assert town.founded is not None


# --- what stands against it -----------------------------------------------------------------------


@pytest.mark.parametrize(
    ("words", "name", "text"),
    [
        (("n1=192.0.2.1",), "we b", "'we b' is not a valid cluster name"),
        (("n1=192.0.2.1", "n 2=192.0.2.2"), "web", "'n 2' is not a valid node name"),
        (("n1=192.0.2.1", "n1=192.0.2.2"), "web", "node n1 is listed twice"),
        (
            ("n1=192.0.2.1", "n2=192.0.2.1"),
            "web",
            "192.0.2.1 is the address of both n1 and n2",
        ),
        (("n1=192.0.2.1", "n2=192.0.2.2:x"), "web", "'192.0.2.2:x' is not a valid address for n2"),
        (("n2=192.0.2.2",), "web", "this node, n1, is not in the list of nodes"),
    ],
)
def test_a_wrong_request_is_told_before_anybody_is_asked(
    words: tuple[str, ...], name: str, text: str
):
    town = create_town()
    town.found(*words, name=name)
    assert str(refusal(town)) == text
    assert town.lines == []


def test_all_faults_of_a_request_are_told_at_once():
    town = create_town()
    town.found("n1=192.0.2.1", "n1=192.0.2.1", "-x=192.0.2.3", name="")
    assert len(str(refusal(town)).splitlines()) == 4


def test_loopback_for_some_nodes_only_is_refused_with_the_way_out():
    town = create_town()
    town.names = {"n2": "127.0.1.1"}
    town.found("n1=192.0.2.1", "n2", "n3=192.0.2.3")
    town.wait_out()
    error = refusal(town)
    assert (
        str(error) == "n2 resolves to 127.0.1.1, a loopback address that other nodes cannot reach"
    )
    assert error.hint == "Specify its address, for example n2=192.0.2.1, or correct /etc/hosts."


def test_an_address_that_means_nothing_is_told():
    town = create_town()
    town.found("n1=192.0.2.1", "n2=nowhere.example", "n3=192.0.2.3")
    assert str(refusal(town)) == "cannot resolve the host name nowhere.example"


def test_a_node_that_nobody_knows_is_told_after_listening_for_it():
    town = create_town()
    town.found("n1=192.0.2.1", "n2=192.0.2.2", "n3")
    assert town.error is None
    town.wait_out()
    error = refusal(town)
    assert str(error).startswith("n3 was not found: the name does not resolve")
    assert error.hint.startswith(
        "Specify its address, for example n3=192.0.2.1. "
        "Check that the pcsx daemon is running on that node"
    )
    assert "UDP port 5353" in error.hint and "UDP port 5353" in town.lines[-1]


@pytest.mark.parametrize(
    ("errno", "text"),
    [
        ("ECONNREFUSED", "n2: nothing is listening at 192.0.2.2 port 5450"),
        (
            "ETIMEDOUT",
            "n2: no response from 192.0.2.2 port 5450; a firewall might be blocking the port",
        ),
        ("EHOSTUNREACH", "n2: no route to 192.0.2.2"),
    ],
)
def test_a_closed_port_is_told_with_what_to_look_at(errno: str, text: str):
    town = create_town()
    town.closed["192.0.2.2"] = errno
    town.found()
    while town.error is None:
        town.wait()
    error = refusal(town)
    assert town.now_ms < 10_000
    assert str(error) == text
    assert (
        error.hint
        == "Check that the pcsx daemon is running on n2, and that port 5450 is open for TCP "
        "and UDP."
    )


def test_a_daemon_that_is_just_being_started_is_waited_for():
    town = create_town()
    town.closed["192.0.2.2"] = "ECONNREFUSED"
    town.found()
    town.wait()
    assert town.error is None
    town.closed.clear()
    town.wait()
    town.stand()
    assert town.founded is not None


def test_a_wrong_key_is_told_and_nothing_is_given_away():
    town = create_town()
    town.houses["n3"].key = bytes(32)
    town.found()
    error = refusal(town)
    assert (
        str(error) == "n3 could not be authenticated: the two nodes have different bootstrap keys"
    )
    assert "bootstrap.key" in error.hint


def test_a_node_without_a_key_is_told():
    town = create_town()
    town.houses["n2"].key = None
    town.found()
    error = refusal(town)
    assert str(error) == (
        "n2 could not be authenticated: its bootstrap key is missing, is not 32 bytes long, "
        "or does not have mode 0600"
    )
    assert "For the cause, see the journal on n2" in error.hint


def test_without_a_key_and_a_terminal_there_is_no_way_to_trust():
    town = create_town()
    town.houses["n1"].key = None
    town.found()
    error = refusal(town)
    assert str(error) == "the other nodes cannot be authenticated: no bootstrap key here"
    assert (
        "head -c 32 /dev/urandom" in error.hint
        and "verify each node with a confirmation code" in error.hint
    )


def test_with_a_code_setup_waits_for_a_person_at_the_other_end():
    town = create_town()
    for house in town.houses.values():
        house.key = None
    town.found(terminal=True)
    assert town.error is None and not town.codes
    assert "waiting for someone to run pcsx cluster accept on n2" in town.lines
    for house in town.houses.values():
        house.acceptor.code_tries = 3
    town.wait()
    assert {about for at, about, _ in town.codes if at == "n1"} == {"n2", "n3"}


def test_with_a_code_setup_ends_in_time_where_no_person_comes():
    town = create_town()
    for house in town.houses.values():
        house.key = None
    town.found(terminal=True, timeout_ms=5000)
    for _ in range(30):
        if town.error is None:
            town.wait()
    assert "is waiting for someone to run pcsx cluster accept" in str(refusal(town))


def test_setup_keeps_those_that_came_when_told_so():
    town = create_town()
    town.found(keep=True)
    town.stand("n1", "n2")
    assert town.founded is None
    town.wait_out()
    assert "n3 did not come online" in str(town.error)
    assert all(house.stored for house in town.houses.values())


@pytest.mark.parametrize("end", ["here", "there"])
def test_codes_that_differ_end_it(end: str):
    town = create_town()
    for house in town.houses.values():
        house.key = None
        house.acceptor.code_tries = 3
    town.found(terminal=True)
    shown = {about: digits for at, about, digits in town.codes if at == "n1"}
    if end == "here":
        town.compare("n2", False)
    else:
        town.accept("n2", shown["n2"], False)
    assert "code" in str(refusal(town))


def test_a_node_in_a_cluster_is_left_alone():
    town = create_town()
    town.houses["n2"].acceptor.cluster = "mail"
    town.found()
    error = refusal(town)
    assert str(error) == "n2 already belongs to cluster mail"
    assert "pcsx cluster destroy" in error.hint


def test_the_founder_itself_must_be_in_no_cluster():
    town = create_town()
    town.houses["n1"].acceptor.cluster = "mail"
    town.found()
    assert str(refusal(town)) == "n1 already belongs to cluster mail"


def test_a_daemon_of_another_name_is_told():
    town = create_town()
    town.found("n1=192.0.2.1", "db=192.0.2.2", "n3=192.0.2.3")
    assert str(refusal(town)) == "the daemon at the address of db reports its name as n2"


def test_a_copied_identity_is_refused():
    town = create_town()
    other = town.houses["n3"].own
    copied = town.houses["n2"].own.me.identity
    other.me = replace(other.me, identity=copied)
    town.found()
    error = refusal(town)
    assert str(error) == "n3 has the same identity key as n2, so one is a clone of the other"
    assert "identity.key" in error.hint


def test_clocks_far_apart_are_refused_but_by_force():
    town = create_town()
    town.houses["n2"].skew_s = 3600
    town.found()
    error = refusal(town)
    assert str(error) == "the clock on n2 differs from this node's clock by 3600 s"
    assert error.hint == "Run NTP on all nodes, or add --force."
    forced = create_town()
    forced.houses["n2"].skew_s = 3600
    forced.found(force=True)
    forced.stand()
    assert forced.founded is not None
    assert [finding.code for finding in forced.founded.warnings] == ["clock"]


def test_clocks_a_little_apart_are_told():
    town = create_town()
    town.houses["n2"].skew_s = -5
    town.found()
    town.stand()
    assert town.founded is not None
    assert "warning: the clock on n2 differs from this node's clock by 5.0 s" in town.lines


# --- it fails whole -------------------------------------------------------------------------------


@pytest.mark.parametrize("name", ["n1", "n3"])
def test_a_full_disk_anywhere_leaves_every_node_as_it_was(name: str):
    town = create_town()
    town.houses[name].full = "No space left on device"
    town.found()
    assert str(refusal(town)) == f"{name}: No space left on device"


def test_a_node_that_never_comes_into_the_ring_undoes_all():
    town = create_town()
    town.found()
    town.stand("n1", "n3")
    assert town.error is None
    town.wait()
    assert town.lines[-1] == "still waiting for n2: is UDP port 5450 open in both directions?"
    town.wait_out()
    error = refusal(town)
    assert str(error) == "n2 did not come online: timed out after 60 s"
    assert error.exit_status == 6
    assert error.hint.startswith("Check that the UDP port on n2 is open in both directions")


@pytest.mark.parametrize(
    ("founder", "last", "level"), [((6, 7), (6, 7), 7), ((6, 7), (5, 6), 6), ((5, 6), (6, 7), 6)]
)
def test_a_cluster_is_founded_at_the_highest_level_that_all_speak(founder, last, level):
    town = create_town()
    first, *_, other = (house.own for house in town.houses.values())
    first.me, other.me = replace(first.me, features=founder), replace(other.me, features=last)
    town.found()
    town.stand()
    assert town.founded is not None and town.founded.config.level == level
    # Release 0.6 would ignore this option.
    assert dict(town.founded.config.options) == ({"watchdog_timeout": "auto"} if level == 7 else {})


def test_ring_that_no_node_reached_is_told_as_a_whole():
    town = create_town()
    town.found()
    town.stand("nobody")
    town.wait_out()
    error = refusal(town)
    assert str(error) == "the nodes did not form a cluster: timed out after 60 s"
    assert "--wait=5min" in error.hint


@pytest.mark.parametrize(
    ("old", "message"), [("n1", "upgrade all nodes to pcsx 0.6 first"), ("n2", "not compatible")]
)
def test_setup_with_a_node_before_the_last_release_is_refused(old, message, monkeypatch):
    town = create_town()
    own = town.houses[old].own
    own.me = replace(own.me, features=(1, 5))
    if old == "n1":  # an old founder has no objection to its own release
        monkeypatch.setattr("pcsx.daemon.joining.survey.FEATURES", (1, 5))
    town.found()
    assert message in str(town.error.to_json()) and town.as_it_was()
