"""The steps of a plan for a clone grow with the number of remote nodes, not with its square."""

import pytest
from lxml import etree

from pcsx.cib.document import Cib
from pcsx.pe.schedule import schedule
from tests.pe.small import NOON, clone, cluster, group, history, operation, primitive, started
from tests.steps import calls_of

HOSTS = 3


def remotes(count: int, inner: str, *, runs: bool) -> Cib:
    """Return a cluster with *count* connected remote nodes, and a clone of *inner*."""
    names = [f"r{number}" for number in range(count)]
    connections = "".join(
        f'<primitive id="{name}" class="ocf" provider="pacemaker" type="remote"/>' for name in names
    )
    agent = "ocf pacemaker remote"
    found = history("?", operation("?", "monitor", 1, rc=7, expected=7), agent=agent)
    up = history("?", operation("?", "start", 2), agent=agent)
    histories = {
        f"n{host}": "".join(
            (up if number % HOSTS == host else found).replace("?", name)
            for number, name in enumerate(names)
        )
        for host in range(HOSTS)
    }
    document = cluster(
        f"{connections}{clone('all', inner)}",
        nodes=" ".join(histories),
        histories=histories,
        probed=False,
    )
    names_inside = [name for name in ("a", "b") if f'id="{name}"' in inner]
    services = "".join(map(started, names_inside if runs else ()))

    def connect(tree: etree._Element) -> None:
        status = tree.find("status")
        for name in names:
            text = f'<lrm id="{name}"><lrm_resources>{services}</lrm_resources></lrm>'
            status.append(
                etree.fromstring(
                    f'<node_state remote_node="true" id="{name}" uname="{name}">{text}</node_state>'
                )
            )

    return document.edited(connect)


@pytest.mark.parametrize("inner", ["primitive", "group"])
@pytest.mark.parametrize("runs", [False, True], ids=["new", "running"])
def test_twice_the_remote_nodes_take_twice_the_steps(inner: str, runs: bool) -> None:
    service = primitive("a") if inner == "primitive" else group("g", primitive("a"), primitive("b"))
    few, many = (remotes(count, service, runs=runs) for count in (40, 80))
    starts = {
        a.node for a in schedule(many, NOON).actions if (a.resource, a.task) == ("a", "start")
    }
    assert len(starts) == (0 if runs else 80) + HOSTS
    assert calls_of(lambda: schedule(many, NOON)) < 2.2 * calls_of(lambda: schedule(few, NOON))
