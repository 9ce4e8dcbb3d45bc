"""The verdict of every rule on every way in is the one in verdicts.txt.

Scripts depend on what is refused, so change a cell only on purpose. A failure prints the new row.
"""

from functools import partial
from pathlib import Path

import pytest

from pcsx import review
from tests.change.every_way_in_support import FAULTS
from tests.change.support import live
from tests.change.verdicts_support import (
    CASES,
)
from tests.change.ways import WAYS, Trial

__all__ = ["live"]


TABLE = Path(__file__).with_name("verdicts.txt").read_text().splitlines()
VERDICTS = {
    name: dict(zip(WAYS, cells, strict=True))
    for name, *cells in (line.split() for line in TABLE if not line.startswith("#"))
}


def verdict_of(live, name: str, way: str) -> str:
    with pytest.MonkeyPatch.context() as patch:
        return Trial(live, patch, CASES[name]).verdict(way)


@pytest.mark.sample(8)
@pytest.mark.parametrize("name", CASES)
def test_every_way_in_gives_the_recorded_verdict(live, name: str):
    row = {way: verdict_of(live, name, way) for way in WAYS}
    print(f"{name:<22}", *row.values())
    assert row == VERDICTS.get(name)


def test_verify_and_dry_runs_agree_with_the_commit():
    for name, row in VERDICTS.items():
        assert row["verify"] == row["preview"] == row["commit"], name
        assert row["dry-run"] == row["command"], name


def test_every_rule_has_a_case(live, monkeypatch: pytest.MonkeyPatch):
    untried = {rule.check for rule in (*review.VALIDITY, *review.SAFETY)}

    def watched(check, change):
        if findings := list(check(change)):
            untried.discard(check)
        return findings

    for table in ("VALIDITY", "SAFETY"):
        rules = [r._replace(check=partial(watched, r.check)) for r in getattr(review, table)]
        monkeypatch.setattr(review, table, rules)
    for name in list(CASES)[len(FAULTS) - 2 :]:
        verdict_of(live, name, "commit")
        verdict_of(live, name, "undo")
    assert untried == set()


def test_person_who_types_pcs_is_refused_an_outage(live, monkeypatch: pytest.MonkeyPatch):
    assert VERDICTS["causes-outage"]["pcs"] == "W"
    monkeypatch.setattr("os.isatty", lambda _: True)
    assert verdict_of(live, "causes-outage", "pcs") == "R"
