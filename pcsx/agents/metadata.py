"""Parse the metadata of agents from XML.

Resource agents (OCF 1.0 and 1.1) and fence agents have the same format. Errors in it are tolerated:
missing values get defaults, and unknown parts are ignored. Only a text that is not XML, or does not
describe an agent, is refused.
"""

from typing import Final, TypedDict

from lxml import etree

from pcsx.common.lean import dataclass
from pcsx.errors import Finding, Refused
from pcsx.values import RoleName, parse_bool, parse_duration_ms, parse_role

MAX_BYTES: Final = 4 << 20

_SECRET: Final = frozenset(("password", "passwd", "passwd_script", "password_script"))


@dataclass(frozen=True, slots=True)
class Parameter:
    """One parameter, as the agent describes it."""

    name: str
    type: str = "string"
    default: str | None = None
    required: bool = False
    unique: bool = False
    unique_group: str = ""
    """Parameters of one group must be unique together; the older `unique` is a group of its own."""
    reloadable: bool = False
    private: bool = False
    deprecated: bool = False
    obsoletes: tuple[str, ...] = ()
    """The older names that this parameter replaces."""
    choices: tuple[str, ...] = ()
    shortdesc: str = ""
    longdesc: str = ""


@dataclass(frozen=True, slots=True)
class AdvisedAction:
    """One action, as the agent describes it; None if the agent gives no value."""

    name: str
    timeout_ms: int | None = None
    interval_ms: int | None = None
    role: RoleName | None = None
    depth: str = ""
    automatic: bool = False
    """For the action `on` of a fence agent: it must unfence nodes when they join."""
    on_target: bool = False
    """For a fence agent: the action must run on the target itself."""
    timeout: str = ""
    """The timeout as the agent writes it, for tools that print it."""
    interval: str = ""
    start_delay: str = ""


@dataclass(frozen=True, slots=True)
class AgentDescription:
    """The metadata of an agent: its parameters and actions."""

    name: str
    version: str = ""
    shortdesc: str = ""
    longdesc: str = ""
    parameters: tuple[Parameter, ...] = ()
    actions: tuple[AdvisedAction, ...] = ()

    def parameter(self, name: str) -> Parameter | None:
        """Return the parameter called *name*, or None."""
        return next((known for known in self.parameters if known.name == name), None)

    def action(self, name: str) -> AdvisedAction | None:
        """Return the first action called *name*, or None."""
        return next((known for known in self.actions if known.name == name), None)

    @property
    def declares_promotability(self) -> bool:
        """Return whether a missing action `promote` means that the agent cannot promote (OCF 1.1).

        If the version is missing, the action `reload-agent`, which is new in 1.1, indicates it.
        """
        return self.version == "1.1" or (not self.version and self.has_action("reload-agent"))

    def has_action(self, name: str) -> bool:
        """Return whether the agent has an action called *name*."""
        return self.action(name) is not None

    @property
    def private(self) -> tuple[str, ...]:
        """Return the names of the parameters with secret values, in their order."""
        return tuple(known.name for known in self.parameters if known.private)

    @property
    def secrets(self) -> tuple[str, ...]:
        """The private parameters whose values must never be shown, which excludes script paths."""
        return tuple(name for name in self.private if not name.endswith("_script"))

    @property
    def restarting(self) -> tuple[str, ...] | None:
        """Return the parameters that need a restart if they change, or None if all of them do."""
        if not self.has_action("reload-agent"):
            return None
        return tuple(known.name for known in self.parameters if not known.reloadable)

    @property
    def plug_parameter(self) -> str:
        """Return the parameter that tells a fence agent its target, or an empty string."""
        known = {parameter.name for parameter in self.parameters}
        return next((name for name in ("plug", "port") if name in known), "")


def parse_metadata(text: bytes) -> AgentDescription:
    """Return the metadata in *text*, the output of `meta-data` or `metadata`; raises `Refused`.

    Lines before the XML are ignored, because some agents print them.
    """
    if len(text) > MAX_BYTES:
        raise _refused(f"The metadata is {len(text)} bytes, which exceeds the limit of {MAX_BYTES}")

    positions = (text.find(b"<?xml"), text.find(b"<resource-agent"))
    start = min((position for position in positions if position >= 0), default=-1)
    if start < 0:
        raise _refused("The agent did not return any metadata")

    parser = etree.XMLParser(
        resolve_entities=False,
        no_network=True,
        load_dtd=False,
        remove_comments=True,
        remove_pis=True,
    )
    try:
        root = etree.fromstring(text[start:], parser)
    except (etree.XMLSyntaxError, ValueError) as error:
        raise _refused(f"The agent's metadata is not well-formed XML: {error}") from error
    if root.tag != "resource-agent":
        raise _refused(f"The agent's metadata is a <{root.tag}>, not a <resource-agent>")

    return AgentDescription(
        name=root.get("name", ""),
        version=_text(root, "version") or root.get("version", ""),
        shortdesc=_text(root, "shortdesc") or root.get("shortdesc", ""),
        longdesc=_text(root, "longdesc"),
        parameters=_parameters(root),
        actions=tuple(
            _action(element) for element in root.iterfind("actions/action") if element.get("name")
        ),
    )


def _refused(text: str) -> Refused:
    return Refused([Finding.error("agent-metadata", "agent", text)])


def _text(element: etree._Element, tag: str) -> str:
    """Return the text of the child element *tag*, in English if there are several languages."""
    children = element.findall(tag)
    english = [child for child in children if (child.get("lang") or "en").startswith("en")]
    for child in english or children:
        lines = "".join(str(part) for part in child.itertext()).strip().splitlines()
        return "\n".join(line.strip() for line in lines)
    return ""


def _parameters(root: etree._Element) -> tuple[Parameter, ...]:
    by_name: dict[str, Parameter] = {}
    replaced: set[str] = set()
    for element in root.iterfind("parameters/parameter"):
        parameter = _parameter(element)
        if parameter.name:
            by_name.setdefault(parameter.name, parameter)
            replaced.update(parameter.obsoletes)
    return tuple(by_name.values())


def _parameter(element: etree._Element) -> Parameter:
    name = element.get("name", "")
    content = element.find("content")
    if content is None:
        content = etree.Element("content")

    unique = _is_true(element, "unique")
    private = _is_true(element, "private") if element.get("private") else name in _SECRET
    obsoletes = element.get("obsoletes", "")

    return Parameter(
        name=name,
        type=content.get("type", "string"),
        default=content.get("default"),
        required=_is_true(element, "required"),
        unique=unique,
        unique_group=element.get("unique-group") or (name if unique else ""),
        reloadable=_is_true(element, "reloadable"),
        private=private,
        deprecated=_is_true(element, "deprecated") or element.find("deprecated") is not None,
        obsoletes=tuple(obsoletes.replace(",", " ").split()),
        choices=tuple(option.get("value", "") for option in content.iterfind("option")),
        shortdesc=_text(element, "shortdesc"),
        longdesc=_text(element, "longdesc"),
    )


def _is_true(element: etree._Element, name: str) -> bool:
    return parse_bool(element.get(name, "")) is True


def _action(element: etree._Element) -> AdvisedAction:
    def duration(name: str) -> int | None:
        return parse_duration_ms(element.get(name, ""))

    return AdvisedAction(
        name=element.get("name", ""),
        timeout_ms=duration("timeout"),
        interval_ms=duration("interval"),
        role=parse_role(element.get("role", "")),
        depth=element.get("depth", ""),
        automatic=_is_true(element, "automatic"),
        on_target=_is_true(element, "on_target"),
        timeout=element.get("timeout", ""),
        interval=element.get("interval", ""),
        start_delay=element.get("start-delay", ""),
    )


class AgentJson(TypedDict, total=False):
    """The attributes of each parameter and action of an agent, with the same words as the XML."""

    parameters: dict[str, dict[str, object]]
    actions: list[dict[str, object]]


def metadata_from_json(name: str, value: AgentJson) -> AgentDescription:
    """Return the metadata of agent *name* from a JSON file with the metadata of several."""
    root = etree.Element("resource-agent", name=name)
    parameters = etree.SubElement(root, "parameters")
    for parameter, described in dict(value.get("parameters") or {}).items():
        words = {str(word): str(text) for word, text in dict(described).items()}
        content: dict[str, str] = {}
        content.update((word, words.pop(word)) for word in ("type", "default") if word in words)
        element = etree.SubElement(parameters, "parameter", {"name": str(parameter), **words})
        etree.SubElement(element, "content", content)
    actions = etree.SubElement(root, "actions")
    for described in value.get("actions") or ():
        etree.SubElement(
            actions, "action", {str(word): str(text) for word, text in dict(described).items()}
        )
    return parse_metadata(etree.tostring(root))
