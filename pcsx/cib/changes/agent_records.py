"""Recognize the records that agents keep among the cluster properties and node attributes.

The CIB does not say who wrote a value, so the records of known agents are recognized by their
names. `running_state.py` defines what happens to records, and `controls.py` who may write them.
"""

import re
from functools import cached_property
from typing import Final

from lxml import etree

from pcsx.catalog.tables import AGENTS, AGENTS_WITH_PROTECTED_RECORDS, SERVICES
from pcsx.cib.elements import RESOURCES

DATABASE_SET: Final = "pcsx-postgresql"
"""The id of the property set in which `ocf:pcsx:postgresql` keeps its records."""

_SCORE_OR_FAILURE: Final = re.compile(r"(?:master|fail-count|last-failure)-([^:#]*)")
_DATABASE_RECORD: Final = re.compile(r"(.+)-(?:record(?:-[a-z]+)?|read-by)")
_REPLICATION_RECORD: Final = re.compile(r"(.+)(?:-data-status|_REPL_INFO)")
"""The records of the stock agents pgsql, mysql, mariadb and redis."""
_DATABASE_SUFFIXES: Final = frozenset(
    suffix for agent in AGENTS if agent.has_protected_records for suffix in agent.record_suffixes
)
"""What follows a database's id in the names of its further records."""
_OTHER_SUFFIXES: Final = frozenset(
    suffix
    for agent in AGENTS
    if not agent.has_protected_records
    for suffix in agent.record_suffixes
)
_NAMES_BY_AGENT: Final = tuple(
    (re.compile(types), re.compile(names))
    for service in SERVICES.values()
    for types, names in service.records
)
"""The records whose names do not begin with a resource id: agent types, and their names."""
_ATTRIBUTE_USES: Final = ("attribute", "score-attribute", "node-attribute", "target-attribute")


class RecordOwners:
    """The resources of the CIB with the root *tree*, as owners of attributes and properties."""

    def __init__(self, tree: etree._Element) -> None:
        self._tree = tree

    def record_owner(self, name: str, set_id: str = "") -> str:
        """Return the resource whose agent keeps a record under *name*, or "" if none is known.

        *set_id* is the set that holds the value. The resource may have been deleted, because a
        record outlives it as its data does.
        """
        # By the name's form, such as `db-record` or `redis_REPL_INFO`.
        match = _DATABASE_RECORD.fullmatch(name)
        if match and (set_id == DATABASE_SET or self.is_database(match[1])):
            return match[1]
        if match := _REPLICATION_RECORD.fullmatch(name):
            return match[1]

        # By a fixed name, which belongs to the first resource of an agent that uses it.
        for agents, names in _NAMES_BY_AGENT:
            if names.fullmatch(name):
                return next((id for id in self.resources if agents.fullmatch(self._type(id))), "")

        # By an existing resource's id: its promotion score, or one of its agent's suffixes.
        owner = self.named_after(name)
        if name == f"master-{owner}":
            return owner
        suffixes = _DATABASE_SUFFIXES if self.is_database(owner) else _OTHER_SUFFIXES
        return owner if name.removeprefix(owner) in suffixes else ""

    def named_after(self, name: str) -> str:
        """Return the resource after which the attribute or property *name* is named, or "".

        Agents of replicated services prefix such names with their resource's id, as in `db-record`
        or `redis_REPL_INFO`. The longest matching id wins, so that `db` does not own the names of
        `db-2`. Only clones and databases count, except for scores and fail counts.
        """
        if match := _SCORE_OR_FAILURE.match(name):
            return match[1] if match[1] in self.resources else ""
        separators = [index for index, character in enumerate(name[:256]) if character in "-_"]
        owner = next(
            (name[:end] for end in reversed(separators) if name[:end] in self.resources), ""
        )
        return owner if owner and (self._is_cloned(owner) or self.is_database(owner)) else ""

    def is_database(self, id: str) -> bool:
        """Return whether the attributes of *id* decide which data is kept, as for PostgreSQL."""
        if id not in self.resources:
            return False
        agent = self.definition_of(self.resources[id])
        return ("ocf", agent.get("provider"), agent.get("type")) in AGENTS_WITH_PROTECTED_RECORDS

    def placed_by(self, name: str) -> set[str]:
        """Return the resources whose constraints test the node attribute *name*.

        An empty id stands for a fencing level, or for a constraint with sets or a pattern.
        """
        return self._attribute_users.get(name, set())

    def definition_of(self, primitive: etree._Element) -> etree._Element:
        """Return the element that names the agent of *primitive*: its template, or itself."""
        templates = self._tree.iterfind("configuration/resources/template")
        used = (
            template for template in templates if template.get("id") == primitive.get("template")
        )
        return next(used, primitive)

    @cached_property
    def resources(self) -> dict[str, etree._Element]:
        """Return the elements of all resources, by id."""
        sections = self._tree.iterfind("configuration/resources")
        return {item.get("id", ""): item for part in sections for item in part.iter(*RESOURCES)}

    def _type(self, id: str) -> str:
        return self.definition_of(self.resources[id]).get("type", "")

    def _is_cloned(self, id: str) -> bool:
        return any(True for _ in self.resources[id].iterancestors("clone", "master", "bundle"))

    @cached_property
    def _attribute_users(self) -> dict[str, set[str]]:
        users: dict[str, set[str]] = {}
        for section in ("constraints", "fencing-topology"):
            for constraint in self._tree.iterfind(f"configuration/{section}/*"):
                names = (part.get(use) for part in constraint.iter("*") for use in _ATTRIBUTE_USES)
                for name in filter(None, names):
                    users.setdefault(name, set()).add(constraint.get("rsc", ""))
        return users
