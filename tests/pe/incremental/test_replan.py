"""An incremental plan after a change equals the plan that is computed from scratch."""

import random
from copy import deepcopy
from dataclasses import fields, make_dataclass
from datetime import timedelta

import pytest
from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.properties.cluster_options import ClusterOptions
from pcsx.pe.incremental import local_features
from pcsx.pe.incremental.replan import Replanner
from pcsx.pe.schedule import schedule
from pcsx.pe.simulation.simulate import carry_out
from tests.fuzz.edits import happen
from tests.fuzz.scheduler import random_cluster
from tests.outside import SCHEDULER_CASES, needs_scheduler_cases
from tests.pe import small
from tests.pe.small import NOON


def _follow(cib: Cib, seed: int, edits: int) -> int:
    """Let *edits* things happen to *cib*, compare every decision, return how many were local."""
    rng = random.Random(seed)
    replanner = Replanner()
    wall = NOON
    local = 0
    replanner.plan(cib, wall, changed=None)
    for step in range(edits):
        if rng.random() < 0.5:  # in place, as a worker does, or another document
            changed = happen(rng, cib.tree)
            cib = Cib(cib.tree)
        else:
            tree = deepcopy(cib.tree)
            if (changed := happen(rng, tree)) is not None:
                changed = frozenset(s.get("uname", "") for s in tree.iterfind("status/node_state"))
            cib = Cib(tree)
        wall += timedelta(seconds=rng.choice((0, 1, 50)))
        planned = replanner.plan(cib, wall, changed=changed)
        local += replanner.was_incremental
        assert planned == schedule(cib, wall), (seed, step)
    return local


def _settled(cib: Cib) -> Cib:
    """Return *cib* after all that was to be done is done."""
    for _ in range(4):
        cib = carry_out(cib, schedule(cib, NOON), wall=NOON).cib
    return cib


@pytest.mark.parametrize("seed", range(28, 46))
def test_a_decision_on_what_was_touched_is_the_decision_on_all(seed: int) -> None:
    cib = random_cluster(seed, most=14)
    _follow(_settled(cib) if seed % 3 else cib, seed, 6)


def _plain() -> Cib:
    names = [f"r{n}" for n in range(12)]
    cib = small.cluster(
        "".join(small.primitive(name, ops="monitor=10s") for name in names),
        nodes="a b c",
        constraints='<rsc_colocation id="k" rsc="r1" with-rsc="r2" score="100"/>'
        '<rsc_order id="o" first="r3" then="r4"/>',
        histories={node: "".join(map(small.stopped, names)) for node in "abc"},
    )
    return _settled(cib)


def test_most_of_what_happens_in_a_settled_cluster_is_decided_in_a_part() -> None:
    assert sum(_follow(_plain(), seed, 5) for seed in range(6)) > 8


def test_resource_that_stops_on_a_node_in_maintenance_is_reported_as_managed_again() -> None:
    cib = _plain()
    (node,) = cib.tree.xpath("//node[@uname='a']")
    block = etree.SubElement(node, "instance_attributes", id="repair")
    etree.SubElement(block, "nvpair", id="repair-on", name="maintenance", value="true")
    cib = _settled(Cib(cib.tree))
    replanner = Replanner()
    replanner.plan(cib, NOON, changed=None)
    scope = min(scope for scope in replanner.unmanaged if scope.startswith("r"))
    tree = deepcopy(cib.tree)
    (history,) = tree.xpath(f"//node_state[@uname='a']//lrm_resource[@id='{scope[:-2]}']")
    history.getparent().remove(history)
    replanner.plan(Cib(tree), NOON, changed=frozenset("a"))
    assert scope not in replanner.unmanaged and "@a" in replanner.unmanaged


def _is_local(cib: Cib) -> bool:
    replanner = Replanner()
    replanner.plan(cib, NOON, changed=None)
    replanner.plan(cib, NOON, changed=frozenset("a"))
    return replanner.was_incremental


@pytest.mark.parametrize(
    ("parent", "xml"),
    [
        ("configuration", "<spreading/>"),
        (".//constraints", '<rsc_spread id="s" rsc="r5"/>'),
        (".//constraints", '<rsc_location id="l" rsc="r5" node="a" score="1" rack="2"/>'),
        (".//constraints", '<rsc_location id="l" rsc-pattern="r5" node="a" score="1"/>'),
        (".//primitive", '<meta_attributes id="m"><nvpair id="p" name="rack"/></meta_attributes>'),
    ],
)
def test_an_unknown_feature_gets_the_full_run(parent: str, xml: str) -> None:
    tree = deepcopy(_plain().tree)
    assert _is_local(Cib(deepcopy(tree)))
    tree.find(parent).append(etree.fromstring(xml))
    assert not _is_local(Cib(tree))


def test_a_new_cluster_option_gets_the_full_run_unless_it_has_its_default(monkeypatch) -> None:
    newer = make_dataclass("Newer", [("spread", bool, False)])
    monkeypatch.setattr(local_features, "DEFAULTS", newer())
    assert local_features.uses_only_local_features(_plain(), newer())
    assert not local_features.uses_only_local_features(_plain(), newer(spread=True))


@needs_scheduler_cases
def test_incremental_and_full_plans_agree_on_the_golden_clusters() -> None:
    files = sorted((SCHEDULER_CASES / "xml").iterdir())
    for seed, file in enumerate(files[::40]):
        if file.stat().st_size < 100_000:
            _follow(Cib.from_bytes(file.read_bytes()), seed, 3)


def test_every_cluster_option_is_classified_for_partial_plans() -> None:
    """An option that is in neither list would silently turn partial plans off once it is set."""
    needs_full_run = {
        "shutdown_lock",
        "shutdown_lock_limit_ms",
        "fence_remote_without_quorum",
        "placement_strategy",
    }
    unlisted = {field.name for field in fields(ClusterOptions)} - local_features._LOCAL_OPTIONS
    assert unlisted == needs_full_run, (
        "Add the new option here or in pe/incremental/local_features.py."
    )
