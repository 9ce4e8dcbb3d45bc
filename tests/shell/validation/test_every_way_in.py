"""Each fault that a command refuses is refused on every other way in, unless it is forced."""

from __future__ import annotations

import pytest

from pcsx.cib.editable import seal, unseal
from pcsx.shell.crm import Workspace, read
from tests.shell.support import Shell, shell
from tests.shell.validation.support import LiveShell, live

__all__ = ["live", "shell"]

SERVICE = "ocf:test:Service"
STATEFUL = "ocf:test:Stateful"
IP = "ocf:heartbeat:IPaddr2"
START = f"""
primitive a {SERVICE} params path=/a
primitive b {STATEFUL}
primitive c {STATEFUL}
primitive d {STATEFUL}
primitive bmc stonith:fence_test params ip=192.0.2.101
group pair b c
clone copies d
order first a copies
"""
NEW = f"resource create x {SERVICE} path=/x"
DEFINE = f"primitive x {SERVICE} params path=/x"
FAULTS = {
    "agent": ("resource create x ocf:test:Servic", "primitive x ocf:test:Servic"),
    "parameter": (f"{NEW} levl=1", f"{DEFINE} levl=1"),
    "missing": (f"resource create x {SERVICE}", f"primitive x {SERVICE}"),
    "removed": ("resource update a path=", f"primitive a {SERVICE}"),
    "empty": (f"{NEW} level=", f'{DEFINE} level=""'),
    "duplicate": (f"{NEW} level=1 level=2", f"{DEFINE} level=1 level=2"),
    "two sets": (f"{NEW} meta x=1 meta x=2", f"{DEFINE} meta x=1 meta x=2"),
    "unique": (f"resource create x {SERVICE} path=/a", f"primitive x {SERVICE} params path=/a"),
    "operation": (f"{NEW} op moniter interval=9s", f"{DEFINE} op moniter interval=9s"),
    "added operation": (
        "resource op add a moniter interval=9s",
        f"primitive a {SERVICE} params path=/a op moniter interval=9s",
    ),
    "updated operation": (
        "resource update a op moniter interval=9s",
        f"primitive a {SERVICE} params path=/a op moniter interval=9s",
    ),
    "operation option": (f"{NEW} op start timout=9s", f"{DEFINE} op start timout=9s"),
    "operation twice": (
        f"{NEW} op monitor interval=9 op monitor interval=9s",
        f"{DEFINE} op monitor interval=9 op monitor interval=9s",
    ),
    "duration": (f"{NEW} op start timeout=1,5s", f"{DEFINE} op start timeout=1,5s"),
    "boolean": (f"{NEW} meta is-managed=flase", f"{DEFINE} meta is-managed=flase"),
    "promotable": (
        "resource create x ocf:test:Newer promotable",
        "primitive x ocf:test:Newer\nclone y x meta promotable=true",
    ),
    "device": ("stonith create x fence_test", "primitive x stonith:fence_test"),
    "property value": ("property set stonith-enabled=flase", "property stonith-enabled=flase"),
    "property name": ("property set stonith-enabeld=false", "property stonith-enabeld=false"),
    "property of cluster": ("property set cluster-name=x", "property cluster-name=x"),
    "watchdog": ("property set stonith-watchdog-timeout=9", "property stonith-watchdog-timeout=9"),
    "default": ("resource defaults update priority=high", "rsc_defaults priority=high"),
    "node": ("constraint location a prefers n3", "location l a 5: n3"),
    "inside clone": ("constraint colocation add a with d", "colocation l inf: a d"),
    "order in group": ("constraint order b then c", "order l b c"),
    "order twice": ("constraint order a then copies", "order l a copies"),
    "order loop": ("constraint order copies then a", "order l copies a"),
    "level": ("stonith level add 1 n3 bmc", "fencing_topology n3: bmc"),
    "bad address": (f"resource create x {IP} ip=192.0.2.300", f"primitive x {IP} ip=192.0.2.300"),
    "node's address": (f"resource create x {IP} ip=192.0.2.2", f"primitive x {IP} ip=192.0.2.2"),
}


def with_text(cib, text: str):
    workspace = Workspace(unseal(cib))
    workspace.define(read(text), replace=True)
    return seal(cib, workspace.root)


def as_xml(live: LiveShell, text: str) -> str:
    return live.file(with_text(live.cib, text).to_bytes().decode())


WAYS = {
    "apply": lambda live, text: f"apply {live.file(text)}",
    "ansible": lambda live, text: f"--json --idempotent --update apply {live.file(text)}",
    "apply xml": lambda live, text: f"apply {as_xml(live, text)}",
    "config load": lambda live, text: f"config load {live.file(text)}",
    "configure": lambda live, text: f"configure load update {live.file(text)}",
    "shell": lambda live, text: "shell " + live.file(f"configure\nload update {aside(live, text)}"),
    "cib-push": lambda live, text: f"cluster cib-push {as_xml(live, text)}",
}


def aside(live: LiveShell, text: str) -> str:
    path = live.path.with_name("aside.crm")
    path.write_text(text)
    return str(path)


def store(live: LiveShell, text: str) -> None:
    live.cluster._cib = with_text(live.cib, text)


@pytest.mark.parametrize("fault", FAULTS)
def test_command_refuses_fault(live: LiveShell, fault: str):
    store(live, START)
    before = live.cib
    assert (live(FAULTS[fault][0]).status, live.cib) == (1, before)


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize(
    "way", ["apply", *(pytest.param(way, marks=pytest.mark.slow) for way in list(WAYS)[1:])]
)
def test_text_with_fault_is_refused_unless_forced(live: LiveShell, way: str, fault: str):
    store(live, START)
    before = live.cib
    line = WAYS[way](live, FAULTS[fault][1])
    assert (live(line).status, live.cib) == (1, before)
    live.must(f"--force {line}")
    assert live.cib.sections != before.sections


@pytest.mark.parametrize("way", WAYS)
def test_stored_faults_do_not_block_other_changes(live: LiveShell, way: str):
    faulty = f"{DEFINE} levl=1 colour=2 meta is-managed=flase op moniter interval=9s"
    store(live, f"{START}{faulty}\nproperty stonith-enabeld=1\nlocation l a 5: n3")
    live.must(WAYS[way](live, faulty.replace("colour=2", "level=4")))
    assert b'name="level"' in live.cib.to_bytes()
    assert live(WAYS[way](live, f"{faulty} op stat timeout=9s")).status == 1


def test_renamed_resource_keeps_its_faults(live: LiveShell):
    store(live, f"{DEFINE} levl=1 level=1 level=2 meta is-managed=flase op moniter interval=9s")
    live.must("configure rename x y")
    assert live.ids("primitive") == ["y"]


@pytest.mark.parametrize(
    "text", ["property batch-limit=1 batch-limit=2", f"{DEFINE} op start timeout=40s timeout=50s"]
)
def test_option_with_two_values_is_refused(live: LiveShell, text: str):
    store(live, "property batch-limit=3")
    ran = live(f"apply {live.file(text)}")
    assert ran.status == 1 and "more than once" in ran.err


def test_valid_variants_are_accepted(live: LiveShell):
    text = (
        f"{DEFINE} params 2: level=1 params 1: level=2 op monitor interval=9s OCF_CHECK_LEVEL=10\n"
        "property $id=agents hana_site=1\n"
        "property cluster-name=other cluster-uuid=1 dc-version=2"
    )
    live.must(f"apply {live.file(text)}")


def test_restored_backup_keeps_its_faults_with_warnings(live: LiveShell):
    empty = live.cib
    store(live, f"{DEFINE} meta is-managed=flase op moniter interval=9s")
    live.must(f"config backup {live.path}")
    live.cluster._cib = empty
    ran = live(f"config restore {live.path}")
    assert (ran.status, live.ids("primitive")) == (0, ["x"])
    assert "moniter" in ran.err and "flase" in ran.err


def test_configure_on_a_file_accepts_agents_of_other_machines_but_no_typo(shell: Shell):
    shell.must("configure primitive disk ocf:linbit:drbd")
    assert shell("configure primitive x ocf:test:Servic").status == 1
