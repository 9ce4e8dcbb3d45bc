"""A refusal reaches its caller, whichever node was asked."""

import pytest

from pcsx.protocol import Destroy, Tool
from tests.daemon.requests.asking import asked, code_of
from tests.sim.cluster import Cluster


@pytest.fixture(scope="module")
def cluster():
    cluster = Cluster(1, 3, properties=(("stonith-enabled", "false"),))
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    return cluster


@pytest.mark.sample(4)
@pytest.mark.parametrize(
    "call",
    [
        Tool("stonith_admin", ("--fence", "n2")),
        Tool("stonith_admin", ("--confirm", "n2")),
        Tool("crm_resource", ("--fail", "-r", "nothing", "-N", "n2")),
        Tool("crm_attribute", ("-n", "no-quorum-policy", "-v", "perhaps")),
        Tool("cibadmin", ("--delete", "-X", '<node id="2" uname="n2"/>')),
    ],
    ids=lambda call: " ".join((call.tool, *call.words[:2])),
)
def test_a_tool_fails_alike_on_every_node(cluster, call):
    first, *others = [asked(cluster, at, call) for at in (1, 2, 3)]
    assert code_of(first) != 0
    assert others == [first, first]


def test_destroying_another_node_needs_the_name_of_the_cluster(cluster):
    assert code_of(asked(cluster, 1, Destroy("other", "n2"))) == "refused"
