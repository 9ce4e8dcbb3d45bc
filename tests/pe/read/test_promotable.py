"""Which resources are promotable: clones that are configured so, and their members."""

import pytest

from pcsx.pe.model import Role
from tests.pe.constraints.documents import work_of
from tests.pe.small import clone, cluster, history, operation, primitive

BUNDLE = (
    '<bundle id="b"><meta_attributes id="bm"><nvpair id="bp" name="promotable" value="true"/>'
    '</meta_attributes><podman image="i" replicas="1" promoted-max="1"/>'
    '<network control-port="3121"/><primitive id="in" class="ocf" provider="pacemaker" '
    'type="Stateful"/></bundle>'
)
"""A promotable bundle with one replica.

The scheduler expands it into the service `in:0`, the container `b-podman-0`, and the connection
`b-0` to that container.
"""


def test_promotable_clone_and_its_instances_are_promotable():
    work = work_of(cluster(clone("c", primitive("p"), "promotable=true")))
    assert work.by_id["c"].promotable and work.by_id["p:0"].promotable


def test_promotable_attribute_is_ignored_outside_a_clone():
    assert not work_of(cluster(primitive("p", meta="promotable=true"))).by_id["p"].promotable


def test_service_of_a_bundle_is_promotable_and_its_other_parts_are_not():
    work = work_of(cluster(BUNDLE))
    assert work.by_id["in:0"].promotable
    assert not work.by_id["b-0"].promotable and not work.by_id["b-podman-0"].promotable


@pytest.mark.parametrize("name", ["b-0", "b-podman-0"])
def test_failed_connection_or_container_has_the_role_started_not_unpromoted(name: str):
    """After a failed monitor, only a promotable resource counts as Unpromoted."""
    failed = operation(name, "monitor", call=3, rc=1, interval=60_000)
    records = history(name, operation(name, "start", call=2), failed)
    work = work_of(cluster(BUNDLE, histories={"a": records}))
    assert work.by_id[name].role == Role.STARTED
