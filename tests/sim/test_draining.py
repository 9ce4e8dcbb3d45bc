"""Draining a host respects the limit on migrations and the memory of every host."""

from collections import Counter
from random import Random

import pytest
from lxml import etree

from tests.sim.draining_support import set_memory
from tests.sim.faults import Faults
from tests.sim.guests import Hosts, guest


@pytest.mark.slow
@pytest.mark.parametrize(("count", "limit"), [(30, None), (30, 3), (200, None)])
def test_drain_respects_the_limit_on_migrations_and_the_memory_of_each_host(count, limit):
    chance = Random(count)
    sizes = {f"vm{number}": chance.choice((512, 1024, 4096)) for number in range(count)}
    total = sum(sizes.values())
    # Without n1, the others are nearly full, and an even share would not fit on n4 and n5.
    shares = {"n1": 0.34, "n2": 0.34, "n3": 0.34, "n4": 0.2, "n5": 0.16}
    memory = {host: int(total * share) for host, share in shares.items()}
    properties = (("migration-limit", str(limit)),) if limit else ()
    hosts = Hosts(1, 5, "", properties=(*properties, ("node-action-limit", "64"))).start(*sizes)

    def create(tree: etree._Element) -> None:
        set_memory(tree, memory)
        resources = tree.find("configuration/resources")
        resources.extend(etree.fromstring(guest(id, mib=size)) for id, size in sizes.items())

    hosts.edit(create)
    hosts.rest()
    leaving = [id for id in sizes if hosts.active(id) == ["n1"]]
    most_at_once = Counter()

    def check(_machine, _invocation) -> bool:
        used = {m.name: {id for id in m.services if id in sizes} for m in hosts.members()}
        at_once = Counter()
        for machine in hosts.members():
            for child in machine.children.values():
                if child.argv[-1] == "migrate_to":
                    env = dict(child.env)
                    ends = (machine.name, env["OCF_RESKEY_CRM_meta_migrate_target"])
                    at_once.update(ends)
                    for host in ends:
                        used[host].add(env["OCF_RESOURCE_INSTANCE"])
        most_at_once.update(at_once - most_at_once)
        assert all(sum(sizes[id] for id in used[host]) <= memory[host] for host in used)
        return False

    hosts.spawn_hooks.append(check)
    hosts.faults = Faults(agent_ms=(50, 400))
    hosts.standby("n1")
    hosts.rest()
    assert len(leaving) > 4 and hosts.count("migrate_to") == dict.fromkeys(leaving, 1)
    assert max(most_at_once.values()) == most_at_once["n1"] == (limit or 2)
    assert all(hosts.active(id) not in ([], ["n1"]) for id in sizes)
    assert all(hosts.count("start")[id] == 1 for id in sizes)
