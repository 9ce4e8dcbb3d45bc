"""Extract a service's agents, parameters, operations and constraints for the web UI."""

from collections.abc import Iterator

from pcsx.cib.document import Cib
from pcsx.cib.edit.tree import Element, configuration, resource
from pcsx.cib.objects.document import Document
from pcsx.cib.resources.exclusive import resolve_reference
from pcsx.errors import Failed, unknown
from pcsx.shell.output.constraints import TITLES, kind_lines
from pcsx.text.patterns import BadPattern, compiled

_KINDS = ("primitive", "group", "clone", "master", "bundle")
_REFERENCE_ATTRIBUTES = ("rsc", "with-rsc", "first", "then")


def definition_of(cib: Cib, id: str) -> dict[str, object]:
    """Return the `parts` and `constraints` of the resource *id*; *cib* must have no secrets."""
    config = configuration(cib.tree)
    top_resource = resource(config, id)
    if top_resource is None:
        raise Failed(*unknown("resource", f"{id:.80}"))
    parts = [*top_resource.iter(*_KINDS)]
    names = {name for part in parts if (name := part.get("id"))}
    names |= {name for part in parts if (name := part.get("template"))}
    names |= {
        tag.get("id", "")
        for tag in config.iterfind("tags/tag")
        if any(ref.get("id") in names for ref in tag)
    }
    return {
        "parts": [_describe_resource(part, config) for part in parts],
        "constraints": [*_constraints(cib, names, id)],
    }


def _describe_resource(element: Element, config: Element) -> dict[str, object]:
    """Return the JSON for one resource, including what its template adds."""
    templates = config.iterfind("resources/template")
    owners = [
        element,
        *(template for template in templates if template.get("id") == element.get("template")),
    ]
    agent = (owners[-1].get(name) for name in ("class", "provider", "type"))
    container = element.iterchildren("podman", "docker", "network")

    return {
        "id": element.get("id"),
        "kind": element.tag,
        "agent": ":".join(filter(None, agent)),
        "description": element.get("description", ""),
        "parameters": [
            *_pairs(owners, "instance_attributes", config),
            *([name, value, ""] for settings in container for name, value in settings.items()),
        ],
        "meta": _pairs(owners, "meta_attributes", config),
        "operations": [
            [
                op.get("name"),
                " ".join(
                    f"{key!s}={setting!s}"
                    for key, setting in op.items()
                    if key not in ("id", "name")
                ),
            ]
            for owner in owners
            for op in owner.iterfind("operations/op")
        ],
    }


def _pairs(owners: list[Element], tag: str, config: Element) -> list[list[str]]:
    """Return name, value and a remark for each nvpair in the *tag* sets of *owners*."""
    pairs = []
    for owner in owners:
        for pair_set in (resolve_reference(element) for element in owner.iterfind(tag)):
            remarks = ["conditional on a rule"] if pair_set.find("rule") is not None else []
            remarks += [f"from {owner.get('id')}"] if owner is not owners[0] else []
            for pair in (resolve_reference(element) for element in pair_set.iterfind("nvpair")):
                pairs.append([pair.get("name", ""), pair.get("value", ""), ", ".join(remarks)])
    return pairs


def _constraints(cib: Cib, names: set[str], top_id: str) -> Iterator[dict[str, object]]:
    """Yield the constraints on any of *names* by kind, formatted as `pcsx constraint` does."""

    def drop_unrelated(root: Element) -> None:
        for section in root.iterfind("configuration/constraints"):
            section[:] = [
                constraint for constraint in section if _applies_to(constraint, names, top_id)
            ]

    document = Document(cib.edited(drop_unrelated))
    for kind in TITLES:
        _, *lines = kind_lines(document, kind, ids=False, show_expired=False)
        if lines:
            yield {"kind": kind.removeprefix("rsc_"), "lines": lines}


def _applies_to(constraint: Element, names: set[str], top_id: str) -> bool:
    if (pattern := constraint.get("rsc-pattern")) is not None:
        try:
            matches = compiled(pattern.removeprefix("!")).search(top_id) is not None
        except BadPattern:
            return False
        return matches != pattern.startswith("!")
    refs = (ref.get("id") for ref in constraint.iter("resource_ref"))
    return not names.isdisjoint((*map(constraint.get, _REFERENCE_ATTRIBUTES), *refs))
