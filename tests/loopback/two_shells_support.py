"""Helpers that `test_two_shells.py` shares with other tests."""

import os
import re
import subprocess
from contextlib import suppress

import pytest

from pcsx import cli
from pcsx.errors import PcsxError
from pcsx.shell.sources.live import LiveSource
from tests.loopback.conftest import Daemons
from tests.shell.prompt.working_copy_support import Person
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
    def __init__(self, daemons, place, authors):
        self.daemons = daemons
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
            self.daemons.nodes.strike(self.daemons["n1"])
        else:
            self.daemons.nodes.start(self.daemons["n1"])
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
    daemons = Daemons(1)
    try:
        monkeypatch.setenv("PCSX_SOCKET", daemons["n1"].socket)
        daemons.start()
        assert cli.run(["cluster", "setup", "web", *daemons.words()]) == 0
        assert cli.run(["property", "set", "stonith-enabled=false", "--wait"]) == 0
        authors = [Author(Person([], capfd.readouterr, monkeypatch)) for _ in range(2)]
        for author in authors:
            author.person("configure\nshow")
        yield World(daemons, tmp_path, authors)
    finally:
        daemons.nodes.clear()
