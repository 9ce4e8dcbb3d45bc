"""Each fault that a command refuses is refused on every other way in, unless it is forced."""

import pytest

from tests.change.every_way_in_support import DEFINE, FAULTS, START, store, with_text
from tests.change.support import LiveShell, live
from tests.shell.support import Shell, shell

__all__ = ["live", "shell"]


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
