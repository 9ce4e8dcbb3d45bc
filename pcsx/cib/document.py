"""The CIB as a value: immutable, versioned, with a digest.

A `Cib` contains an lxml tree that only this package uses directly. Other code receives typed
objects (`pcsx.cib.objects`) or bytes. An edit copies the tree and changes the copy. `replica.py`
replicates CIBs, `objects/` interprets them.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from copy import deepcopy
from functools import wraps
from typing import Any, Final, NamedTuple, cast

from lxml import etree

from pcsx.common.checksums import checksum_of, matches_checksum
from pcsx.common.lean import dataclass
from pcsx.errors import Finding, Refused

MAX_BYTES: Final = 96 << 20
"""Maximum size of a CIB in bytes. Larger ones are rejected before parsing.

5000 resources with their history on 32 nodes take 86 MiB.
"""

SECTIONS: Final = (
    "crm_config",
    "nodes",
    "resources",
    "constraints",
    "tags",
    "fencing-topology",
    "rsc_defaults",
    "op_defaults",
    "acls",
    "alerts",
)
"""The children of `configuration`, in the order in which new ones are added."""


COMMENTS: Final = "pcsx-comments"
"""The attribute that stores the comments of an element in the tree, one in each line."""
SLICE: Final = 64 * 1024
"""Approximate size in bytes of the chunks that `Cib.slices` yields."""
_SECTION: Final = "configuration/%s"


@dataclass(frozen=True, slots=True, order=True)
class Version:
    """The version of a CIB. Versions are compared in this order, as in Pacemaker."""

    admin_epoch: int
    epoch: int
    num_updates: int

    def __str__(self) -> str:
        return f"{self.admin_epoch}.{self.epoch}.{self.num_updates}"


type Place = tuple[str, str, str]
"""Identifies a child of a section: the section's tag, the child's tag and its id."""


Attributes = etree._Attrib
type Rewrite = Callable[[etree._Element], None]
"""A function that modifies a private copy of an element in place."""


class SectionChild(NamedTuple):
    """A child of a section, and its canonical text."""

    element: etree._Element
    text: bytes


class Cib:
    """One state of the CIB. It never changes; create the next one with `edited`.

    The results of `edited_inside` and `with_root` share the tree of the previous CIB. They store
    only the differences: whole children of sections, and the root's attributes. Reading `tree`
    builds the complete tree. Another edit or the digest does not need it.
    """

    __slots__ = (
        "_base",
        "_digest",
        "_foreign_digest",
        "_overrides",
        "_places",
        "_root",
        "_sections",
        "_version",
    )

    def __init__(self, tree: etree._Element) -> None:
        """Create a CIB from *tree*, a `cib` element that is not used elsewhere."""
        assert tree.tag == "cib", tree.tag
        self._base = tree
        """The tree, except for the root's attributes and the children in `_overrides`."""
        self._root = tree
        """The root, or a childless element with the root's new attributes."""
        self._overrides: dict[Place, SectionChild] = {}
        """New children, which replace those in the tree."""
        self._places: dict[str, dict[Place, etree._Element]] = {}
        """Index of the children of those sections that have been searched before."""
        self._digest: str | None = None
        self._foreign_digest: str | None = None
        self._sections: dict[str, bytes] = {}
        """Known canonical texts by tag, copied from the previous CIB."""
        self._version: Version | None = None

    @classmethod
    def from_bytes(cls, text: bytes) -> Cib:
        """Parse *text*. Raise `Refused` with one finding if it is invalid.

        Entities, DTDs and the network are never used. Processing instructions and blank text
        between elements are dropped. Comments become an attribute of the element that contains them
        (`COMMENTS`). So they are kept in edits, patches and merges, and the tree has only elements.
        """
        return cls(parse_tree(text))

    def to_bytes(self) -> bytes:
        """Return the CIB as indented XML in UTF-8, with a newline at the end."""
        copy = _copy(self.tree)
        show_comments(copy)
        etree.indent(copy, "  ")
        text: bytes = etree.tostring(copy, encoding="UTF-8")
        return text + b"\n"

    def packed(self) -> bytes:
        """Return the CIB as XML without extra blanks, for programs."""
        text: bytes = etree.tostring(self.tree, encoding="UTF-8")
        return text

    def slices(self) -> Iterator[bytes]:
        """Yield `packed` in pieces of about `SLICE` bytes, each created when it is requested.

        This avoids blocking the caller with a large CIB. Between two pieces, the caller may do
        anything, also with this CIB. But no other thread may read it in the meantime, because
        writing canonical text changes the tree temporarily.
        """
        base = self._base
        root = self._root
        parts = b""
        replacements = {
            self._find_in_base(place): child.element for place, child in self._overrides.items()
        }
        for part in _serialize_pieces(base, root, replacements):
            parts += part
            if len(parts) >= SLICE:
                yield parts
                parts = b""
        yield parts

    @property
    def tree(self) -> etree._Element:
        """Return the tree. Only `cib` and `pe` use it, and they must not change it."""
        if self._root is not self._base:
            tree = _copy(self._base)
            tree.attrib.clear()
            tree.attrib.update(self._root.attrib)
            overrides = self._overrides
            self._overrides = {}
            self._base = self._root = tree
            self._places = {}
            for place, child in overrides.items():
                section = tree.find(_SECTION % place[0])
                old = self._find_in_base(place)
                assert section is not None and old is not None, place
                section.replace(old, _copy(child.element))
            self._places = {}
        return self._base

    def section(self, tag: str) -> etree._Element | None:
        """Return the section *tag*, or None. Do not change it."""
        has_overrides = any(place[0] == tag for place in self._overrides)
        return (self.tree if has_overrides else self._base).find(_SECTION % tag)

    def holds(self, tag: str) -> bool:
        """Return whether the root has a child called *tag*."""
        return self._base.find(tag) is not None

    def child(self, place: Place) -> SectionChild | None:
        """Return the first child at *place*, or None. Do not change it."""
        if (override := self._overrides.get(place)) is not None:
            return override
        element = self._find_in_base(place)
        return None if element is None else SectionChild(element, canonical(element))

    def _find_in_base(self, place: Place) -> etree._Element | None:
        """Return the first child at *place* in the shared tree."""
        known = self._places.get(place[0])
        if known is None:
            known = self._places[place[0]] = {}
            section = self._base.find(_SECTION % place[0]) if place[0] in SECTIONS else None
            if section is not None:
                for child in section:
                    known.setdefault((place[0], child.tag, child.get("id", "")), child)
        return known.get(place)

    @property
    def version(self) -> Version:
        """Return (admin_epoch, epoch, num_updates). Missing or invalid numbers are 0."""
        if self._version is None:
            self._version = Version(
                *(_parse_counter(self._root.get(name)) for name in Version.__slots__)
            )
        return self._version

    @property
    def attributes(self) -> Attributes:
        """Return the attributes of the root. Do not change them."""
        return self._root.attrib

    @property
    def digest(self) -> str:
        """Return a digest of the CIB, 32 hex digits. The order of attributes does not matter."""
        if self._digest is None:
            self._digest = checksum_of(self._canonical_pieces())
        return self._digest

    def has_digest(self, digest: str) -> bool:
        """Return whether *digest* is this CIB's, even if another hash function computed it."""
        if digest in (self.digest, self._foreign_digest):
            return True
        if matches_checksum(self._canonical_pieces(), digest):
            self._foreign_digest = digest
        return digest == self._foreign_digest

    def __reduce__(self) -> tuple[Callable[[bytes], Cib], tuple[bytes]]:
        """Pickle the CIB as its text, so that a child process can return it."""
        return Cib.from_bytes, (self.packed(),)

    @property
    def sections(self) -> dict[str, bytes]:
        """Return the canonical text of each child of `configuration`, by tag, in their order.

        An unchanged section has the same string object as in the previous CIB, so comparing it is
        fast. The result is empty if there is no configuration, or if two sections have the same
        name.
        """
        if self._root is not self._base:
            return self._sections
        configuration = self._base.find("configuration")
        if configuration is None:
            return {}
        tags = [child.tag for child in configuration]
        known = self._sections
        if list(known) != tags:
            if len(set(tags)) != len(tags) or not all(isinstance(tag, str) for tag in tags):
                return {}
            known = {child.tag: known.get(child.tag) or canonical(child) for child in configuration}
            self._sections = known
        return known

    def _canonical_pieces(self) -> Iterator[bytes]:
        """Yield the canonical text of the CIB. Known texts are reused."""
        tree = self._base
        sections = self.sections
        if not sections or tree.nsmap:
            yield canonical(self.tree)
            return
        yield canonical_start_tag(self._root)
        for child in tree:
            if child.tag == "configuration":
                yield canonical_start_tag(child)
                yield from sections.values()
                yield b"</configuration>"
            else:
                yield canonical(child)
        yield b"</cib>"

    def edited(
        self,
        change: Rewrite,
        *,
        touches: Collection[str] | None = None,
    ) -> Cib:
        """Return a new CIB: *change* edits a copy of the tree.

        *touches* names the only sections that *change* may edit; None means all. Raise `Refused` if
        *change* writes characters that XML does not allow, such as control characters.
        """
        copy = _copy(self.tree)
        _apply_rewrite(change, copy)
        cib = Cib(copy)
        if touches is not None:
            cib._sections = {t: text for t, text in self.sections.items() if t not in touches}
        return cib

    def with_root(self, change: Rewrite) -> Cib:
        """Return a new CIB: *change* sets attributes of the root, which it gets without children.

        Raise `Refused` as `edited` does.
        """
        if not self.sections or self._base.nsmap:
            return self.edited(change, touches=())
        root = without_children(self._root)
        _apply_rewrite(change, root)
        return self._share_tree(root, self._overrides, self.sections)

    def edited_inside(self, changes: Mapping[Place, Rewrite]) -> Cib | None:
        """Return a new CIB: each of *changes* edits a copy of one child.

        Return None if this needs the whole tree: if a child does not exist, gets another tag or id,
        or if its text occurs more than once in the section. Raise `Refused` as `edited` does.
        """
        if not self.sections or self._base.nsmap:
            return None
        sections = dict(self.sections)
        overrides = dict(self._overrides)
        for place, change in changes.items():
            old = self.child(place)
            text = sections.get(place[0])
            if old is None or text is None:
                return None
            copy = _copy(old.element)
            _apply_rewrite(change, copy)
            new = SectionChild(copy, canonical(copy))
            before, separator, after = text.partition(old.text)
            occurs_once = bool(separator) and old.text not in after
            if not occurs_once or b"xmlns" in new.text or (copy.tag, copy.get("id")) != place[1:]:
                return None
            sections[place[0]] = b"".join((before, new.text, after))
            overrides[place] = new
        return self._share_tree(self._root, overrides, sections)

    def _share_tree(
        self, root: etree._Element, overrides: dict[Place, SectionChild], sections: dict[str, bytes]
    ) -> Cib:
        """Return a CIB that shares this tree, but has the attributes of *root*, and *overrides*."""
        cib = Cib(self._base)
        cib._root = without_children(root) if root is self._base else root
        cib._overrides = overrides
        cib._sections = sections
        cib._places = self._places
        return cib

    def with_version(self, version: Version) -> Cib:
        """Return the same CIB with another version."""

        def stamp(root: etree._Element) -> None:
            for name in Version.__slots__:
                root.set(name, str(getattr(version, name)))

        return self.with_root(stamp)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Cib) and self.digest == other.digest

    def __hash__(self) -> int:
        return hash(self.digest)

    def __repr__(self) -> str:
        return f"Cib({self.version}, {self.digest[:8]})"


def by_sections[T](*names: str) -> Callable[[Callable[[Cib], T]], Callable[[Cib], T]]:
    """Return a decorator for functions of a CIB that read only the sections *names*.

    It caches the last two results: few changes affect these sections, and the two CIBs of a change
    are often both evaluated.
    """

    def decorator(read: Callable[[Cib], T]) -> Callable[[Cib], T]:
        cache: list[tuple[tuple[bytes | None, ...], T]] = []

        @wraps(read)
        def cached_read(cib: Cib) -> T:
            sections = cib.sections
            if not sections:
                return read(cib)
            texts = tuple(sections.get(name) for name in names)
            for cached_texts, result in cache:
                if cached_texts == texts:
                    return result
            result = read(cib)
            cache.insert(0, (texts, result))
            del cache[2:]
            return result

        return cached_read

    return decorator


def parse_tree(text: bytes) -> etree._Element:
    """Parse *text* and return its `cib` element. See `Cib.from_bytes`.

    A single `configuration` element is also accepted. Raise `Refused` if *text* is invalid.
    """
    root = parse_element(text)
    if root.tag == "configuration":
        cib = etree.Element("cib")
        cib.append(root)
        root = cib
    if root.tag != "cib":
        raise _refused("cib-not-a-cib", f"The document is a <{root.tag}>, not a <cib>")
    return root


def parse_element(text: bytes) -> etree._Element:
    """Parse *text* and return its root element, whatever its name. See `Cib.from_bytes`.

    Raise `Refused` if it is not XML, declares a DTD, or has text between elements: a CIB has all
    data in attributes.
    """
    if len(text) > MAX_BYTES:
        raise _refused(
            "cib-too-large", f"The CIB is {len(text)} bytes, which exceeds the limit of {MAX_BYTES}"
        )

    parser = etree.XMLParser(
        resolve_entities=False,
        no_network=True,
        load_dtd=False,
        remove_comments=False,
        remove_pis=True,
        remove_blank_text=True,
        huge_tree=False,
    )
    try:
        root = etree.fromstring(text, parser)
    except (etree.XMLSyntaxError, ValueError) as error:
        raise _refused("cib-not-xml", f"The document is not well-formed XML: {error}") from error

    if getattr(root.getroottree().docinfo, "doctype", ""):
        raise _refused(
            "cib-doctype", "The document declares a DTD or entities, which are not allowed in a CIB"
        )

    # Text is rare, so XPath is faster than a loop. A compiled XPath would have a lock, which a
    # fork of the daemon could inherit from a thread that is parsing.
    for text_node in cast(list[Any], root.xpath("descendant::text()")):
        holder = text_node.getparent()
        _refuse_text(holder, str(text_node))
        if text_node.is_tail:
            holder.tail = None
        else:
            holder.text = None

    for comment in cast(list[etree._Element], root.xpath("descendant::comment()")):
        _keep_comment(comment)
    return root


def _serialize_pieces(
    base: etree._Element,
    root: etree._Element,
    replacements: Mapping[etree._Element | None, etree._Element],
) -> Iterator[bytes]:
    """Yield the XML of *base* child by child, substituting the elements in *replacements*."""
    if base.nsmap or not len(base):
        assert root is base and not replacements
        yield _serialize(base)
        return

    yield start_tag(root)
    for part in base:
        if part.tag != "configuration" or part.nsmap or not len(part):
            yield _serialize(part)
            continue
        yield start_tag(part)
        for section in part:
            if section.nsmap or not len(section):
                yield _serialize(section)
                continue
            yield start_tag(section)
            for child in section:
                yield _serialize(replacements.get(child, child))
            yield b"</%s>" % str(section.tag).encode()
        yield b"</configuration>"
    yield b"</cib>"


def _serialize(element: etree._Element) -> bytes:
    return etree.tostring(element, encoding="UTF-8", with_tail=False)


def start_tag(element: etree._Element) -> bytes:
    """Return the start tag of *element*, with its attributes in their order."""
    bare = without_children(element)
    bare.text = ""
    return _serialize(bare).removesuffix(b"</%s>" % str(element.tag).encode())


def canonical(tree: etree._Element) -> bytes:
    """Return the canonical XML of *tree*, which does not depend on the order of attributes."""
    try:
        return etree.tostring(tree, method="c14n", with_tail=False)
    except etree.LxmlError:
        raise _refused(
            "cib-not-xml", "The CIB uses an XML namespace name that is not a valid URI"
        ) from None


def canonical_start_tag(element: etree._Element) -> bytes:
    """Return the start tag of *element*, with its attributes sorted."""
    return canonical(without_children(element)).removesuffix(b"</%s>" % str(element.tag).encode())


def without_children(element: etree._Element) -> etree._Element:
    """Return a copy of *element* without its children."""
    bare = etree.Element(element.tag)
    bare.attrib.update(element.attrib)
    return bare


def _apply_rewrite(change: Rewrite, element: etree._Element) -> None:
    """Apply *change* to *element*. Raise `Refused` if XML does not allow the result."""
    try:
        change(element)
    except ValueError as error:
        if not _is_bad_text(error):
            raise
        raise _refused("cib-bad-character", f"The text is not allowed in XML: {error}") from error


def _refuse_text(node: etree._Element, text: str) -> None:
    if text.strip():
        if not isinstance(node.tag, str):  # after a comment
            node = node.getparent()
        raise _refused(
            "cib-text",
            f"Unexpected text in <{node.tag}>, where only elements are allowed: "
            f"{text.strip()[:40]!r}",
        )


def _keep_comment(comment: etree._Element) -> None:
    parent = comment.getparent()
    if parent is None:  # before or after the document
        return
    text = " ".join((comment.text or "").split("\n")).strip()
    if text:
        known = parent.get(COMMENTS)
        parent.set(COMMENTS, f"{known}\n{text}" if known else text)
    parent.remove(comment)


def show_comments(tree: etree._Element) -> None:
    """Convert the attributes that store comments in *tree* back to comments."""
    for element in [e for e in tree.iter(etree.Element) if COMMENTS in e.attrib]:
        lines = str(element.attrib.pop(COMMENTS)).split("\n")
        for n, line in enumerate(lines):
            while "--" in line:
                line = line.replace("--", "- -")
            # An XML comment must not contain `--`, or end with `-`.
            padding = " " if line.endswith("-") else ""
            element.insert(n, etree.Comment(line + padding))


def _is_bad_text(error: ValueError) -> bool:
    return any(word in str(error) for word in ("XML compatible", "nvalid tag", "nvalid attribute"))


def _refused(code: str, text: str) -> Refused:
    return Refused([Finding.error(code, "cib", text)])


def _copy(tree: etree._Element) -> etree._Element:
    return deepcopy(tree)


def _parse_counter(text: str | None) -> int:
    return int(text[:18]) if text and text.isascii() and text.isdigit() else 0
