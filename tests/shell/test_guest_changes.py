"""Changes to a guest that would lose its data or leave it stopped, and its health checks."""

from types import SimpleNamespace
from xml.sax.saxutils import quoteattr

import pytest

from pcsx.change.facts import PendingChange
from pcsx.cib.edit import checks, resources
from pcsx.cib.resources.health_checks import configured, from_words
from pcsx.cib.sections import section_bytes
from pcsx.pe.health.checks import HOLD_PREFIX, steady_since
from pcsx.pe.read.working_set import working_set
from pcsx.services.vm.rules import check_guests
from pcsx.tools.call import ToolCall, answer
from pcsx.tools.exits import OK, UNSAFE
from pcsx.tools.port import ToolFacts
from tests.pe import small
from tests.shell.guest_changes_support import definition


def cluster(xml: str, attributes: str = ""):
    """Return a cluster whose host has 8 MiB, and runs vm1 with 4 MiB."""
    guest = (
        '<primitive id="vm1" class="ocf" provider="pcsx" type="vm"><instance_attributes id="p">'
        f'<nvpair id="d" name="definition" value={quoteattr(xml)}/></instance_attributes>'
        "</primitive>"
    )
    history = small.history("vm1", small.operation("vm1", "start", 2), agent="ocf pcsx vm")
    attributes += " pcsx-memory=8 pcsx-memory-vm1=4"
    return small.cluster(guest, nodes="a", attributes={"a": attributes}, histories={"a": history})


@pytest.mark.parametrize(
    ("old", "new", "codes"),
    [
        (definition(), definition("/base"), ["replaces-disk"]),
        (definition(device="cdrom"), definition("/other.iso", device="cdrom"), []),
        (definition(), definition(size_mib=8), []),
        (definition(), definition(size_mib=9), ["cannot-start"]),
        (definition(), "<domain", []),
    ],
)
def test_harmful_definition_needs_force(old: str, new: str, codes: list[str]):
    base = cluster(old)
    changed = resources.update(base, "vm1", instance={"definition": new}, meta={})
    assert [
        finding.force
        for finding in check_guests(PendingChange(base, changed, SimpleNamespace(wall=small.NOON)))
    ] == codes


@pytest.mark.parametrize("attributes", ["", f"{HOLD_PREFIX}vm1=true", "#waits-for-storage=vm1"])
def test_agent_or_storage_suspends_the_health_checks_of_a_guest(attributes: str):
    cib = checks.add(cluster(definition(), attributes), "vm1", from_words(["tcp://192.0.2.9:22"]))
    work = working_set(cib, small.NOON)
    call = steady_since(work, configured(cib)[0], work.nodes[0])
    assert call == (None if attributes else 2)


@pytest.mark.parametrize(("options", "status"), [((), UNSAFE), (("--force",), OK)])
def test_cibadmin_needs_force_to_load_an_earlier_disk_image(options, status):
    cib = cluster(definition())
    saved = section_bytes(cluster(definition("/base")), "resources")
    facts = ToolFacts("a", (), True, cib, lambda: cib, tuple)
    words = ("--replace", "--xml-text", saved.decode(), *options)
    assert answer(ToolCall("cibadmin", words, {}, facts)).status == status
