"""Helpers that `test_reprobes.py` shares with other tests."""

import pytest
from lxml import etree

from pcsx.agents.types import Exit
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster, set_property
from tests.sim.machine import Machine
from tests.sim.resources.left_running_support import set_meta

STICKY = """<meta_attributes id="defaults">
<nvpair id="sticky" name="resource-stickiness" value="100"/></meta_attributes>"""


def slow(value):
    return pytest.param(value, marks=pytest.mark.slow)


class Site:
    """A cluster whose resources stay where they are, with a log of the agents' calls."""

    def __init__(self, monkeypatch, kind=Cluster) -> None:
        self.calls: list[tuple[str, str, str]] = []
        self.exits: dict[tuple[str, str, str], int] = {}
        run_agent = Machine.run_agent

        def logged(machine, invocation):
            resource = dict(invocation.env).get("OCF_RESOURCE_INSTANCE")
            call = (invocation.argv[-1], resource, machine.name)
            self.calls.append(call)
            return (
                Exit(code=self.exits[call])
                if call in self.exits
                else run_agent(machine, invocation)
            )

        monkeypatch.setattr(Machine, "run_agent", logged)
        self.cluster = cluster = kind(3, 3, resources=RESOURCES)
        cluster.judge.exclusive = {"vip", "web", "db"}
        cluster.boot()
        self.settle()
        self.edit(lambda tree: tree.find(".//rsc_defaults").insert(0, etree.fromstring(STICKY)))
        self.calls.clear()

    def settle(self) -> None:
        self.cluster.run(500)
        self.cluster.until(self.cluster.at_rest, 60_000)

    def edit(self, change, *, settle=True) -> None:
        call = self.cluster.commit(self.cluster.members()[0].id, change)
        self.cluster.until(lambda: call.done, 5000, 1)
        assert call.ok is not None, call.replies
        if settle:
            self.settle()

    def host(self, resource: str) -> Machine:
        (name,) = self.cluster.active(resource)
        return self.cluster.machines[int(name[1:])]

    def move_by_hand(self, *resources: str, avoid: int = 0) -> str:
        source = self.host(resources[0])
        target = next(m for m in self.cluster.members() if m.id not in (source.id, avoid))
        for resource in resources:
            target.services[resource] = source.services.pop(resource)
        return target.name

    @property
    def dc(self) -> int:
        return self.cluster.members()[0].node.member.cluster_state.dc

    @property
    def changes(self) -> list[tuple[str, str, str]]:
        return [call for call in self.calls if call[0] in ("start", "stop", "promote", "demote")]

    def attributes(self, prefix: str) -> list[str]:
        nodes = [machine.node.member.local for machine in self.cluster.members()]
        return [name for local in nodes for name in local.attributes if name.startswith(prefix)]

    def has_failures(self) -> bool:
        document = self.cluster.members()[0].node.member.cluster_state.document()
        return b"_last_failure_0" in document.to_bytes() or bool(self.attributes("fail-count"))


def leave_alone(scope: str, node: int, *, on: bool):
    """Return the edit that begins or ends the maintenance of the group `service` at *scope*."""
    yes = str(on).lower()
    no = str(not on).lower()

    def change(tree) -> None:
        if scope == "cluster":
            set_property(tree, "maintenance-mode", yes)
        elif scope == "node":
            set_meta(tree, "node", str(node), "maintenance", yes)
        elif scope == "group":
            set_meta(tree, "group", "service", "maintenance", yes)
        elif scope == "members":
            for id in ("vip", "web"):
                set_meta(tree, "primitive", id, "is-managed", no)
        elif on:
            block = tree.find("configuration/rsc_defaults/meta_attributes")
            etree.SubElement(block, "nvpair", id="hands-off", name="is-managed", value="false")
        else:
            (pair,) = tree.xpath("//nvpair[@id='hands-off']")
            pair.getparent().remove(pair)

    return change
