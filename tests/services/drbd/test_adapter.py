"""The adapter for DRBD, with a `drbdsetup` and a `dmesg` that print what the test gives them."""

import os
from pathlib import Path

import pytest

from pcsx.common.health import AgentHealth, Condition
from pcsx.services.drbd.adapter import observe
from pcsx.services.ocf.instance import ObservedInstance
from pcsx.status.replica_problems import replica_problems

HANDSHAKE = "[ 51.2] drbd r0: Handshake successful: Agreed network protocol version 101\n"
SPLIT = "[ 51.3] block drbd0: helper command: /sbin/drbdadm split-brain minor-0\n"


def drbd8(role: str, disk: str, connection: str, peer_role: str, peer_disk: str) -> str:
    role, _, suspended = role.partition("/")
    return f"""exists resource name:r0 role:{role} suspended:{suspended or "no"}
exists connection name:r0 conn-name:peer connection:{connection} role:{peer_role}
exists device name:r0 volume:0 minor:0 disk:{disk}
exists peer-device name:r0 conn-name:peer volume:0 replication:Off peer-disk:{peer_disk}
exists -
"""


def drbd9(role: str, disk: str, *peers: str, quorum: str = "yes") -> str:
    """Each of *peers* is `ROLE/DISK`. The disk `client` is that of a node without one by design."""

    def state(disk: str, prefix: str) -> str:
        if disk == "client":
            return f"{prefix}disk:Diskless {prefix}client:yes"
        return f"{prefix}disk:{disk} {prefix}client:no"

    lines = [
        f"resource name:r0 role:{role} suspended:no force-io-failures:no may_promote:no",
        f"device name:r0 volume:0 minor:0 backing_dev:/dev/sdc {state(disk, '')} quorum:{quorum}",
    ]
    for id, peer in enumerate(peers, 2):
        peer_role, peer_disk = peer.split("/")
        name = f"name:r0 peer-node-id:{id} conn-name:n{id}"
        connection = "Connecting" if peer_role == "Unknown" else "Connected"
        lines += [
            f"connection {name} connection:{connection} role:{peer_role}",
            f"peer-device {name} volume:0 replication:Off {state(peer_disk, 'peer-')}",
            f"path {name} local:ipv4:192.0.2.1:7789 peer:ipv4:192.0.2.{id}:7789 established:yes",
        ]
    return "".join(f"exists {line}\n" for line in (*lines, "-"))


@pytest.fixture
def ask(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    for program in ("drbdsetup", "dmesg"):
        (tmp_path / program).write_text(f'#!/bin/sh\ncat "{tmp_path}/${{1:-log}}"\n')
        (tmp_path / program).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.defpath}")

    def call(events: str, log: str = "", show: str = "", promoted=None) -> AgentHealth:
        for name, text in (("events2", events), ("log", log), ("show", show)):
            (tmp_path / name).write_text(text)
        is_promoted = "role:Primary" in events.partition("\n")[0] if promoted is None else promoted
        return observe(ObservedInstance({"drbd_resource": "r0"}, is_promoted, 30))

    return call


@pytest.mark.parametrize(
    ("states", "serves", "is_current", "severity", "phrase"),
    [
        ("Primary UpToDate Connected Secondary UpToDate", True, True, "", "peer disk UpToDate"),
        ("Primary UpToDate Connecting Unknown Outdated", True, True, "", "peer disk Outdated"),
        ("Primary/fencing UpToDate Connecting Unknown DUnknown", False, True, "critical", "I/O"),
        ("Primary Diskless Connected Secondary UpToDate", True, False, "warning", "attach r0"),
        ("Primary Diskless Connecting Unknown DUnknown", False, False, "critical", "no disk"),
        ("Primary UpToDate StandAlone Unknown Outdated", True, True, "warning", "connect r0"),
        ("Secondary UpToDate Connected Primary UpToDate", True, True, "", "Secondary"),
        ("Secondary UpToDate Connected Secondary UpToDate", True, True, "", "Secondary"),
        ("Secondary Diskless Connected Primary UpToDate", True, False, "warning", "has failed"),
        ("Secondary Inconsistent Connected Primary UpToDate", True, False, "warning", "resync"),
        ("Secondary UpToDate Connecting Unknown DUnknown", True, False, "warning", "link is down"),
        # A former primary remembers that its peer was outdated, but that one may have been forced.
        ("Secondary UpToDate Connecting Unknown Outdated", True, False, "warning", "link is down"),
        ("Secondary Consistent Connecting Unknown DUnknown", True, False, "warning", "newer data"),
    ],
)
def test_disk_and_connection_states_count(ask, states, serves, is_current, severity, phrase):
    health = ask(drbd8(*states.split()))
    assert (health.replica["serves"], health.replica["is_current"]) == (serves, is_current)
    assert health.severity == severity and phrase in health.text


def test_a_resource_that_is_down_or_in_another_role_does_not_serve(ask):
    assert ask("exists -\n").replica == {"serves": False, "is_current": False}
    for role, promoted in (("Primary", False), ("Secondary", True)):
        events = drbd8(role, "UpToDate", "Connected", "Secondary", "UpToDate")
        assert ask(events, promoted=promoted).replica["serves"] is False


@pytest.mark.parametrize(
    ("second_role", "link", "is_split"),
    [
        ("Primary", "Connecting Unknown DUnknown", True),
        ("Primary", "Connected Primary UpToDate", False),
        ("Secondary", "Connecting Unknown DUnknown", False),
    ],
)
def test_two_primaries_without_a_link_are_split(ask, second_role, link, is_split):
    instances = [
        {
            "id": "r0",
            "nodes": [node],
            "pending": "",
            "role": "Promoted" if role == "Primary" else "Unpromoted",
            "replica": ask(drbd8(role, "UpToDate", *link.split())).replica,
        }
        for node, role in (("n1", "Primary"), ("n2", second_role))
    ]
    kinds = [problem["kind"] for problem in replica_problems(instances)]
    assert ("replicas-split" in kinds) == is_split


def test_one_stale_volume_is_enough(ask):
    events = drbd8("Secondary", "UpToDate", "Connected", "Primary", "UpToDate")
    second = "exists device name:r0 volume:1 minor:1 disk:Inconsistent\n"
    second += "exists peer-device name:r0 conn-name:peer volume:1 peer-disk:UpToDate\n"
    assert ask(events + second).replica["is_current"] is False


@pytest.mark.parametrize(
    ("log", "is_split"),
    [
        (HANDSHAKE + SPLIT, True),
        (SPLIT.replace("block drbd0", "drbd r0/0 drbd0 n2"), True),
        (HANDSHAKE + SPLIT + HANDSHAKE.replace("r0", "r01"), True),
        (HANDSHAKE + SPLIT + HANDSHAKE, False),
        (HANDSHAKE + SPLIT.replace("drbd0", "drbd01"), False),
        (HANDSHAKE + SPLIT.replace("split-brain", "initial-split-brain"), False),
        ("", False),
    ],
)
def test_only_an_unresolved_split_brain_of_this_resource_is_named(ask, log, is_split):
    health = ask(drbd8("Secondary", "UpToDate", "StandAlone", "Unknown", "Outdated"), log)
    assert ("--discard-my-data r0" in health.text) is is_split
    assert health.severity == ("critical" if is_split else "warning")


@pytest.mark.parametrize(
    ("events", "expected"),
    [
        (drbd9("Secondary", "UpToDate", "Primary/UpToDate", "Unknown/DUnknown"), "current"),
        (drbd9("Secondary", "UpToDate", "Secondary/UpToDate", "Unknown/DUnknown"), ""),
        (drbd9("Secondary", "UpToDate", "Secondary/UpToDate", "Unknown/Outdated"), "current"),
        (drbd9("Secondary", "client", "Primary/UpToDate"), "current excluded"),
        (drbd9("Secondary", "client", "Secondary/Inconsistent"), "excluded"),
    ],
)
def test_a_secondary_of_drbd_9_is_current_unless_a_lost_peer_may_have_written(
    ask, events, expected
):
    state = ask(events).replica
    assert [key for key in ("current", "excluded") if state[f"is_{key}"]] == expected.split()


@pytest.mark.parametrize(
    ("setting", "peers", "is_vital"),
    [
        ("", ("Secondary/UpToDate",), False),
        ("majority", ("Secondary/UpToDate",), True),
        ("majority", ("Secondary/UpToDate", "Secondary/client"), False),
        ("majority", ("Secondary/UpToDate", "Unknown/client"), True),
        ("all", ("Secondary/UpToDate", "Secondary/UpToDate"), True),
        ("2", ("Secondary/UpToDate", "Secondary/UpToDate"), False),
    ],
)
def test_a_node_is_vital_if_the_others_need_it_for_the_quorum(ask, setting, peers, is_vital):
    show = setting and f"resource r0 {{\n  options {{\n    quorum  \t{setting};\n  }}\n}}\n"
    assert ask(drbd9("Primary", "UpToDate", *peers), show=show).replica["is_vital"] is is_vital


def test_a_primary_without_quorum_does_not_serve(ask):
    health = ask(drbd9("Primary", "UpToDate", "Unknown/DUnknown", quorum="no"))
    assert health.replica["serves"] is False and "quorum" in health.text


@pytest.mark.parametrize(("peer_disk", "is_vital"), [("Diskless", True), ("UpToDate", False)])
def test_a_secondary_is_vital_to_a_primary_without_a_disk(ask, peer_disk, is_vital):
    health = ask(drbd8("Secondary", "UpToDate", "Connected", "Primary", peer_disk))
    assert health.replica["is_vital"] is is_vital


@pytest.mark.parametrize("kilobytes", [0, 64])
def test_blocks_that_a_verification_has_found_to_differ_are_reported(ask, kilobytes: int):
    events = drbd8("Secondary", "UpToDate", "Connected", "Primary", "UpToDate")
    health = ask(events.replace("Off", f"Established out-of-sync:{kilobytes}"))
    assert bool(health.severity) == ("blocks differ" in health.text) == bool(kilobytes)


@pytest.mark.parametrize(
    ("role", "is_suspended"),
    [("Primary/fencing", True), ("Primary", False), ("Secondary/user", False)],
)
def test_primary_that_holds_back_writes_reports_the_suspension(ask, role, is_suspended):
    health = ask(drbd8(role, "UpToDate", "Connecting", "Unknown", "DUnknown"))
    assert (Condition.SUSPENDED in health.conditions) == is_suspended


@pytest.mark.parametrize(("peer_disk", "is_reported"), [("Outdated", True), ("UpToDate", False)])
def test_single_copy_is_reported_before_the_other_instance_has_started(ask, peer_disk, is_reported):
    health = ask(drbd8("Primary", "UpToDate", "Connected", "Secondary", peer_disk))
    primary = {"id": "r0", "nodes": ["n1"], "role": "Promoted", "pending": ""}
    problems = replica_problems([primary | {"replica": health.replica}])
    assert any("only one up-to-date copy" in problem["text"] for problem in problems) == is_reported
