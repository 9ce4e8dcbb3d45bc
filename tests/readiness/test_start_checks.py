"""A node checks the services that it may take over, and knows what moves with them."""

import pytest

from pcsx.readiness.start_checks import start_checks
from tests.pe.small import NOON, clone, cluster, group, history, operation, primitive

BAN = '<rsc_location id="no" rsc="{}" node="b" score="-INFINITY"/>'
BESIDE = '<rsc_colocation id="c" rsc="web" with-rsc="db" score="INFINITY"/>'
TWO = primitive("db") + primitive("web")


def checked(resources: str, **more) -> list[str]:
    return [each.resource for each in start_checks(cluster(resources, **more), NOON, "b")]


@pytest.mark.parametrize(
    ("resources", "more", "names"),
    [
        (TWO, {"fencing": True, "attributes": {"b": "standby=on"}}, ["db", "web"]),
        (
            TWO,
            {"histories": {"b": history("db", operation("db", "start", 1, rc=5))}},
            ["db", "web"],
        ),
        (TWO, {"attributes": {"b": "maintenance=true"}}, []),
        (TWO, {"constraints": BAN.format("db")}, ["web"]),
        (TWO, {"constraints": BAN.format("db") + BESIDE}, []),
        (TWO, {"options": "symmetric-cluster=false"}, []),
        (group("g", TWO), {"constraints": BAN.format("web")}, []),
        (clone("all", primitive("db")), {}, ["db"]),
        (clone("all", primitive("db")), {"constraints": BAN.format("all")}, []),
        (primitive("db", meta="target-role=Stopped") + primitive("w", meta="is-managed=0"), {}, []),
    ],
)
def test_only_services_that_may_come_to_the_node_are_checked(resources, more, names):
    assert checked(resources, **more) == names


def test_a_check_knows_the_addresses_mounts_and_other_resources_before_it():
    disk = primitive("fs", params="directory=/srv").replace("Dummy", "Filesystem")
    vip = primitive("vip", params="ip=192.0.2.9").replace("Dummy", "IPaddr2")
    order = '<rsc_order id="o" first="lvm" then="g"/>'
    cib = cluster(
        primitive("lvm").replace("Dummy", "Other") + group("g", disk, vip, primitive("web")),
        constraints=order,
    )
    lvm, *_, web = start_checks(cib, NOON, "b")
    assert (web.addresses, web.mounts, web.providers) == (("192.0.2.9",), ("/srv",), ("lvm",))
    assert not (lvm.addresses or lvm.mounts or lvm.providers)


def test_the_agent_of_a_clone_gets_the_clones_options():
    cib = cluster(clone("all", primitive("db"), "promotable=true notify=true"))
    (check,) = start_checks(cib, NOON, "b")
    assert {("notify", "true"), ("clone_max", "2"), ("master_max", "1")} <= {*check.meta}
