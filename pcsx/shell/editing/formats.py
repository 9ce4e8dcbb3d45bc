"""Convert a whole configuration between crm syntax, XML and JSON, or to pcs commands.

JSON is the tree of the CIB, `{"schema": …, "configuration": ELEMENT}`; an element has `tag`,
`attributes` and `children`. Conversion between crm, XML and JSON is lossless. Commands can only be
written, and the parts that they cannot express are reported.
"""

import json
import shlex
from collections.abc import Callable, Collection
from copy import deepcopy
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.editable import Element, to_xml, unseal
from pcsx.cib.pacemaker.upgrade import read_document
from pcsx.errors import Failed, Finding, Refused
from pcsx.shell.crm.printing import show
lazy from pcsx.cib.edit import defaults, properties
lazy from pcsx.cib.edit.tree import Element as XmlElement
lazy from pcsx.cib.objects.document import Document
lazy from pcsx.cib.objects.resources import Template
lazy from pcsx.shell.change.idempotence import IdempotentSource
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.core.run import Run as Invocation
lazy from pcsx.shell.editing.session import Session
lazy from pcsx.shell.output.constraint_commands import constraint_commands
lazy from pcsx.shell.output.defaults import defaults_commands
lazy from pcsx.shell.output.graph import dot, picture_of, svg
lazy from pcsx.shell.output.resources import resource_commands

FORMATS: Final = ("crm", "xml", "json", "cmd")
SCHEMA: Final = "pcsx-config/1"
_EMPTY: Final = b'<cib validate-with="pacemaker-3.9"><configuration/></cib>'
_COVERED_BY_COMMANDS: Final = (
    "resources",
    "constraints",
    "rsc_defaults",
    "op_defaults",
    "crm_config",
)

type ElementFilter = Callable[[Element], bool]


def format_of(text: str, requested: str = "") -> str:
    """Return the format of *text*: *requested* if given, else guessed from its first character."""
    if requested:
        if requested not in FORMATS:
            raise Failed(f"--format={requested}: expected one of {', '.join(FORMATS)}")
        return requested
    return {"<": "xml", "{": "json"}.get(text.lstrip()[:1], "crm")


def scratch_session(run: Run) -> Session:
    """Return a session on an empty configuration in memory, which is never committed."""
    source = IdempotentSource(run.source, Cib.from_bytes(_EMPTY))
    source.live = False  # it has no running state to keep
    return Session(Invocation(run.argv, source=source))


def read(run: Run, text: str, format: str) -> Cib:
    """Return the configuration that *text* describes in *format*."""
    if format == "xml":
        return read_document(text.encode())
    session = scratch_session(run)
    load(session, text, way="push", format=format)
    return session.document()


def within(cib: Cib, other: Cib) -> Cib:
    """Return *cib* with its configuration section replaced by that of *other*."""

    def change(tree: XmlElement) -> None:
        old = tree.find("configuration")
        new = other.tree.find("configuration")
        assert old is not None and new is not None, "every document has one"
        tree.replace(old, deepcopy(new))

    return cib.edited(change)


def load(session: Session, text: str, *, way: str, format: str) -> None:
    """Load *text* into the working copy.

    *way* is `update`, which keeps the elements that the text lacks, or `replace` or `push`, which
    delete them.
    """
    match format:
        case "crm":
            session.load(way, text)
        case "xml":
            session.load_xml(way, text)
        case "json":
            session.load_xml(way, _json_to_xml(text))
        case _:
            raise Failed(
                "a list of commands cannot be loaded as a configuration",
                "Run the commands, or load the configuration that they were generated from.",
            )


def write(cib: Cib, format: str, *, wanted: ElementFilter | None = None) -> str:
    """Return the configuration of *cib*, or its *wanted* parts, in *format*."""
    match format:
        case "crm":
            return show(unseal(cib), wanted)
        case "xml":
            return cib.to_bytes().decode()
        case "json":
            value = {"schema": SCHEMA, "configuration": _to_json(unseal(cib))}
            return json.dumps(value, indent=2, ensure_ascii=False) + "\n"
    return "".join(f"{line}\n" for line in commands(cib))


def omitted_sections(cib: Cib, format: str) -> list[str]:
    """Return the non-empty sections of *cib* that *format* cannot express."""
    if format != "cmd":
        return []
    sections = unseal(cib).children
    return [s.tag for s in sections if s.children and s.tag not in (*_COVERED_BY_COMMANDS, "nodes")]


def commands(cib: Cib) -> list[str]:
    """Return commands that create the resources, constraints, defaults and properties of *cib*."""

    document = Document(cib)
    lines = resource_commands([r for r in document.resources if not isinstance(r, Template)])
    lines += constraint_commands(document.constraints)
    lines += defaults_commands(document.rsc_defaults, defaults.RESOURCES)
    lines += defaults_commands(document.op_defaults, defaults.OPERATIONS)
    options = properties.properties(cib)
    if options:
        pairs = (f"{name}={value}" for name, value in sorted(options.items()))
        lines.append(f"pcs property set {shlex.join(pairs)}")
    return lines


def _to_json(element: Element) -> dict[str, object]:
    value: dict[str, object] = {"tag": element.tag}
    if element.attributes:
        value["attributes"] = element.attributes
    if element.children:
        value["children"] = [_to_json(child) for child in element.children]
    return value


def _json_to_xml(text: str) -> str:
    try:
        value = json.loads(text)
        if not isinstance(value, dict) or value.get("schema") != SCHEMA:
            raise ValueError(f'"schema" is not "{SCHEMA}"')
        # `to_xml` raises ValueError for names and characters that XML does not allow.
        return to_xml(_element_from_json(value.get("configuration"), {"configuration"}))
    except (ValueError, RecursionError) as error:
        raise Refused(
            [Finding.error("json", "configuration", f"invalid JSON configuration: {error}")]
        ) from error


def _element_from_json(value: object, tags: Collection[str] = ()) -> Element:
    if not isinstance(value, dict) or "tag" not in value:
        raise ValueError('expected an object with a "tag"')

    tag = value["tag"]
    if not isinstance(tag, str) or (tags and tag not in tags):
        raise ValueError(f"unexpected tag {tag!r}")

    attributes = value.get("attributes", {})
    if not isinstance(attributes, dict):
        raise ValueError(f'"attributes" of <{tag}> is not an object')
    if not all(isinstance(text, str) for text in attributes.values()):
        raise ValueError(f"an attribute of <{tag}> is not a string")

    children = value.get("children", [])
    if not isinstance(children, list):
        raise ValueError(f'"children" of <{tag}> is not a list')

    return Element(tag, attributes, [_element_from_json(child) for child in children])


def write_output(run: Run, path: str, text: str) -> None:
    """Write *text* to the file *path*, or print it if that is `-`."""
    if path == "-":
        run.print(text.rstrip("\n"))
        return
    run.write_file(path, text)


def draw(run: Run, configuration: Element, words: list[str]) -> None:
    """Draw *configuration* into the file that *words* name, or to standard output."""
    path = words[0] if words else "-"
    extension = path.rpartition(".")[2] if words else "dot"
    if extension not in ("svg", "dot"):
        raise Failed(
            f"pcsx cannot write images as .{extension}",
            "Use FILE.svg or FILE.dot. To convert a dot file to PNG, use dot -Tpng.",
        )
    picture = picture_of(configuration)
    write_output(run, path, svg(picture) if extension == "svg" else dot(picture))
