"""Completion and highlighting follow the expected type and agent metadata, and never raise."""

import json
from pathlib import Path

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from pcsx import cli
from pcsx.cib.document import Cib
from pcsx.cib.editable import unseal
from pcsx.shell.agents.lookup import Agents
from pcsx.shell.completion.complete import LineAdviser
from pcsx.shell.completion.facts import CompletionFacts
from pcsx.shell.completion.marks import Marker, MarkKind
from pcsx.shell.completion.typed import is_unfinished, typed_lines
from pcsx.shell.core.run import Run
from pcsx.shell.core.tree import Tree
from pcsx.shell.core.usage import grammar
from tests.shell.support import AGENTS

DOCUMENT = b"""<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0"
 admin_epoch="0"><configuration><crm_config/><nodes><node id="1" uname="n1"/></nodes><resources>
 <primitive id="free" class="ocf" provider="test" type="Service"/>
 <group id="g"><primitive id="inside" class="ocf" provider="test" type="Stateful"/></group>
 <primitive id="power" class="stonith" type="fence_test"/>
 </resources><constraints><rsc_location id="l" rsc="g" node="n1" score="5"/></constraints>
 </configuration><status/></cib>"""
CONFIGURE = ("configure",)


@pytest.fixture
def adviser(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> LineAdviser:
    """Return an adviser on a small document."""
    path = tmp_path / "agents.json"
    path.write_text(json.dumps(AGENTS))
    monkeypatch.setenv("PCSX_AGENT_METADATA", str(path))
    facts = CompletionFacts(agents=Agents(Run([])))
    facts.load(unseal(Cib.from_bytes(DOCUMENT)), {"n1": "online"})
    return LineAdviser(Tree(cli.root), facts)


def offers(adviser: LineAdviser, path: tuple[str, ...], text: str) -> dict[str, str]:
    found = adviser.advise(path, text, may_query=True).offers
    return {offer.text: offer.meaning for offer in found}


def errors(adviser: LineAdviser, path: tuple[str, ...], text: str) -> dict[str, str]:
    marks = Marker(adviser.tree, adviser.facts).marks(path, text)
    return {text[m.start : m.end]: m.why for m in marks if m.kind is not MarkKind.COMMAND}


def test_parameters_come_from_the_agent_the_required_first(adviser: LineAdviser) -> None:
    found = offers(adviser, CONFIGURE, "primitive p ocf:test:Service params ")
    assert next(iter(found)) == "path="
    assert found["path="].startswith("* string")
    assert found["level="] == "integer [3]  "


def test_required_parameters_are_shown_until_they_are_given(adviser: LineAdviser) -> None:
    line = "primitive p ocf:test:Service "
    assert adviser.advise(CONFIGURE, line, may_query=True).missing == ("path",)
    assert adviser.advise(CONFIGURE, line + "path=/x ", may_query=True).missing == ()


@pytest.mark.parametrize(
    ("path", "line", "ids"),
    [
        (CONFIGURE, "colocation c inf: ", {"free", "g", "power"}),
        (CONFIGURE, "group h ", {"free"}),
        (CONFIGURE, "clone c ", {"free", "g"}),
        (CONFIGURE, "location x g 100: ", {"n1"}),
        (("node",), "standby ", {"n1"}),
        (("stonith",), "enable ", {"power"}),
        (("constraint",), "delete ", {"l"}),
        ((), "resource move ", {"free", "g", "inside", "power"}),
        (("cib",), "/resource group delete ", {"g"}),
    ],
)
def test_ids_are_offered_of_the_fitting_kind_only(
    adviser: LineAdviser, path: tuple[str, ...], line: str, ids: set[str]
) -> None:
    known = {*adviser.facts.objects, *adviser.facts.nodes}
    assert {text.rstrip(":") for text in offers(adviser, path, line)} & known == ids


@pytest.mark.parametrize(
    ("line", "values"),
    [
        ("property stonith-enabled=", {"true", "false"}),
        ("primitive p ocf:test:Stateful op monitor role=", {"Promoted", "Started"}),
        ("primitive p ocf:test:Service level=", {"3"}),
    ],
)
def test_values_are_offered_by_type(adviser: LineAdviser, line: str, values: set[str]) -> None:
    found = {text.partition("=")[2] for text in offers(adviser, CONFIGURE, line)}
    assert values <= found


def test_a_node_is_offered_with_its_state(adviser: LineAdviser) -> None:
    assert offers(adviser, ("node",), "standby ") == {"n1": "online"}


def test_the_current_argument_stands_out_in_the_synopsis(adviser: LineAdviser) -> None:
    parts = adviser.advise(CONFIGURE, "location x g 100: ").synopsis
    assert [text.strip() for text, now in parts if now] == ["NODE"]


@pytest.mark.parametrize(
    ("path", "line", "wrong"),
    [
        ((), "resorce ", "resorce"),
        (CONFIGURE, "location x nosuch 100: n1 ", "nosuch"),
        (CONFIGURE, "location x g 100: n9 ", "n9"),
        (CONFIGURE, "group h l ", "l"),
        (("resource",), "move nosuch ", "nosuch"),
        (CONFIGURE, "property stonith-enabled=maybe ", "stonith-enabled=maybe"),
        (CONFIGURE, "property no-such=1 ", "no-such=1"),
    ],
)
def test_unknown_words_ids_and_values_are_marked(
    adviser: LineAdviser, path: tuple[str, ...], line: str, wrong: str
) -> None:
    assert list(errors(adviser, path, line)) == [wrong]


def test_the_word_being_typed_is_not_wrong_yet(adviser: LineAdviser) -> None:
    assert errors(adviser, CONFIGURE, "location x nosu") == {}


def test_id_defined_on_another_pasted_line_is_known(adviser: LineAdviser) -> None:
    text = "group h new\nprimitive new ocf:test:Stateful\nlocation x h 1: n1\n"
    assert errors(adviser, (), text) == {}


def test_a_timeout_below_the_advised_one_is_a_warning_that_says_why(adviser: LineAdviser) -> None:
    line = "primitive p ocf:test:Service op start timeout=3s "
    offers(adviser, CONFIGURE, line)  # the menu asks the agent; marks never do
    marks = Marker(adviser.tree, adviser.facts).marks(CONFIGURE, line)
    assert [(m.kind, m.why) for m in marks if m.why] == [
        (MarkKind.WARNING, "ocf:test:Service recommends at least 30s for start")
    ]


def test_every_usage_of_the_tree_is_a_grammar() -> None:
    for path, command in Tree(cli.root).walk():
        usage = str(getattr(command, "usage_text", ""))
        read = grammar(usage).read(())
        assert not usage or read.expected, path


def test_sections_may_come_in_any_order_and_again() -> None:
    read = grammar("ID [meta NAME=VALUE... | op OPERATION [NAME=VALUE]...]...").read(
        ["a", "op", "start", "x=1", "meta", "y=2", "op", "stop"]
    )
    assert all(read.items_by_word)
    assert read.is_complete


def test_a_line_goes_on_after_a_backslash_and_in_an_open_quote() -> None:
    assert [is_unfinished(text) for text in ("a \\", "a 'b", 'a "b\n', "a", "a 'b'")] == [
        True,
        True,
        True,
        False,
        False,
    ]
    (line,) = typed_lines("a \\\n b")
    assert line.texts == ["a", "b"]


TEXT = st.text(
    st.sampled_from("ab g\n\\'\"=:/?#-[](){}|@.$éprimitive location 100 --force inf"), max_size=40
)


@settings(
    max_examples=150, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture]
)
@example(text="/p/", lead="")
@given(text=TEXT, lead=st.sampled_from(["", "primitive p ocf:test:Service ", "resource create "]))
def test_no_text_makes_advice_or_marks_fail(adviser: LineAdviser, text: str, lead: str) -> None:
    for path in ((), CONFIGURE, ("resource", "group")):
        advice = adviser.advise(path, lead + text, may_query=True)
        assert 0 <= advice.start <= len(lead + text)
        for mark in Marker(adviser.tree, adviser.facts).marks(path, lead + text):
            assert 0 <= mark.start < mark.end <= len(lead + text)
