"""The whole CIB as objects. Each section is read when it is first used."""

from copy import copy
from functools import cached_property

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.objects.base import XmlObject, attributes_of
from pcsx.cib.objects.constraints import (
    ColocationConstraint,
    Constraint,
    LocationConstraint,
    OrderConstraint,
    TicketConstraint,
)
from pcsx.cib.objects.nodes import NodeDefinition, Tag
from pcsx.cib.objects.nvpairs import ClusterPropertySet, MetaAttributes
from pcsx.cib.objects.others import AclGroup, AclRole, AclTarget, Alert, FencingLevel
from pcsx.cib.objects.resources import (
    BundleDefinition,
    CloneDefinition,
    GroupDefinition,
    PrimitiveDefinition,
    ResourceDefinition,
    Template,
)
from pcsx.cib.objects.status import NodeState, TicketState
from pcsx.cib.resources.removals import Removal, removals_in


class Document:
    """A `Cib` as typed objects. Unknown elements of a section are ignored."""

    def __init__(self, cib: Cib) -> None:
        self.cib = cib
        self._tree = cib.tree
        self.attributes: dict[str, str] = attributes_of(cib.tree)
        """Attributes of the `cib` element: versions, quorum, the DC."""

    def _section[T: XmlObject](self, path: str, *classes: type[T]) -> tuple[T, ...]:
        section = self._tree.find(path)
        if section is None:
            return ()
        by_tag = {cls.tag: cls for cls in classes}
        return tuple(
            cls.from_xml(child) for child in section if (cls := by_tag.get(child.tag)) is not None
        )

    @cached_property
    def crm_config(self) -> tuple[ClusterPropertySet, ...]:
        """Return the sets of cluster options."""
        return self._section("configuration/crm_config", ClusterPropertySet)

    @cached_property
    def rsc_defaults(self) -> tuple[MetaAttributes, ...]:
        """Return the sets of resource defaults."""
        return self._section("configuration/rsc_defaults", MetaAttributes)

    @cached_property
    def op_defaults(self) -> tuple[MetaAttributes, ...]:
        """Return the sets of operation defaults."""
        return self._section("configuration/op_defaults", MetaAttributes)

    @cached_property
    def nodes(self) -> tuple[NodeDefinition, ...]:
        """Return the configured nodes."""
        return self._section("configuration/nodes", NodeDefinition)

    @cached_property
    def resources(self) -> tuple[ResourceDefinition, ...]:
        """Return the top-level resources, including templates, in order."""
        return self._section(
            "configuration/resources",
            PrimitiveDefinition,
            Template,
            GroupDefinition,
            CloneDefinition,
            BundleDefinition,
        )

    @cached_property
    def constraints(self) -> tuple[Constraint, ...]:
        """Return the constraints of all kinds, in order."""
        constraints = self._section(
            "configuration/constraints",
            LocationConstraint,
            ColocationConstraint,
            OrderConstraint,
            TicketConstraint,
        )
        return tuple(
            item
            for item in constraints
            if isinstance(
                item, LocationConstraint | ColocationConstraint | OrderConstraint | TicketConstraint
            )
        )

    @cached_property
    def tags(self) -> tuple[Tag, ...]:
        """Return the tags."""
        return self._section("configuration/tags", Tag)

    @cached_property
    def fencing_levels(self) -> tuple[FencingLevel, ...]:
        """Return the fencing levels."""
        return self._section("configuration/fencing-topology", FencingLevel)

    @cached_property
    def acl_roles(self) -> tuple[AclRole, ...]:
        """Return the roles of the ACLs."""
        return self._section("configuration/acls", AclRole)

    @cached_property
    def acl_targets(self) -> tuple[AclTarget, ...]:
        """Return the users of the ACLs."""
        return self._section("configuration/acls", AclTarget)

    @cached_property
    def acl_groups(self) -> tuple[AclGroup, ...]:
        """Return the groups of users of the ACLs."""
        return self._section("configuration/acls", AclGroup)

    @cached_property
    def alerts(self) -> tuple[Alert, ...]:
        """Return the alerts."""
        return self._section("configuration/alerts", Alert)

    @cached_property
    def removals(self) -> tuple[Removal, ...]:
        """Return what recent changes have removed, as far as it may still be running."""
        return removals_in(self.cib)

    @cached_property
    def removed_resources(self) -> dict[str, PrimitiveDefinition | CloneDefinition]:
        """Return the last definition of each primitive in `removals`, by its id."""
        elements = (etree.fromstring(text) for item in self.removals for text in item.definitions)
        return {
            primitive.get("id", ""): (
                PrimitiveDefinition if element is primitive else CloneDefinition
            ).from_xml(element)
            for element in elements
            for primitive in element.iter("primitive")
        }

    @cached_property
    def states(self) -> tuple[NodeState, ...]:
        """Return the states of the nodes."""
        return self._section("status", NodeState)

    @cached_property
    def tickets(self) -> tuple[TicketState, ...]:
        """Return the states of the tickets."""
        return self._section("status/tickets", TicketState)

    def narrowed(
        self,
        *,
        states: tuple[NodeState, ...],
        resources: tuple[ResourceDefinition, ...] | None = None,
        constraints: tuple[Constraint, ...] | None = None,
    ) -> Document:
        """Return the same CIB with only these states, resources and constraints.

        Other sections that were already read are shared.
        """
        view = copy(self)
        vars(view)["states"] = states
        if resources is not None:
            vars(view)["resources"] = resources
        if constraints is not None:
            vars(view)["constraints"] = constraints
        return view

    def find[T: XmlObject](self, cls: type[T], element_id: str) -> T | None:
        """Return the *cls* with this id, anywhere in the CIB."""
        element = self._element(cls.tag, element_id)
        return None if element is None else cls.from_xml(element)

    def mentions(self, tag: str, names: frozenset[str], value: str) -> bool:
        """Return whether a name-value pair in a set *tag* of resources or defaults has *value*."""
        for path in ("configuration/resources", "configuration/rsc_defaults"):
            section = self._tree.find(path)
            blocks = section.iter(tag) if section is not None else ()
            for block in blocks:
                for pair in block.iter("nvpair"):
                    if pair.get("value") == value and pair.get("name") in names:
                        return True
        return False

    def has_value_with_prefix(self, *prefixes: str) -> bool:
        """Return whether any value in the configuration starts with one of *prefixes*."""
        configuration = self._tree.find("configuration")
        if configuration is None:
            return False
        text: bytes = etree.tostring(configuration)
        return any(f'"{prefix}'.encode() in text for prefix in prefixes)

    def _element(self, tag: str, element_id: str) -> etree._Element | None:
        return next((e for e in self._tree.iter(tag) if e.get("id") == element_id), None)
