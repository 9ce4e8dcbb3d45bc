"""How the executor fetches the metadata of agents."""

from datetime import UTC, datetime
from itertools import count

from pcsx.agents.invoke import Host
from pcsx.agents.metadata import AgentDescription
from pcsx.agents.types import Exit
from pcsx.cib.document import Cib
from pcsx.cib.resources.agents import agents_of
from pcsx.daemon.effects import Spawn
from pcsx.daemon.events import ChildExited
from pcsx.daemon.executor.agent_metadata import RETRY_MS, MetadataEffect, MetadataReader
from pcsx.values import Now, Tick

A, B, C = (("ocf", "heartbeat", name) for name in "ABC")
XML = b"<resource-agent name='A'/>"


def at(ms: int) -> Now:
    return Now(ms, datetime(2026, 1, 1, tzinfo=UTC))


def metadata_reader() -> tuple[MetadataReader, dict[tuple[str, str, str], AgentDescription]]:
    known: dict[tuple[str, str, str], AgentDescription] = {}
    return MetadataReader(Host(python="p"), children=count(1), metadata=known), known


def asked(effects: list[MetadataEffect]) -> list[str]:
    return [e.invocation.argv[0].rpartition("/")[2] for e in effects if isinstance(e, Spawn)]


def test_two_are_asked_at_a_time_and_each_once():
    reader, known = metadata_reader()
    assert asked(reader.set_wanted((A, B, C), at(0))) == ["A", "B"]
    assert reader.set_wanted((A, B, C), at(1)) == []
    assert asked(reader.step(ChildExited(1, Exit(code=0, stdout=XML)), at(2))) == ["C"]
    assert A in known
    assert reader.set_wanted((A, B, C), at(3)) == []


def test_who_does_not_answer_is_asked_again_later():
    reader, known = metadata_reader()
    reader.set_wanted((A,), at(0))
    for exit in (Exit(code=1), Exit(errno=2), Exit(code=0, stdout=b"?"), Exit(code=0)):
        [note] = reader.step(ChildExited(1, exit), at(10))
        assert "has no valid metadata" in str(note)
        assert reader.deadline_ms == 10 + RETRY_MS
        reader.set_wanted((), at(10))
        reader, known = metadata_reader()
        reader.set_wanted((A,), at(0))
    reader.step(ChildExited(1, Exit(code=1)), at(10))
    assert reader.step(Tick(), at(RETRY_MS)) == []
    assert asked(reader.step(Tick(), at(RETRY_MS + 10))) == ["A"]
    assert known == {}


def test_units_and_what_is_not_wanted_any_more_are_not_asked():
    reader, _ = metadata_reader()
    assert reader.set_wanted((("systemd", "", "x"),), at(0)) == []
    reader.set_wanted((A, B, C), at(0))
    reader.set_wanted((A, B), at(0))
    assert reader.step(ChildExited(1, Exit(code=0, stdout=XML)), at(1)) == []


def test_the_agents_of_a_document_are_those_of_its_resources_and_templates():
    cib = Cib.from_bytes(
        b"""<cib><configuration><resources>
        <template id="t" class="ocf" provider="heartbeat" type="B"/>
        <primitive id="x" template="t"/>
        <group id="g"><primitive id="y" class="systemd" type="nginx"/></group>
        <primitive id="z" class="ocf" provider="heartbeat" type="B"/>
        </resources></configuration></cib>"""
    )
    assert agents_of(cib) == (("ocf", "heartbeat", "B"), ("systemd", "", "nginx"))
    assert agents_of(Cib.from_bytes(b"<cib/>")) == ()
