"""Helpers that `test_network_checks.py` shares with other tests."""

from pcsx.cib.edit import checks
from pcsx.cib.resources.health_checks import parse
from tests.pe.small import (
    cluster,
    group,
    primitive,
    started,
)

LINK = parse("link:eth1")
SERVICE = group("service", primitive("vip"), primitive("web"))
ON_A = {"a": started("vip") + started("web")}


def checked(results, resources=SERVICE, *, id="vip", histories=ON_A, more="", **given):
    """Return a cluster whose nodes a, b and c have these *results* of a check of *id*."""
    attributes = {
        node: more if result == "-" else f"{LINK.attribute}={result} {more}"
        for node, result in zip("abc", results.split(), strict=True)
    }
    cib = cluster(resources, nodes="a b c", histories=histories, attributes=attributes, **given)
    return checks.add(cib, id, LINK)
