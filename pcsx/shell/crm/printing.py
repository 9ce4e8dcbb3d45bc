"""Print a configuration in crm syntax, so that it parses back to the same configuration.

Every definition is parsed again before it is printed. If the result differs, the element is printed
as XML instead. An id is printed only if the parser would generate a different one.
"""

from collections.abc import Callable, Collection, Iterator
from typing import Final

from pcsx.cib.editable import COMMENTS, Element
from pcsx.cib.elements import REFERENCES, RESOURCES, SECTION_OF
from pcsx.cib.ids import IdGenerator
from pcsx.errors import Refused
from pcsx.shell.crm.acls import format_role, format_subject
from pcsx.shell.crm.cluster import SECTIONS, format_node, format_options, format_topology
from pcsx.shell.crm.constraints import format_linked, format_location
from pcsx.shell.crm.containers import format_bundle, format_container
from pcsx.shell.crm.definition import Definition
from pcsx.shell.crm.formatter import CrmFormatter, Inexpressible
from pcsx.shell.crm.others import format_alert, format_raw, format_tag
from pcsx.shell.crm.reading import read
from pcsx.shell.crm.resources import format_primitive
from pcsx.text.redact import redacted

type Printer = Callable[[CrmFormatter, Element], str]

_PRINTERS: Final[dict[str, Printer]] = {
    "primitive": format_primitive,
    "template": format_primitive,
    "group": format_container,
    "clone": format_container,
    "master": format_container,
    "bundle": format_bundle,
    "node": format_node,
    "rsc_location": format_location,
    "rsc_colocation": format_linked,
    "rsc_order": format_linked,
    "rsc_ticket": format_linked,
    "tag": format_tag,
    "alert": format_alert,
    "acl_role": format_role,
    "acl_target": format_subject,
    "acl_group": format_subject,
}
_OPTION_KEYWORDS: Final = {section: word for word, (section, _, _) in SECTIONS.items()}
_SECTION_ORDER: Final = (
    "nodes",
    "resources",
    "tags",
    "constraints",
    "fencing-topology",
    "crm_config",
    "rsc_defaults",
    "op_defaults",
    "acls",
    "alerts",
)


class _Piece:
    """A unit of output: an element, or a section that is printed as a whole."""

    __slots__ = ("element", "section")

    def __init__(self, section: str, element: Element) -> None:
        self.section = section
        self.element = element

    @property
    def names(self) -> set[str]:
        """Return the words that select this piece."""
        element = self.element
        names = {element.id, element.tag, self.section}
        if element.tag == "node":
            names.add(element.get("uname"))
        if self.section == "fencing-topology":
            names.add("fencing_topology")
        if self.section in _OPTION_KEYWORDS:
            names.add(_OPTION_KEYWORDS[self.section])
        return names


def show(
    configuration: Element,
    wanted: Callable[[Element], bool] | None = None,
    *,
    masked: bool = False,
    private: Collection[str] = (),
    brief: bool = False,
) -> str:
    """Return *configuration* as text, or the elements that *wanted* accepts.

    *masked* hides the values of secrets, including the parameters in *private*. *brief* omits
    empty sets, and ids that nothing refers to: such text is for people and is not read back.
    """
    pieces = list(_pieces(configuration))
    explicit = _explicit_ids(configuration, pieces)
    if brief:
        referenced = _referenced_ids(configuration)
        explicit = {element for element in explicit if element.id in referenced}
    nodes = [node.get("uname") for node in _section(configuration, "nodes")]
    texts = [
        _format(piece, explicit, nodes, masked=masked, private=private, brief=brief)
        for piece in pieces
        if wanted is None or wanted(piece.element)
    ]
    return "".join(f"{text}\n" for text in texts)


def _section(configuration: Element, tag: str) -> list[Element]:
    section = configuration.find(tag)
    return [] if section is None else section.children


def _pieces(configuration: Element) -> Iterator[_Piece]:
    """Yield the pieces to print; an element comes after the elements that it contains."""
    sections = {section.tag: section for section in configuration.children}
    order: list[str] = [tag for tag in _SECTION_ORDER if tag in sections]
    order += [tag for tag in sections if tag not in order]
    for tag in order:
        section = sections[tag]
        attributes = section.attributes.keys() - {COMMENTS}
        if tag not in _SECTION_ORDER or tag == "fencing-topology" or attributes:
            if section.children or attributes:
                yield _Piece(tag, section)
            continue
        for element in section.children:
            yield from _with_members(tag, element)


def _with_members(section: str, element: Element) -> Iterator[_Piece]:
    if element.tag in ("group", "clone", "master", "bundle"):
        for child in element.children:
            if child.tag in RESOURCES:
                yield from _with_members(section, child)
    yield _Piece(section, element)


def _referenced_ids(configuration: Element) -> set[str]:
    """Return the ids that other elements refer to."""
    return {
        name
        for element in configuration.walk()
        for name in (element.get("id-ref"), element.id if element.tag in REFERENCES else "")
        if name
    }


def _explicit_ids(configuration: Element, pieces: list[_Piece]) -> set[Element]:
    """Return the elements whose ids must be printed, because the parser would generate others.

    The parser reserves all printed ids before it generates any. So printing one more id can change
    the generated ones, and this iterates until the set is stable.
    """
    reserved = {p.element.id for p in pieces} | set(_ids_of_operation_sets(pieces))
    explicit: set[Element] = set()
    while True:
        generator = IdGenerator(reserved | {element.id for element in explicit})
        custom = set()
        for piece in pieces:
            bare = _without_members(piece.element)
            custom |= {
                element for element in generator.with_custom_ids(bare) if element is not bare
            }
        if custom <= explicit:
            return explicit
        explicit |= custom


def _ids_of_operation_sets(pieces: list[_Piece]) -> Iterator[str]:
    for piece in pieces:
        for operations in piece.element.all("operations"):
            yield operations.id


def _without_members(element: Element) -> Element:
    """Return *element* without the resources in it; if it has none, *element* itself."""
    if not any(child.tag in RESOURCES for child in element.children):
        return element
    kept = [child for child in element.children if child.tag not in RESOURCES]
    return Element(element.tag, element.attributes, kept)


def _format(
    piece: _Piece,
    explicit: Collection[Element],
    nodes: list[str],
    *,
    masked: bool,
    private: Collection[str],
    brief: bool,
) -> str:
    element = piece.element
    comments = [
        line if line.startswith("#") else f"# {line}"
        for line in element.get(COMMENTS).split("\n")
        if line
    ]

    try:
        text = _format_piece(piece, CrmFormatter(explicit), nodes)
        if not _round_trips(piece, text, nodes):
            raise Inexpressible
        if masked or brief:
            formatter = CrmFormatter(explicit, masked=masked, private=private, brief=brief)
            text = _format_piece(piece, formatter, nodes)
    except Inexpressible:
        text = format_raw(_xml_element(piece))
        if masked:
            text = redacted(text, private)
    return "\n".join([*comments, text])


def _format_piece(piece: _Piece, formatter: CrmFormatter, nodes: list[str]) -> str:
    if piece.section == "fencing-topology":
        return format_topology(formatter, piece.element, nodes)
    if piece.section in _OPTION_KEYWORDS:
        return format_options(formatter, _OPTION_KEYWORDS[piece.section], piece.element)
    printer = _PRINTERS.get(piece.element.tag)
    if printer is None or SECTION_OF.get(piece.element.tag) != piece.section:
        raise Inexpressible
    return printer(formatter, piece.element)


def _xml_element(piece: _Piece) -> Element:
    """Return the element to print as XML: a copy without comments, inside its section if needed."""
    copy = piece.element.copy()
    for inner in copy.walk():
        inner.attributes.pop(COMMENTS, None)
    if piece.element.tag == piece.section or SECTION_OF.get(copy.tag) == piece.section:
        return copy
    return Element(piece.section, {}, [copy])


def _round_trips(piece: _Piece, text: str, nodes: list[str]) -> bool:
    """Return whether *text* parses back to *piece*, apart from generated ids."""
    try:
        definitions = read(text)
    except Refused:
        return False
    if len(definitions) != 1:
        return False
    return _matches_definition(piece, definitions[0], nodes)


def _matches_definition(piece: _Piece, definition: Definition, nodes: list[str]) -> bool:
    original = piece.element.copy()
    parsed = definition.element
    members = tuple(c.id for c in original.children if c.tag in RESOURCES)
    if definition.section != piece.section or definition.members != members:
        return False

    original.children = [c for c in original.children if c.tag not in RESOURCES]
    if original.tag == "bundle":
        for element in (original, parsed):
            element.children.sort(key=lambda c: c.tag.endswith("attributes"))
    if original.tag == "node":
        parsed.attributes.setdefault("id", parsed.get("uname"))

    # Levels that all nodes share are printed once, without a target.
    if original.tag == "fencing-topology" and not any(
        name.startswith("target") for level in parsed.children for name in level.attributes
    ):
        parsed.children = [
            Element("fencing-level", {"target": node, **level.attributes})
            for node in nodes
            for level in parsed.children
        ]
    return _is_same_tree(original, parsed)


def _is_same_tree(original: Element, parsed: Element) -> bool:
    """Return whether two trees are equal, ignoring comments and the ids that *parsed* lacks."""
    expected = {n: v for n, v in original.attributes.items() if n != COMMENTS}
    actual = {n: v for n, v in parsed.attributes.items() if n != COMMENTS}
    if "id" not in actual:
        expected.pop("id", None)
    return (
        original.tag == parsed.tag
        and expected == actual
        and len(original.children) == len(parsed.children)
        and all(map(_is_same_tree, original.children, parsed.children, strict=True))
    )
