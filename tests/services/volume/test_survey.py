"""`data=` chooses the right data, refuses what cannot work, and can be run again."""

import pytest
from lxml import etree

from pcsx.cib.document import Cib, parse_tree
from pcsx.cib.edit import read
from pcsx.errors import Finding
from pcsx.shell.services.recipes.catalog import RECIPES
from tests.change.support import live
from tests.services.recipes.recipes_support import resolve
from tests.services.volume.nodes_support import DIRECTORY, RECIPE, SHOP, content, site

__all__ = ["live", "site"]


def test_only_node_with_data_is_the_source_and_numbers_in_use_are_avoided(site):
    site.n2.data[DIRECTORY] = content("orders", bytes=3 << 30)
    site.n1.inspection = {"minors": [100], "ports": [7800]}
    site.n2.inspection = {"minors": [101], "ports": [7802]}

    site.must(RECIPE, "recipe app blog command=/opt/blog data=/srv/blog")

    params = read.parameters(site.cib, "shop-volume")
    assert [params[name] for name in ("source", "size", "minor", "port")] == [
        "n2",
        "7G",
        "102",
        "7801",
    ]
    assert read.parameters(site.cib, "blog-volume")["port"] == "7803"


def test_user_chooses_between_different_data(site):
    site.n1.data[DIRECTORY] = content("one order")
    site.n2.data[DIRECTORY] = content("another")
    assert "source=NODE" in site.refused(f"{RECIPE} --force")
    assert "not one of" in site.refused(f"{RECIPE} source=n3")

    assert "other data in /var/lib/shop on n1" in site(f"{RECIPE} source=n2").err
    assert site.volume.params["source"] == "n2"


def test_running_node_is_the_source_unless_its_directory_is_empty(site, monkeypatch):
    site.must(SHOP)
    monkeypatch.setattr("pcsx.shell.services.volume.survey_plan.nodes_of", lambda *_: ["n2"])
    site.n1.data[DIRECTORY] = content("left behind by a failover")
    assert "no data on n2" in site.refused(f"{RECIPE} --update")

    site.n2.data[DIRECTORY] = content("newer")
    site.must(f"{RECIPE} --update")
    assert site.volume.params["source"] == "n2"


def test_silent_node_may_have_the_data(site):
    site.n2.is_responding = False
    assert "cannot look for data on n2" in site.refused(f"{RECIPE} --force")


@pytest.mark.parametrize(
    ("fault", "words", "message"),
    [
        ({"missing_programs": ("drbdadm",)}, "", "apt install drbd-utils"),
        ({"has_module": False}, "", "no DRBD module"),
        ({"inspection": {"free_bytes": 1 << 30}}, "", "1G is free"),
        ({"links": {DIRECTORY: "/srv/shop"}}, "", "symbolic link to /srv/shop"),
        ({"mounts": [f"/dev/sdb {DIRECTORY}/files ext4 rw"]}, "", "is a mount point"),
        ({"mounts": ["nas:/ /var/lib nfs4 rw"]}, "", "shared storage"),
        ({"signature": "PTTYPE=gpt"}, "device=/dev/vdb", "has data (gpt)"),
        ({"users": {"shop": 998}}, "", "usermod --uid 999 shop"),
        ({"users": {"shop": 998, "sshd": 999}}, "", "which is sshd's"),
    ],
)
def test_unprepared_node_is_named_with_the_fix(site, fault, words, message):
    site.n1.users = {"shop": 999}
    site.n1.data[DIRECTORY] = content("orders", users=site.n1.users)
    vars(site.n2).update(fault)

    errors = site.refused(f"{RECIPE} {words}")
    assert message in errors and "on n2" in errors


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("data=/etc", "more than one program"),
        ("data=/var/lib/pcsx/log", "system directory"),
        ("data=/srv/../usr/lib/x", "system directory"),
        ("data=/", "system directory"),
        ("data=shop", "absolute"),
        ("data=/srv/a,/srv/a/b", "name only /srv/a"),
        ("data=/opt/pcsx", "pcsx itself"),
        ("data=/srv/a requires=nothing", "run twice"),
        ("data=/srv/a size=10", "unit M, G or T"),
        ("data=/srv/a size=1G device=/dev/vdb", "decides the size"),
        ("data=/srv/a nodes=n1", "two nodes"),
        ("size=1G", "needs data="),
    ],
)
def test_unsuitable_value_is_refused(site, words, message):
    assert message in site.refused(f"{SHOP} {words}")


def test_volume_whose_port_cannot_be_protected_is_refused(site):
    site.n2.inspection = {"encryption_fault": "the kernel has no nftables"}
    assert "on n2, the kernel has no nftables" in site.refused(RECIPE)
    site.must(f"{RECIPE} encryption=none")


def test_data_must_fit(site):
    site.n1.data[DIRECTORY] = content("orders", bytes=1 << 30)
    assert "the data needs 1G" in site.refused(f"{RECIPE} size=1G")


def test_directory_of_another_volume_is_refused(site):
    site.must(RECIPE)
    assert "shop-data" in site.refused(f"recipe app blog command=/opt/blog data={DIRECTORY}/blog")


def test_new_directory_belongs_to_the_programs_user(site):
    site.n1.users = site.n2.users = {"shop": 999}
    site.must(f"{RECIPE},none user=shop")

    assert site.volume.params["owner"] == "shop"
    assert read.meta(site.cib, "shop-volume") == {"pcsx-users": "shop:999"}
    assert read.meta(site.cib, "shop")["pcsx-data"] == "none"


def test_second_run_changes_nothing_even_after_growth_a_failover_and_a_rename(site):
    site.must(f"{RECIPE} source=n2 nodes=n1,n2")
    site.move_in(primary="n1")
    site.must("resource update shop-volume size=5G", "configure rename shop-volume mirror")

    ran = site(f"{RECIPE}/ source=n2 nodes=n1,n2 --update --json")
    assert (ran.status, ran.json["changed"]) == (0, False)


def test_added_directory_comes_from_the_primary_with_time_to_copy_it(site):
    site.must(f"{RECIPE} size=50G")
    site.move_in(primary="n2")
    name = site.volume.name
    site.n2.data["/etc/shop"] = content("settings", bytes=2000 << 20)

    site.must(f"{RECIPE},/etc/shop --update")

    assert (site.volume.name, site.volume.params["source"]) == (name, "n2")
    assert site.cib.tree.find(".//op[@name='promote']").get("timeout") == "1300s"


def test_update_cannot_drop_a_directory(site):
    site.must(f"{RECIPE},/etc/shop")
    site.move_in()
    for line in (SHOP, RECIPE, f"{SHOP} data=none"):
        assert "pcsx volume release shop-data" in site.refused(f"{line} --update --force")


def test_volume_without_data_yet_can_be_taken_back(site):
    site.must(RECIPE, f"{SHOP} --update")
    assert site.ids("clone") == site.ids("rsc_order") == []


@pytest.mark.parametrize("deleted", ["shop", "shop shop-data"])
def test_recipe_gets_a_deleted_services_data_back(site, deleted):
    site.must(f"{RECIPE} size=3G")
    site.move_in(primary="n2")
    name = site.volume.name

    assert "is kept" in site(f"resource delete {deleted}").err
    assert "data=" in site.refused(SHOP)
    site.must(RECIPE)

    assert (site.volume.name, site.volume.size_bytes) == (name, 3 << 30)


def test_deleted_volume_comes_back_with_all_its_directories(site):
    site.must(f"{RECIPE},/etc/shop")
    site.move_in()
    site.must("resource delete shop shop-data")
    assert f"data={DIRECTORY},/etc/shop" in site.refused(RECIPE)


def test_seal_that_a_release_missed_does_not_bring_the_volume_back(site):
    site.n1.data[DIRECTORY] = content("released")
    site.n1.inspection["images"] = {"shop-0000aa": 1 << 30}
    site.n2.seals[DIRECTORY] = "shop-0000aa"

    site.must(RECIPE)

    assert site.volume.name != "shop-0000aa" and site.volume.params["source"] == "n1"


def test_wait_includes_the_second_copy():
    spec, _ = resolve(f"app command=/a data={DIRECTORY}")
    replicas = [{"is_current": True}, {"is_current": False}, {}]
    assert any(RECIPES["app"].awaited(spec, {"x-volume": replicas}))
    assert not any(RECIPES["app"].awaited(spec, {"x-volume": [*replicas, {"is_current": True}]}))


@pytest.mark.parametrize(("section", "attempts"), [("crm_config", 1), ("resources", 2)])
def test_refused_recipe_starts_again_only_after_a_change_of_resources(
    site, monkeypatch, section, attempts
):
    checks = []

    def change_configuration():
        tree = parse_tree(site.cib.to_bytes())
        tag = "group" if section == "resources" else "cluster_property_set"
        etree.SubElement(tree.find(f"configuration/{section}"), tag, id="meanwhile")
        tree.set("epoch", str(int(tree.get("epoch")) + 1))
        site.cluster._cib = Cib(tree)

    def check_readiness(*_):
        if not checks:
            change_configuration()
        checks.append(None)
        return [Finding.error("not-checked", "shop", "n2 has not answered")]

    monkeypatch.setattr("pcsx.shell.services.recipes.change.check_start_readiness", check_readiness)
    ran = site(RECIPE)

    assert ran.status and len(checks) == attempts
    assert ("Starting again" in ran.err) == (attempts > 1)
