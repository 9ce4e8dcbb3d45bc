"""Find the ids under which a resource and its members appear in nodes' operation histories."""

from collections.abc import Iterator
from ipaddress import ip_address

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.elements import COLLECTIVES, RESOURCES
from pcsx.values import count_of

_CONTAINERS = ("docker", "podman", "rkt")


def histories_of(cib: Cib, id: str, *, strict: bool = False) -> tuple[str, ...]:
    """Return the ids in operation histories that belong to the resource *id*, or to an instance.

    For a member, these are the ids of the whole outermost group, clone or bundle, unless *strict*.
    A resource that is not in the CIB, such as a deleted one, has only its own id.
    """
    name = id.partition(":")[0]
    resource = next((element for element in _resources(cib) if element.get("id") == name), None)
    if resource is None or (strict and name != id):
        return (id,)
    scope = resource
    if not strict:
        scope = next(reversed(list(resource.iterancestors(*COLLECTIVES))), resource)
    ids = [str(element.get("id")) for element in scope.iter("primitive")]
    for bundle in scope.iter("bundle"):
        ids += bundle_replica_ids(bundle)
    return tuple(ids)


def history_ids(cib: Cib) -> set[str]:
    """Return the ids in operation histories, without instance numbers, of all resources."""
    ids = {str(resource.get("id")) for resource in _resources(cib)}
    return ids.union(
        *(bundle_replica_ids(resource) for resource in _resources(cib) if resource.tag == "bundle")
    )


def _resources(cib: Cib) -> Iterator[etree._Element]:
    section = cib.tree.find("configuration/resources")
    if section is not None:
        yield from section.iter(*RESOURCES)


def bundle_replica_ids(bundle: etree._Element) -> list[str]:
    """Return the ids of a bundle's containers, and of their connections and addresses."""
    container = next((child for child in bundle if child.tag in _CONTAINERS), None)
    if container is None:
        return []
    id = bundle.get("id")
    count = _number(container, "replicas") or _number(container, "promoted-max") or 1
    names = [f"{id}-{kind}{n}" for n in range(count) for kind in (f"{container.tag}-", "")]
    network = bundle.find("network")
    try:
        first = ip_address(network.get("ip-range-start", "") if network is not None else "")
    except ValueError:
        return names
    return names + [f"{id}-ip-{first + n}" for n in range(count)]


def _number(element: etree._Element, name: str) -> int:
    text = element.get(name, "")
    return count_of(text)
