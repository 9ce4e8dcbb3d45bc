"""Two shells and a daemon that restarts, against a model.

Nothing that was typed is lost, and the plan that was shown last is what the agents then do.
"""

import re
from pathlib import Path
from random import Random

import pytest

from pcsx.shell.prompt.state import new_failures
from pcsx.shell.sources.live import LiveSource
from tests.loopback.two_shells_support import values_of, world
from tests.waiting import until

__all__ = ["world"]  # fixtures


@pytest.mark.gate
@pytest.mark.parametrize("seed", [0, *(pytest.param(n, marks=pytest.mark.slow) for n in (1, 2, 3))])
def test_nothing_typed_is_lost_and_the_plan_is_what_happens(world, seed):
    chance = Random(seed)
    for step in range(60 if seed else 36):
        author = chance.choice(world.authors)
        name = chance.choice("abc")
        draw = chance.random()
        if step % 30 in (15, 20):
            world.switch()
        elif draw < 0.55:
            world.type(author, name)
        elif draw < 0.9:
            world.commit(author, chance.choice(["mine", "theirs"]), name)
        elif world.is_up:
            world.colleague(name)
        world.check()
    for author in world.authors:
        world.commit(author, "mine", "")
        world.check()
        assert not author.person.pending()


@pytest.mark.slow
def test_a_commit_reports_what_then_fails_and_can_wait_for_confirmation(world):
    person = world.authors[0].person
    before = LiveSource(60).cib()
    ran = person(f"primitive a ocf:test:logs place={world.place} value=broken\ncommit -y --wait")
    assert ran.status == 1 and "have been committed" in ran.err and not person.pending()
    assert "failed" in ran.err
    assert new_failures(before, LiveSource(60).cib()) == ["a: start failed on n1 (why --failed a)"]
    assert person("delete a\ncommit -y --confirmed 1s").status == 0
    until(lambda: values_of(LiveSource(60).cib()), 60, "the change is undone")


@pytest.mark.slow
def test_the_manuals_session_runs(world):
    page = (Path(__file__).parents[2] / "docs/operate/shell.md").read_text()
    session = re.search(r"```console\n(.*?)```", page, re.S)[1]
    person = world.authors[0].person
    person("/")
    steps = re.findall(r"^demo/n1.*?> (.*)\n((?:(?!demo/).*\n)*)", session, re.M)
    assert len(steps) == session.count("demo/n1")
    for line, printed in steps:
        ran = person(line, *re.findall(r"\]o: (\w)", printed))
        assert ran.status == 0, (line, ran.err)
        for expected in printed.splitlines():
            assert expected.removesuffix("y") in ran.out + ran.err, line
