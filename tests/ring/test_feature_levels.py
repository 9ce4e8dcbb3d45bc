"""Feature levels: which ranges are compatible, and the level of a configuration without one."""

import ast
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

import pcsx
from pcsx.common.releases import OLDEST_LEVEL
from pcsx.ring import feature_levels
from pcsx.ring.config import RingConfig
from pcsx.ring.feature_levels import FEATURES, level_mismatch, speaks
from pcsx.ring.port import Verdict
from pcsx.ring.ring import Ring
from tests.released.tree import RELEASED_VERSION
from tests.ring.world import World, config_of

CONFIG = config_of(3)
levels = st.integers(1, 9)


@given(levels, levels, levels)
def test_only_a_misfit_has_a_reason(lowest: int, more: int, level: int) -> None:
    features = (lowest, lowest + more - 1)
    assert (level_mismatch(features, level) == "") == speaks(features, level)


def test_configuration_without_a_level_has_the_lowest() -> None:
    stored = replace(CONFIG, level=1).to_bytes()
    assert b"level" not in stored and RingConfig.from_bytes(stored).level == 1
    higher = replace(CONFIG, level=7)
    assert RingConfig.from_bytes(higher.to_bytes()) == higher


@pytest.mark.parametrize("level", [0, -1, "2", 1.5, None])
def test_invalid_level_is_refused(level: object) -> None:
    with pytest.raises(ValueError, match="feature level"):
        RingConfig.from_bytes(replace(CONFIG, level=level).to_bytes())  # type: ignore[arg-type]


def test_level_cannot_be_set_by_hand() -> None:
    world = World(3, 3, config=replace(CONFIG, level=2), machine=partial(Ring, features=(1, 2)))
    world.start()
    world.settle()
    world.run(1000)
    leader = world.leader()
    assert leader is not None
    base = world.machine(leader).log.voters.newest
    refused = world.reconfigure(leader, replace(base, level=3))
    world.run(300)
    assert "is raised automatically" in world.sites[leader].proposed[refused].refusal
    taken = world.reconfigure(leader, replace(base, level=1, profile="vm"))
    world.run(300)
    assert world.sites[leader].proposed[taken].index
    assert (
        world.machine(leader).log.committed_config.level,
        world.machine(leader).log.committed_config.profile,
    ) == (2, "vm")


def test_program_without_the_level_never_leads_and_ends() -> None:
    config = replace(CONFIG, level=2)
    old = partial(Ring, features=(1, 1))
    world = World(3, 3, config=config, machine=old, keep_effects=True)
    world.start()
    world.run(10_000)
    assert world.leader() is None
    for site in world.sites.values():
        verdicts = [each for each in site.effects if isinstance(each, Verdict)]
        assert [each.kind for each in verdicts] == ["VERSION"]


def test_only_the_last_release_is_a_peer() -> None:
    releases = (RELEASED_VERSION, pcsx.__version__)
    assert tuple(int(version.split(".")[1]) for version in releases) == FEATURES


def test_no_feature_waits_for_a_level_that_every_peer_has() -> None:
    constants = (vars(feature_levels) | vars(pcsx.common.releases)).items()
    reached = [name for name, value in constants if type(value) is int and value <= OLDEST_LEVEL]
    assert reached == ["OLDEST_LEVEL"], "delete the constant, and the code for lower levels"


def unnamed_level_conditions(source: str) -> list[str]:
    """Return the comparisons of a feature level with a number or with `OLDEST_LEVEL`."""
    conditions = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Compare):
            sides = [ast.unparse(side) for side in (node.left, *node.comparators)]
            has_level = any(side.endswith(("config.level", "newest.level")) for side in sides)
            if has_level and any(side.isdigit() or side == "OLDEST_LEVEL" for side in sides):
                conditions.append(ast.unparse(node))
    return conditions


def test_every_condition_on_the_level_names_its_feature() -> None:
    sources = (path.read_text() for path in Path(pcsx.__file__).parent.rglob("*.py"))
    conditions = [c for text in sources if ".level" in text for c in unnamed_level_conditions(text)]
    assert conditions == ["config.level < 1"]  # the check of a stored configuration
