"""Each topology of the manual places services as described there, also when a node dies."""

import json
from pathlib import Path
from random import Random

import pytest
from lxml import etree

from tests.shell.demo_cluster import running
from tests.shell.support import Shell


class Paper:
    """A cluster on paper: nodes fail and return, and the scheduler places the services."""

    def __init__(self, shell: Shell, nodes: int, *services: str) -> None:
        self.shell = shell
        self.names = [f"n{number}" for number in range(1, nodes + 1)]
        tree = etree.fromstring(shell.path.read_bytes())
        members = tree.find("configuration/nodes")
        members[:] = [
            etree.Element("node", id=str(number), uname=name)
            for number, name in enumerate(self.names, 1)
        ]
        shell.path.write_bytes(etree.tostring(tree))
        shell.must("property set stonith-enabled=false", "resource defaults resource-stickiness=1")
        shell.must(*(f"resource create {name} ocf:test:Newer" for name in services))

    def begin(self, recipe: str) -> dict[str, str]:
        """Run *recipe* and start all nodes."""
        self.shell.must(f"recipe run {recipe} --force")
        return self._decide(*(word for name in self.names for word in ("-u", name)))

    def lose(self, node: str) -> dict[str, str]:
        """Lose *node*; return where the services run then."""
        return self._decide("--node-fail", node)

    def regain(self, node: str) -> dict[str, str]:
        """Start *node* again, with nothing on it."""
        tree = etree.fromstring(self.shell.path.read_bytes())
        for history in tree.xpath("//node_state[@uname=$name]//lrm_resources", name=node):
            history.clear()
        self.shell.path.write_bytes(etree.tostring(tree))
        return self._decide("-u", node)

    def _decide(self, *words: str) -> dict[str, str]:
        path = str(self.shell.path)
        ran = self.shell.bare("simulate", "-x", path, "-S", "-q", "true", *words, "-O", path)
        assert ran.status == 0, ran.err
        ran = self.shell("status --json")
        assert ran.status == 0, ran.err
        return dict(places(json.loads(ran.out)["data"]["resources"]))


def places(resources: list[dict]):
    for each in resources:
        if each.get("children"):
            yield from places(each["children"])
        inside = [node for child in each.get("children", ()) for node in child["nodes"]]
        yield each["id"], " ".join(sorted(each.get("nodes", ()) or inside))


def test_active_passive_stays_where_it_was_taken_over(shell: Shell):
    paper = Paper(shell, 3, "shop")
    home = paper.begin("active-passive services=shop nodes=n1,n2")["shop"]
    other = {"n1": "n2", "n2": "n1"}[home]
    assert paper.lose(home)["shop"] == other
    assert paper.regain(home)["shop"] == other
    assert paper.lose("n1") and paper.lose("n2")["shop"] == ""


def test_active_active_runs_everywhere_and_keeps_the_addresses_apart(shell: Shell):
    paper = Paper(shell, 3, "www")
    run = "active-active service=www addresses=192.0.2.81,192.0.2.82"
    before = paper.begin(run)
    first = before["www-ip1"]
    second = before["www-ip2"]
    assert before["www-everywhere"] == "n1 n2 n3" and first != second
    after = paper.lose(first)
    assert after["www-ip2"] == second and after["www-ip1"] not in (first, second, "")
    last = paper.lose(second)
    assert last["www-ip1"] == last["www-ip2"] == last["www-everywhere"]


@pytest.mark.parametrize(("shape", "nodes"), [("n+1", 4), ("n+m", 5)])
def test_free_nodes_take_over_and_repaired_ones_become_free(shell: Shell, shape: str, nodes: int):
    paper = Paper(shell, nodes, "shop", "wiki", "mail")
    chance = Random(nodes)
    now = paper.begin(f"{shape} services=shop,wiki,mail")
    away = []
    for _ in range(12):
        before = now
        here = [name for name in paper.names if name not in away]
        if away and (len(here) < 3 or chance.random() < 0.5):
            now = paper.regain(away.pop())
        else:
            away.append(chance.choice(here))
            now = paper.lose(away[-1])
        enough = nodes - len(away) >= 3
        assert "" not in now.values()
        assert not enough or len({*now.values()}) == 3
        if enough and len({*before.values()}) == 3:
            stayed = {name: node for name, node in before.items() if node not in away}
            assert stayed.items() <= now.items()


def test_n_to_1_goes_to_the_spare_and_home_again(shell: Shell):
    paper = Paper(shell, 4, "shop", "wiki", "mail")
    home = {"shop": "n1", "wiki": "n2", "mail": "n3"}
    assert paper.begin("n-to-1 services=shop,wiki,mail nodes=n1,n2,n3 spare=n4") == home
    assert paper.lose("n1") == {**home, "shop": "n4"}
    assert paper.lose("n2") == {**home, "shop": "n4", "wiki": "n4"}
    paper.regain("n1")
    assert paper.regain("n2") == home


def test_n_to_1_wants_a_node_for_each_service(shell: Shell):
    Paper(shell, 3, "shop", "wiki")
    ran = shell("recipe run n-to-1 services=shop,wiki nodes=n1 spare=n3")
    assert ran.status == 1 and "services: 2, nodes: 1" in ran.err


def test_n_to_n_spreads_the_services_of_a_lost_node(shell: Shell):
    services = ("a1", "a2", "a3", "a4", "a5", "a6")
    paper = Paper(shell, 3, *services)
    before = paper.begin(f"n-to-n services={','.join(services)} nodes=n1,n2,n3")
    assert sorted(before.values()) == ["n1", "n1", "n2", "n2", "n3", "n3"]
    after = paper.lose("n1")
    assert sorted(after.values()) == ["n2"] * 3 + ["n3"] * 3
    assert paper.regain("n1") == before


@pytest.mark.slow
def test_all_shapes_survive_the_loss_of_a_node(tmp_path: Path):
    with running(5, str(tmp_path)) as cluster:
        names = ["ap", "all", "one1", "one2", "many1", "many2", "to1", "to2", "nn1", "nn2", "nn3"]
        for name in names:
            cluster.must(f"resource create {name} ocf:pcsx:dummy")
        for recipe in (
            "active-passive services=ap nodes=n2,n3",
            "active-active service=all",
            "n+1 services=one1,one2 nodes=n2,n3,n4",
            "n+m services=many1,many2 nodes=n2,n3,n4,n5",
            "n-to-1 services=to1,to2 nodes=n2,n3 spare=n5",
            "n-to-n services=nn1,nn2,nn3 nodes=n2,n3,n4",
        ):
            cluster.must(f"recipe run {recipe} --wait=60")

        def where() -> dict[str, str]:
            return dict(places(cluster.json("status")["resources"]))

        home = where()
        assert (home["to1"], home["to2"], home["nn1"]) == ("n2", "n3", "n2")
        cluster.must("demo kill n2")
        cluster.must("status wait 60")
        now = where()
        assert all(now[name] and "n2" not in now[name] for name in names if name != "all")
        assert now["all-everywhere"] == "n1 n3 n4 n5" and now["to1"] == "n5"
        for one, other in (("one1", "one2"), ("many1", "many2")):
            assert now[one] != now[other]
            assert now[one] == home[one] or home[one] == "n2"
        cluster.must("demo start n2")
        cluster.must("status wait 60")
        back = where()
        assert (back["to1"], back["nn1"]) == ("n2", "n2")
        assert {name: back[name] for name in ("ap", "one1", "one2", "many1", "many2")} == {
            name: now[name] for name in ("ap", "one1", "one2", "many1", "many2")
        }
