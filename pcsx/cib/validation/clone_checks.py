"""Reject promotable clones whose agent cannot promote, because it is not an OCF agent."""

from pcsx.cib.document import Cib
from pcsx.cib.resources.resource_structure import promotables
from pcsx.errors import Finding


def check_promotable_agents(cib: Cib, old: Cib | None = None) -> list[Finding]:
    """Return an error for each promotable resource without an OCF agent, unless *old* has it."""
    classes = _unpromotable(cib)
    known = _unpromotable(old) if classes and old is not None else {}
    return [
        Finding.error(
            "not-promotable",
            id,
            f"{id} cannot be promoted, because {standard} agents do not support promotion",
            hint="Use an OCF agent, or a clone that is not promotable.",
            force="not-promotable",
        )
        for id, standard in classes.items()
        if known.get(id) != standard
    ]


def _unpromotable(cib: Cib) -> dict[str, str]:
    """Return the agent class of each non-OCF primitive in a promotable clone, by id."""
    section = cib.tree.find("configuration/resources")
    if section is None or not (promotable := set(promotables(section))):
        return {}
    templates = {element.get("id"): element.get("class") for element in section.iter("template")}
    classes = {
        str(primitive.get("id")): primitive.get("class") or templates.get(primitive.get("template"))
        for primitive in section.iter("primitive")
        if primitive.get("id") in promotable
    }
    return {id: name for id, name in classes.items() if name and name != "ocf"}
