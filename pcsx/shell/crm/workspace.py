"""A configuration that is being edited: apply definitions; delete, rename and regroup elements.

A definition is one parsed line of crm syntax. The configuration is a tree of `Element`s that
mirrors the CIB's XML. A method that fails changes nothing. `pcsx.cib.validation.configuration`
decides whether the result is valid.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from pcsx.cib.document import SECTIONS as SECTION_ORDER
from pcsx.cib.editable import COMMENTS, Element
from pcsx.cib.elements import COLLECTIVES, ELEMENTS, NAMED, REFERENCES, RESOURCES
from pcsx.cib.ids import IdGenerator, ids_in
from pcsx.cib.properties.property_sets import key_of
from pcsx.errors import Finding, Refused
from pcsx.shell.crm.cluster import SECTIONS
from pcsx.shell.crm.definition import Definition, MergeMode
from pcsx.shell.crm.lexer import at_line
from pcsx.shell.crm.pruning import REFERRING, Pruner, SideEffect

_DEFAULT_IDS: Final = {section: name for section, _, name in SECTIONS.values()}
_OPTION_SETS: Final = ("cluster_property_set", "meta_attributes")


class Workspace:
    """One configuration and the operations on it."""

    def __init__(self, configuration: Element) -> None:
        """Edit *configuration* in place; the caller must not keep using it."""
        self.root = configuration

    # --- finding

    def section(self, tag: str) -> Element:
        """Return the section *tag*, which is created if necessary."""
        section = self.root.find(tag)
        if section is None:
            section = Element(tag)
            rank = _section_rank(tag)
            position = sum(_section_rank(other.tag) <= rank for other in self.root.children)
            self.root.children.insert(position, section)
        return section

    def find(self, name: str) -> Element | None:
        """Return the element, node or set of options called *name*, or None."""
        if name == "fencing_topology":
            return self.root.find("fencing-topology")
        matches = [e for _, e in self._named_elements() if name_of(e) == name]
        # A node may have the same name as another element, which then takes precedence.
        others = (e for e in matches if e.tag != "node")
        return next(others, matches[0] if matches else None)

    def unknown(self, name: str, kind: str = "id", code: str = "unknown") -> Finding:
        """Return the error "no such *kind*: *name*", with suggestions."""
        known = [
            name_of(e)
            for _, e in self._named_elements()
            if kind != "resource" or e.tag in RESOURCES
        ]
        return Finding.no_such(code, kind, name, known)

    def find_existing(self, definition: Definition) -> Element | None:
        """Return the element that *definition* would replace; node names are separate from ids."""
        name = definition.name
        if definition.element.tag == "node":
            nodes = self.root.find("nodes") or Element("nodes")
            return next((e for e in nodes.children if name_of(e) == name), None)
        named = (e for _, e in self._named_elements() if e.attributes.get("id") == name)
        return next((e for e in named if e.tag != "node"), None)

    def has(self, definition: Definition) -> bool:
        """Return whether the element of *definition* exists already, with the same tag."""
        if definition.mode is MergeMode.SECTION:
            return bool(self.section(definition.section).children)
        old = self.find_existing(definition) if definition.mode is MergeMode.REPLACE else None
        return old is not None and old.tag == definition.element.tag and old.tag != "node"

    def names(self) -> list[str]:
        """Return the names that can be shown, edited and deleted, in the order of the CIB."""
        return [name_of(element) for _, element in self._named_elements()]

    def _named_elements(self) -> Iterator[tuple[Element, Element]]:
        for section in self.root.children:
            for element in section.children:
                yield section, element
                if element.tag in COLLECTIVES:  # a group, clone or bundle
                    for inner in element.walk():
                        if inner is not element and inner.tag in RESOURCES:
                            yield section, inner

    # --- definitions

    def define(
        self, definitions: Sequence[Definition], *, replace: bool, merge_nodes: bool = True
    ) -> None:
        """Add all *definitions*, in any order; raises `Refused` with all errors.

        With *replace*, a definition replaces the element with its name; otherwise that is an error.
        """
        applier = _DefinitionApplier(self, definitions, replace=replace, merge_nodes=merge_nodes)
        self._atomically(applier.apply)

    def _atomically(self, work: Callable[[], None]) -> None:
        before = self.root.copy()
        try:
            work()
        except Refused:
            self.root = before
            raise

    # --- commands

    def delete(self, names: Sequence[str]) -> list[str]:
        """Delete the elements *names* and their dependents; return notes on the other changes."""
        effects: list[SideEffect] = []
        pruner = Pruner(self.root, self.section)

        def work() -> None:
            findings = [self.unknown(name) for name in names if self.find(name) is None]
            if findings:
                raise Refused(findings)
            for name in names:
                element = self.find(name)
                if element is not None and element.tag == "acl_role":
                    self._refuse_if_used(name, {*names})
                if element is not None:
                    effects.extend(pruner.delete(element))

        self._atomically(work)
        remaining = {element.id for element in self.root.walk()}
        return [effect.text for effect in effects if remaining.issuperset(effect.about)]

    def move_member_constraints(
        self, definition: Definition, kept: Sequence[str] = ()
    ) -> list[str]:
        """Replace members by their container in all constraints but *kept*; return the changes."""
        pruner = Pruner(self.root, self.section)
        return list(pruner.move_constraints_to(definition.name, definition.members, kept))

    def drop_missing_options(self, definitions: Sequence[Definition], names: Sequence[str]) -> None:
        """Remove from the option sets *names* the values that *definitions* no longer contain."""
        for name in names:
            existing = self.find(name)
            if existing is None or existing.tag not in _OPTION_SETS:
                continue
            section = self.root.parent_of(existing).tag
            key = key_of if existing.tag == "cluster_property_set" else str
            kept = {
                (child.tag, key(child.get("name")))
                for definition in definitions
                if definition.mode is MergeMode.MERGE
                and definition.section == section
                and (definition.name or _DEFAULT_IDS[section]) == name
                for child in definition.element.children
            }
            existing.children = [
                c for c in existing.children if (c.tag, key(c.get("name"))) in kept
            ]

    def rename(self, old: str, new: str) -> None:
        """Rename the element *old* to *new*, also in all references to it."""
        element = self._require(old)
        if self.find(new) is not None or new in set(ids_in(self.root)):
            raise Refused([_error("id-taken", new, f"{new} already exists")])
        if element.tag not in NAMED or element.tag == "node":
            raise Refused([_error("rename", old, f"{old} cannot be renamed")])

        element.attributes["id"] = new
        for inner in self.root.walk():
            if inner.tag in REFERENCES and inner.id == old:
                inner.attributes["id"] = new
            for attribute in REFERRING:
                if inner.get(attribute) == old and not (inner.tag in NAMED and attribute == "id"):
                    inner.attributes[attribute] = new
            if inner.tag == "fencing-level" and old in inner.get("devices").split(","):
                devices = [new if d == old else d for d in inner.get("devices").split(",")]
                inner.attributes["devices"] = ",".join(devices)

    def add_to_group(self, name: str, member: str, *, after: str = "", before: str = "") -> None:
        """Add the primitive *member* to the group *name*: at the end, or beside another member."""
        group = self._require_group(name)
        primitive = self._require(member)
        if primitive.tag != "primitive":
            raise Refused([_error("group-member", member, f"{member} is not a primitive")])
        parent_element = self.root.parent_of(primitive)
        if parent_element is not self.section("resources"):
            raise Refused([_error("taken", member, f"{member} is already in {parent_element.id}")])

        position = len(group.children)
        if beside := after or before:
            other = next((c for c in group.children if c.id == beside), None)
            if other is None:
                raise Refused([_error("group-member", beside, f"{beside} is not in {name}")])
            position = _index(group, other)
            if after:
                position += 1

        del parent_element.children[_index(parent_element, primitive)]
        group.children.insert(position, primitive)

    def remove_from_group(self, name: str, member: str) -> None:
        """Remove *member* from the group *name*; it becomes a top-level resource."""
        group = self._require_group(name)
        primitive = next((c for c in group.all("primitive") if c.id == member), None)
        if primitive is None:
            raise Refused([_error("group-member", member, f"{member} is not in {name}")])
        if len(group.all("primitive")) == 1:
            raise Refused(
                [
                    _error(
                        "group-empty",
                        name,
                        f"{member} is the only member of {name}; delete {name} instead",
                    )
                ]
            )
        del group.children[_index(group, primitive)]
        self.section("resources").children.append(primitive)

    def set_value(self, path: str, value: str) -> None:
        """Set the option or operation attribute *path*: ID.NAME or ID.OP[:N].NAME."""
        owner, *rest = path.split(".")
        # Ids may contain dots, so find the longest prefix of the path that names an element.
        for n in range(len(rest), 0, -1):
            element = self.find(".".join([owner, *rest[: n - 1]]))
            if element is not None:
                break
        else:
            raise Refused([self.unknown(owner)])

        words = rest[n - 1 :]
        name = ".".join(words)
        for pair in (
            e for e in _own_elements(element) if e.tag == "nvpair" and e.get("name") == name
        ):
            pair.attributes["value"] = value
            return

        if len(words) == 2 and (op := _op_of(element, words[0])) is not None:
            op.attributes[words[1]] = value
            return
        if len(words) == 3 and (op := _op_of(element, f"{words[0]}:{words[1]}")) is not None:
            op.attributes[words[2]] = value
            return
        if len(words) == 1 and name in element.attributes and name != "id":
            element.attributes[name] = value
            return

        text = f"{owner} does not have a settable attribute named {name}"
        raise Refused([_error("no-attribute", path, text)])

    def erase(self, *, nodes: bool = False) -> None:
        """Delete everything; the nodes are kept unless *nodes* is true."""
        for section in self.root.children:
            if section.tag != "nodes" or nodes:
                section.children.clear()
                section.attributes.clear()

    def _refuse_if_used(self, role: str, being_deleted: set[str]) -> None:
        users = [
            user.id
            for user in self.section("acls").children
            if user.id not in being_deleted
            and any(c.tag in ("role", "role_ref") and c.id == role for c in user.children)
        ]
        if users:
            text = f"role {role} is still assigned to {', '.join(users)}"
            raise Refused([_error("in-use", role, text)])

    def _require_group(self, name: str) -> Element:
        group = self._require(name)
        if group.tag != "group":
            raise Refused([_error("no-group", name, f"{name} is a {group.tag}, not a group")])
        return group

    def _require(self, name: str) -> Element:
        element = self.find(name)
        if element is None:
            raise Refused([self.unknown(name)])
        return element


class _DefinitionApplier:
    """Applies the definitions of one `Workspace.define` call, and collects their errors."""

    def __init__(
        self,
        workspace: Workspace,
        definitions: Sequence[Definition],
        *,
        replace: bool,
        merge_nodes: bool,
    ) -> None:
        self.workspace = workspace
        self.definitions = definitions
        self.replace = replace
        self.merge_nodes = merge_nodes
        self.findings: list[Finding] = []
        self.new: list[Element] = []
        self.id_generator = IdGenerator(set())

    def apply(self) -> None:
        self.check_duplicates()
        self.raise_findings()

        # The ids inside a replaced element are free for its successor.
        replaced = [
            old
            for d in self.definitions
            if d.mode is MergeMode.REPLACE and (old := self.workspace.find_existing(d)) is not None
        ]
        released_ids = {id_ for old in replaced if old.tag != "node" for id_ in _own_ids(old)}
        if not self.merge_nodes:  # the sets of a node are replaced too, but its own id stays
            sets = (child for old in replaced if old.tag == "node" for child in old.children)
            released_ids |= {id_ for child in sets for id_ in ids_in(child)}
        self.id_generator = IdGenerator(set(ids_in(self.workspace.root)) - released_ids)
        self.id_generator.taken |= {name for d in self.definitions for name in ids_in(d.element)}

        self.release_members(replaced)
        # A monitor may come before its resource in the text, so monitors are added last.
        for definition in sorted(
            self.definitions, key=lambda entry: entry.mode is MergeMode.MONITOR
        ):
            self.apply_definition(definition)

        # Groups come first, because a clone may contain one.
        for container_tags in (("group",), ("clone", "master", "bundle")):
            for definition in self.definitions:
                if (
                    definition.element.tag in container_tags
                    and definition.mode is MergeMode.REPLACE
                ):
                    self.move_members_in(definition)

        self.resolve_references()
        self.raise_findings()

    def raise_findings(self) -> None:
        if self.findings:
            raise Refused(self.findings)

    def refuse(self, definition: Definition, code: str, text: str, hint: str = "") -> None:
        finding = Finding.error(code, definition.name, text, hint=hint)
        self.findings.append(at_line(finding, definition.number))

    def refuse_unknown(self, definition: Definition, kind: str, name: str) -> None:
        finding = self.workspace.unknown(name, kind, code="no-resource")
        self.refuse(definition, finding.code, finding.text, finding.hint)

    def check_duplicates(self) -> None:
        seen: set[tuple[bool, str]] = set()
        for definition in self.definitions:
            if definition.mode is not MergeMode.REPLACE or not definition.name:
                continue
            name = definition.name
            key = (definition.element.tag == "node", name)
            old = self.workspace.find_existing(definition)

            if key in seen:
                self.refuse(definition, "id-twice", f"{name} is defined twice")
            elif old is not None and old.tag != definition.element.tag:
                are_both_clones = {old.tag, definition.element.tag} <= {"clone", "master"}
                if not are_both_clones:
                    self.refuse(definition, "id-taken", f"{name} already exists as a {old.tag}")
            elif old is not None and not self.replace and old.tag != "node":
                self.refuse(definition, "id-taken", f"{name} already exists")
            seen.add(key)

    def release_members(self, replaced: Sequence[Element]) -> None:
        """Move the members out of containers that are redefined, to the top level."""
        resources = self.workspace.section("resources")
        for container in replaced:
            if container.tag not in COLLECTIVES:
                continue
            members = container.all(*RESOURCES)
            container.children = [c for c in container.children if c.tag not in RESOURCES]
            parent_element = self.workspace.root.parent_of(container)
            # A nested container has no top-level position, so its members go to the end.
            if parent_element is not resources:
                position = len(resources.children)
            else:
                position = _index(resources, container)
            resources.children[position:position] = members

    def apply_definition(self, definition: Definition) -> None:
        match definition.mode:
            case MergeMode.MONITOR:
                self.add_operation(definition)
            case MergeMode.MERGE:
                self.merge_options(definition)
            case MergeMode.SECTION:
                self.put_section(definition)
            case MergeMode.CHILDREN:
                self.put_children(definition)
            case MergeMode.REPLACE:
                self.put_element(definition)

    def put_element(self, definition: Definition) -> None:
        element = definition.element
        old = self.workspace.find_existing(definition)
        if element.tag == "node":
            self.put_node(definition, old)
            return

        self.id_generator.fill(element)
        self.new.append(element)
        if old is None:
            self.workspace.section(definition.section).children.append(element)
            return

        parent_element = self.workspace.root.parent_of(old)
        parent_element.children[_index(parent_element, old)] = element
        if COMMENTS not in element.attributes and COMMENTS in old.attributes:
            element.attributes[COMMENTS] = old.attributes[COMMENTS]

    def put_node(self, definition: Definition, old: Element | None) -> None:
        node = definition.element
        self.id_generator.fill(node)
        if old is None:
            node.attributes.setdefault("id", node.get("uname"))
            self.workspace.section("nodes").children.append(node)
            return

        if not self.merge_nodes:
            old.attributes |= node.attributes
            old.children = node.children
            return

        if "description" in node.attributes:
            old.attributes["description"] = node.get("description")
        for attributes in node.children:
            existing = next((c for c in old.children if _is_same_set(c, attributes)), None)
            if existing is None:
                old.children.append(attributes)
            else:
                _merge_pairs(existing, attributes)

    def merge_options(self, definition: Definition) -> None:
        element = definition.element
        section = self.workspace.section(definition.section)
        default = _DEFAULT_IDS[definition.section]
        existing = self.set_to_merge(section, element, default)
        if existing is None:
            element.attributes.setdefault("id", default)
            self.id_generator.fill(element)
            section.children.append(element)
            return

        # A pair that is set again keeps its id.
        element.attributes["id"] = existing.id
        self.id_generator.taken -= set(ids_in(existing))
        pair_ids = {pair.get("name"): pair.id for pair in existing.all("nvpair")}
        for pair in element.all("nvpair"):
            if pair.get("name") in pair_ids and not pair.id:
                pair.attributes["id"] = pair_ids[pair.get("name")]
        self.id_generator.taken |= set(ids_in(existing))
        self.id_generator.fill(element)

        existing.attributes |= element.attributes
        if rules := element.all("rule"):
            existing.children = rules + [
                child for child in existing.children if child.tag != "rule"
            ]
        _merge_pairs(existing, element)

    def set_to_merge(self, section: Element, element: Element, default: str) -> Element | None:
        sets = section.all(*_OPTION_SETS)
        set_id = element.id or default
        for existing in sets:
            if existing.id == set_id:
                return existing
        if element.id or element.find("rule") is not None:
            return None
        return next(
            (existing for existing in sets if existing.find("rule") is None and existing.id), None
        )

    def put_section(self, definition: Definition) -> None:
        element = definition.element
        section = self.workspace.section(definition.section)
        if section.children and not self.replace:
            self.refuse(
                definition, "id-taken", f"{definition.section} already exists; edit or delete it"
            )
            return
        if definition.section == "fencing-topology":
            self.id_generator.taken -= set(ids_in(section))
            element.children = list(self.expanded_levels(element.children))
        self.id_generator.fill(element)
        section.children = element.children
        section.attributes = dict(element.attributes)

    def put_children(self, definition: Definition) -> None:
        section = self.workspace.section(definition.section)
        section.attributes |= definition.element.attributes
        for child in definition.element.children:
            self.id_generator.fill(child)
            position = [n for n, c in enumerate(section.children) if c.id and c.id == child.id]
            if position:
                section.children[position[0]] = child
            else:
                section.children.append(child)

    def expanded_levels(self, levels: Sequence[Element]) -> Iterator[Element]:
        """Yield *levels*; a level without a target is repeated for each node."""
        for_all = [level for level in levels if not _has_target(level)]
        yield from (level for level in levels if _has_target(level))
        if for_all:
            for node in self.workspace.section("nodes").all("node"):
                for level in for_all:
                    attributes = {"target": node.get("uname"), **level.attributes}
                    yield Element("fencing-level", attributes)

    def add_operation(self, definition: Definition) -> None:
        resource = self.workspace.find(definition.target)
        if resource is None or resource.tag not in ("primitive", "template"):
            self.refuse_unknown(definition, "primitive", definition.target)
            return
        operations = resource.find("operations") or resource.add("operations")
        op = definition.element
        self.id_generator.fill(op, resource.id)
        operations.children.append(op)

    def move_members_in(self, definition: Definition) -> None:
        container = definition.element
        resources = self.workspace.section("resources")
        insert_at = len(container.children)
        if container.tag == "bundle":  # the schema has the primitive before the attribute sets
            leading_tags = ("docker", "podman", "rkt", "network", "storage")
            insert_at = sum(child.tag in leading_tags for child in container.children)

        members = []
        for name in definition.members:
            member = self.workspace.find(name)
            if member is None or member.tag not in RESOURCES:
                self.refuse_unknown(definition, "resource", name)
            elif member.tag not in ELEMENTS[container.tag].members:
                self.refuse(
                    definition,
                    "member-kind",
                    f"{container.id} cannot contain {name}, which is a {member.tag}",
                )
            elif member in members:
                self.refuse(definition, "member-twice", f"{name} is listed twice")
            elif (parent_element := self.workspace.root.parent_of(member)) is not resources:
                self.refuse(definition, "member-taken", f"{name} is already in {parent_element.id}")
            else:
                members.append(member)

        for member in members:
            del resources.children[_index(resources, member)]
        container.children[insert_at:insert_at] = members

    def resolve_references(self) -> None:
        """Replace an `id-ref` that names an object by the id of the set inside that object."""
        for element in (inner for new in self.new for inner in new.walk()):
            name = element.get("id-ref")
            owner = self.workspace.find(name) if name else None
            if owner is None or owner.tag == element.tag or owner.tag not in NAMED:
                continue
            target = next((e for e in owner.walk() if e.tag == element.tag), None)
            if target is not None:
                element.attributes["id-ref"] = target.id or target.get("id-ref")
            # An `operations` element may have no id yet, and needs one to be referred to.
            if element.get("id-ref") == name and element.tag == "operations" and target is not None:
                target.attributes["id"] = f"{name}-operations"
                element.attributes["id-ref"] = target.id


def _section_rank(tag: str) -> int:
    return SECTION_ORDER.index(tag) if tag in SECTION_ORDER else len(SECTION_ORDER)


def name_of(element: Element) -> str:
    """Return the name of *element* for messages."""
    if element.tag == "node":
        return element.get("uname") or element.id
    return element.id


def _own_elements(element: Element) -> Iterator[Element]:
    """Yield the elements inside *element*, except the resources and their contents."""
    for child in element.children:
        if child.tag not in RESOURCES:
            yield child
            yield from _own_elements(child)


def _own_ids(element: Element) -> Iterator[str]:
    yield element.id
    yield from (
        inner.id for inner in _own_elements(element) if inner.id and inner.tag not in REFERENCES
    )


def _op_of(element: Element, name: str) -> Element | None:
    """Return the operation that *name* selects: ACTION, ACTION_INTERVAL or ACTION:INTERVAL."""
    action, _, interval = name.partition("_" if "_" in name else ":")
    for op in (inner for inner in _own_elements(element) if inner.tag == "op"):
        if op.get("name") == name:  # the name of an action may itself contain an underscore
            return op
        if op.get("name") == action and op.get("interval").startswith(interval):
            return op
    return None


def _has_target(level: Element) -> bool:
    return any(name.startswith("target") for name in level.attributes)


def _is_same_set(existing: Element, other: Element) -> bool:
    return existing.tag == other.tag and not existing.get("id-ref") and not other.get("id-ref")


def _merge_pairs(existing: Element, other: Element) -> None:
    """Merge the values of *other* into *existing*. All aliases of a cluster option count as one."""
    key = key_of if existing.tag == "cluster_property_set" else str

    def pairs_with_same_name(pair: Element, block: Element) -> list[Element]:
        return [p for p in block.all("nvpair") if key(p.get("name")) == key(pair.get("name"))]

    for pair in other.all("nvpair"):
        stored_pairs = pairs_with_same_name(pair, existing)
        values = {duplicate.get("value") for duplicate in pairs_with_same_name(pair, other)}
        if len(values) > 1:
            # the same conflicting values are already stored, so leave them as they are
            if values == {old.get("value") for old in stored_pairs}:
                continue
            text = f"{pair.get('name')} is set more than once, with different values"
            raise Refused([_error("option-twice", pair.get("name"), text)])
        if not stored_pairs:
            existing.children.append(pair)
        for old in stored_pairs:
            old.attributes["value"] = pair.get("value")


def _index(parent: Element, child: Element) -> int:
    return next(n for n, other in enumerate(parent.children) if other is child)


def _error(code: str, subject: str, text: str) -> Finding:
    return Finding.error(code, subject, text)
