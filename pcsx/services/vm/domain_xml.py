"""Parse a libvirt domain XML, and format it for storage in the CIB or for display.

The formatting works on the text, so that quotes and namespace prefixes are preserved.
"""

import html
import re
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple
from uuid import UUID
from xml.etree import ElementTree

from pcsx.text.redact import HIDDEN, masked

_TOKEN: Final = (
    r"""(?s)<!--.*?-->|<!\[CDATA\[.*?\]\]>|<\?.*?\?>|<(?:"[^"]*"|'[^']*'|[^>])*>|[^<]+"""
)
_ATTRIBUTE: Final = r"""(?s)([\w:.-]+)\s*=\s*(["'])(.*?)\2"""
_LINE_BREAK: Final = "[\t\n\r\x85\u2028\u2029]"
_CDATA: Final = "<![CDATA["
_TPM_DIRECTORY: Final = "/var/lib/libvirt/swtpm"


class GuestFile(NamedTuple):
    """A file or device of a guest. *role* is its name in messages, such as `disk`."""

    role: str
    path: str
    is_written: bool = False
    is_optional: bool = False
    """Whether the guest also starts without it."""


class GuestDomain:
    """A guest's requirements on its host. The constructor raises `ValueError` for invalid XML."""

    def __init__(self, xml: str) -> None:
        if "<!DOCTYPE" in xml:
            raise ValueError("it has a DOCTYPE")
        try:
            self._root = root = ElementTree.fromstring(xml)
        except ElementTree.ParseError as error:
            raise ValueError(f"its XML is not well-formed ({error})") from None
        self.name = root.findtext("name") or ""
        if root.tag != "domain" or not self.name:
            raise ValueError("expected a <domain> root element that contains a <name> element")
        uuid = root.findtext("uuid")
        try:
            self.uuid = "" if uuid is None else str(UUID("".join(uuid.split())))
        except ValueError:
            raise ValueError(f"its UUID {uuid} is invalid") from None
        self.virt_type = root.get("type", "")
        self._xml = xml

    def _attributes(self, path: str, name: str) -> list[str]:
        values = (element.get(name) for element in self._root.iterfind(path))
        return list(dict.fromkeys(filter(None, values)))

    @property
    def files(self) -> Iterator[GuestFile]:
        """Yield the disks, firmware and state that libvirt opens by their paths."""
        for disk in self._root.iterfind("devices/disk"):
            is_written = disk.find("readonly") is None and disk.get("device") != "cdrom"
            for source in disk.iter("source"):  # those after the first are backing images
                if path := source.get("file") or source.get("dev"):
                    is_optional = source.get("startupPolicy", "mandatory") != "mandatory"
                    yield GuestFile("disk", path, is_written, is_optional)
                is_written = False
        for tag in ("os/kernel", "os/initrd", "os/loader", "devices/emulator"):
            if path := (self._root.findtext(tag) or "").strip():
                yield GuestFile(tag.partition("/")[2], path)
        nvram = [(self._root.findtext("os/nvram") or "").strip()]
        for path in filter(None, (*nvram, *self._attributes("os/nvram/source", "file"))):
            yield GuestFile("NVRAM", path, is_written=True, is_optional=True)
        for tpm in self._root.iterfind("devices/tpm/backend[@type='emulator']"):
            state_source = tpm.find("source")
            path = (
                _TPM_DIRECTORY if state_source is None else state_source.get("path", _TPM_DIRECTORY)
            )
            yield GuestFile("TPM state", path, is_written=True, is_optional=True)

    @property
    def images_with_implicit_chain(self) -> list[str]:
        """Return the qcow2 files whose backing files libvirt reads from their headers."""
        return [
            source.attrib["file"]
            for disk in self._root.iterfind("devices/disk/driver[@type='qcow2']/..")
            if disk.find("backingStore") is None
            for source in disk.iterfind("source[@file]")
        ]

    @property
    def without_console_password(self) -> str:
        """Return the XML without `passwd`, since libvirt could reject the asterisks of
        `masked_xml`.
        """
        return re.sub(r"""\spasswd\s*=\s*("[^"]*"|'[^']*')""", "", self._xml)

    @property
    def written_disks(self) -> dict[str, bool]:
        """Return the paths of the disks that the guest writes to, and whether each is shareable."""
        return {
            path: disk.find("shareable") is not None
            for disk in self._root.iterfind("devices/disk")
            if disk.get("device") != "cdrom"
            and disk.find("readonly") is None
            and disk.find("transient") is None
            for source in disk.iterfind("source")
            if (path := source.get("file") or source.get("dev"))
        }

    @property
    def host_interfaces(self) -> list[str]:
        """Return the host's bridges and other network interfaces that the guest is attached to."""
        bridges = self._attributes("devices/interface[@type='bridge']/source", "bridge")
        return bridges + self._attributes("devices/interface[@type='direct']/source", "dev")

    @property
    def networks(self) -> list[str]:
        """Return the libvirt virtual networks that the guest is attached to."""
        return self._attributes("devices/interface[@type='network']/source", "network")

    @property
    def pools(self) -> list[str]:
        """Return the libvirt storage pools that hold the guest's disks."""
        return self._attributes("devices/disk[@type='volume']/source", "pool")

    @property
    def has_volatile_tpm(self) -> bool:
        """Return whether libvirt deletes the guest's TPM when it stops as a transient domain."""
        backends = self._root.iterfind("devices/tpm/backend[@type='emulator']")
        return any(backend.get("persistent_state") != "yes" for backend in backends)

    @property
    def machine_options(self) -> list[str]:
        """Return the virsh options that select this type of virtual machine."""
        values = {
            "virttype": [self.virt_type],
            "arch": self._attributes("os/type", "arch"),
            "machine": self._attributes("os/type", "machine"),
        }
        return [f"--{name}={value}" for name, texts in values.items() for value in texts if value]

    @property
    def copies_host_cpu(self) -> bool:
        """Return whether the guest gets the CPU features of the host on which it boots."""
        modes = ("host-model", "host-passthrough", "maximum")
        return self.virt_type == "kvm" and any(
            mode in modes for mode in self._attributes("cpu", "mode")
        )

    @property
    def named_cpu(self) -> str:
        """Return the XML of the CPU model that every host must provide; empty if there is none."""
        cpu = self._root.find("cpu")
        if cpu is None or cpu.get("mode", "custom") != "custom" or cpu.find("model") is None:
            return ""
        # With check='none' libvirt compares nothing, and the guest boots with fewer features.
        if cpu.get("check") == "none" or self.virt_type != "kvm":
            return ""
        parts = (child for child in cpu if child.tag in ("model", "vendor", "feature"))
        inner = "".join(ElementTree.tostring(part, encoding="unicode").strip() for part in parts)
        return f"<cpu mode='custom' match='exact'>{inner}</cpu>"


def _tokens(xml: str) -> Iterator[str]:
    """Yield the tags and texts of well-formed *xml*, without comments and indentation."""
    for token in re.findall(_TOKEN, xml):
        if token.startswith(_CDATA):
            yield html.escape(token[len(_CDATA) : -3], quote=False)
        elif token.strip() and not token.startswith(("<!--", "<?")):
            yield token


def compact_xml(xml: str) -> str:
    """Return well-formed *xml* as one line."""
    parts = []
    for token in _tokens(xml.replace("\r\n", "\n").removeprefix("\ufeff")):
        # In a tag, newlines and tabs become spaces. All other line breaks are escaped.
        text = re.sub(r"\s*[\t\n]\s*", " ", token) if token[0] == "<" else token
        parts.append(re.sub(_LINE_BREAK, _escape, text))
    return "".join(parts)


def _escape(character: re.Match[str]) -> str:
    return f"&#{ord(character[0])};"


def indented_xml(xml: str) -> str:
    """Return well-formed *xml* with one element on each line."""
    parts = []
    depth = 0
    previous = ""
    for token in _tokens(xml):
        is_tag = token[0] == "<"
        is_end = token.startswith("</")
        if is_end:
            depth -= 1
        if is_tag and previous.startswith("<") and not (is_end and _is_start(previous)):
            parts.append("\n" + "  " * depth)
        parts.append(token)
        if _is_start(token):
            depth += 1
        previous = token
    return "".join(parts)


def _is_start(token: str) -> bool:
    return token[0] == "<" and token[1] != "/" and not token.endswith("/>")


def _replace_values(xml: str, replace: Callable[[str, str], str]) -> str:
    """Return *xml* with the result of *replace* for each attribute and text, given their names."""

    def attribute(match: re.Match[str]) -> str:
        return f"{match[1]}={match[2]}{replace(match[1], match[3])}{match[2]}"

    return "".join(
        re.sub(_ATTRIBUTE, attribute, token) if token[0] == "<" else replace("text", token)
        for token in _tokens(xml)
    )


def masked_xml(xml: str) -> str:
    """Return *xml* with its secrets, such as the console password, replaced by asterisks."""
    return _replace_values(xml, masked)


def unmasked_xml(xml: str, previous: str) -> str:
    """Return *xml* with its masked secrets restored from the version *previous*.

    A value stays masked if it is ambiguous which secret it stands for.
    """
    secrets: dict[tuple[str, str], set[str]] = {}

    def collect(name: str, value: str) -> str:
        secrets.setdefault((name, masked(name, value)), set()).add(value)
        return value

    def restore(name: str, value: str) -> str:
        candidates = secrets.get((name, value), set()) if HIDDEN in value else set()
        return min(candidates) if len(candidates) == 1 else value

    _replace_values(previous, collect)
    return _replace_values(xml, restore)
