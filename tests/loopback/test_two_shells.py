"""Two shells and a daemon that restarts, against a model.

Nothing that was typed is lost, and the plan that was shown last is what the agents then do.
"""

from __future__ import annotations

import os
import re
import subprocess
from contextlib import suppress
from pathlib import Path
from random import Random

import pytest

from pcsx import cli
from pcsx.errors import PcsxError
from pcsx.shell.prompt.state import new_failures
from pcsx.shell.sources.live import LiveSource
from tests.loopback.conftest import Town
from tests.shell.prompt.test_working_copy import Person
from tests.waiting import until

AGENT = """#!/bin/sh
state=$OCF_RESKEY_place/$OCF_RESOURCE_INSTANCE
case $1 in
start) [ "$OCF_RESKEY_value" != broken ] || exit 1
    : >$state; echo start $OCF_RESOURCE_INSTANCE >>$OCF_RESKEY_place/log;;
stop) rm -f $state; echo stop $OCF_RESOURCE_INSTANCE >>$OCF_RESKEY_place/log;;
monitor) [ -e $state ] || exit 7;;
meta-data) echo '<resource-agent name="logs"><parameters><parameter name="place"/>
    <parameter name="value"/></parameters><actions/></resource-agent>';;
esac
"""
ACTIONS = {"start": ["start"], "stop": ["stop"], "restart": ["stop", "start"]}


class Author:
    """One shell, with the values that it has read last and those that it has typed since."""

    def __init__(self, person):
        self.person = person
        self.read = {}
        self.typed = {}

    def follow(self, committed):
        """Return the names in conflict with *committed*; without any, it is read."""
        names = [
            name
            for name, value in self.typed.items()
            if committed.get(name) not in (self.read.get(name), value)
        ]
        if not names:
            self.read = dict(committed)
            self.typed = {k: v for k, v in self.typed.items() if committed.get(k) != v}
        return names


class World:
    def __init__(self, town, place, authors):
        self.town = town
        self.place = place
        self.authors = authors
        self.committed = {}
        self.is_up = True
        self.count = 0

    def settle(self):
        LiveSource(60).settle(120)

    def has_leader(self):
        with suppress(PcsxError):
            return LiveSource(60).newest() is not None

    def switch(self):
        """Kill the daemon, or start it; the services run on."""
        if self.is_up:
            self.town.nodes.strike(self.town["n1"])
        else:
            self.town.nodes.start(self.town["n1"])
            until(self.has_leader, 120, "the daemon is back", 0.1)
            self.settle()
        self.is_up = not self.is_up

    def type(self, author, name):
        if self.is_up:
            author.follow(self.committed)
        self.count += 1
        value = f"v{self.count}"
        line = f"primitive {name} ocf:test:logs place={self.place} value={value}"
        if name in {**author.read, **author.typed}:
            line = f"set {name}.value {value}"
        assert author.person(line).status == 0
        author.typed[name] = value

    def colleague(self, name):
        """Change a value, and have one more resource depend on it."""
        if name in self.committed:
            self.count += 1
            self.committed[name] = f"v{self.count}"
            assert cli.run(["resource", "update", name, f"value=v{self.count}"]) == 0
            self.depend(name)

    def commit(self, author, side, meanwhile):
        if not author.typed:
            return
        if not self.is_up:
            assert author.person("commit").status == 5
            return
        if names := author.follow(self.committed):
            ran = author.person("commit")
            assert ran.status == 3 and "@n1" in ran.err
            assert author.person(f"merge {side}").status == 0
            if side == "theirs":
                for name in names:
                    del author.typed[name]
            author.read = dict(self.committed)
        if not author.typed:
            return
        answers = ["y"]
        if meanwhile in self.committed.keys() & author.typed.keys():
            answers = [lambda: self.depend(meanwhile), "y"]
        (self.place / "log").write_text("")
        ran = author.person("commit --wait", *answers)
        assert ran.status == 0, ran.err
        self.committed |= author.typed
        author.follow(self.committed)
        plan = re.findall(r"^  (\w+) (\w+) \(", ran.out.rpartition("will do:")[2], re.M)
        planned = sorted(f"{action} {name}" for word, name in plan for action in ACTIONS[word])
        assert planned == sorted((self.place / "log").read_text().splitlines()), ran.out

    def depend(self, name):
        """Have a new resource depend on *name*; then answer the question that may be open."""
        self.count += 1
        new = f"r{self.count}"
        self.committed[new] = "new"
        assert (
            cli.run(f"resource create {new} ocf:test:logs place={self.place} value=new".split())
            == 0
        )
        assert cli.run(["constraint", "order", name, "then", new]) == 0
        self.settle()
        (self.place / "log").write_text("")
        return "y"

    def check(self):
        for author in self.authors:
            assert values_of(author.person.interpreter.level.session.document()) == {
                **author.read,
                **author.typed,
            }
        if self.is_up:
            assert values_of(LiveSource(60).cib()) == self.committed


def values_of(cib):
    return {
        each.get("id"): each.find(".//nvpair[@name='value']").get("value")
        for each in cib.tree.iter("primitive")
    }


@pytest.fixture
def world(tmp_path, capfd, monkeypatch):
    agent = tmp_path / "ocf/resource.d/test/logs"
    agent.parent.mkdir(parents=True)
    agent.write_text(AGENT)
    agent.chmod(0o755)
    start = subprocess.Popen
    agents = {"PCSX_AGENTS_ROOT": str(tmp_path / "ocf")}
    monkeypatch.setattr(  # a demo's daemon gets no PCSX_ variable from its caller
        "subprocess.Popen",
        lambda words, env=os.environ, **more: start(words, env=env | agents, **more),
    )
    monkeypatch.setenv("PCSX_STATE", str(tmp_path / "state"))
    town = Town(1)
    try:
        monkeypatch.setenv("PCSX_SOCKET", town["n1"].socket)
        town.start()
        assert cli.run(["cluster", "setup", "web", *town.words()]) == 0
        assert cli.run(["property", "set", "stonith-enabled=false", "--wait"]) == 0
        authors = [Author(Person([], capfd.readouterr, monkeypatch)) for _ in range(2)]
        for author in authors:
            author.person("configure\nshow")
        yield World(town, tmp_path, authors)
    finally:
        town.nodes.clear()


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
