"""Name what people send in place of a CIB, and say what to send instead."""

import re
from typing import Final

from pcsx.errors import Finding, Refused

SEND_HINT: Final = "To save the CIB, run on a node: cibadmin -Q > cib.xml"

_UNPACK_HINT: Final = "Unpack it, and specify the directory. pcsx reads tar and zip archives."
_BINARY_FORMS: Final = (
    (b"7z\xbc\xaf\x27\x1c", "a 7-Zip archive", _UNPACK_HINT),
    (b"Rar!\x1a\x07", "a RAR archive", _UNPACK_HINT),
    (b"\x04\x22\x4d\x18", "compressed with lz4", "Decompress it first."),
    (b"%PDF", "a PDF document", SEND_HINT),
    (b"\x89PNG", "an image", SEND_HINT),
    (b"\xff\xd8\xff", "an image", SEND_HINT),
    (b"\xd0\xcf\x11\xe0", "an Outlook message or an Office document", SEND_HINT),
)
_TEXT_FORMS: Final = (
    # The first that matches counts. A line may be quoted, so only its words are matched.
    (r"<(crm_mon|pacemaker-result)\b", "the XML output of crm_mon or another tool"),
    (r"\bCorosync Nodes:|\bResource: \S+ \(class=", "the output of pcs config"),
    (r"\bCluster name: \S+\s[^\0]{0,999}\bCurrent DC:", "the output of pcs status"),
    (r"\bCurrent DC:|\bFull [Ll]ist of [Rr]esources:", "the output of crm_mon or crm status"),
    (r"\bpcs (-f \S+ )?(resource|stonith|constraint|property) \w", "a list of pcs commands"),
    (
        r"(?m)^[> \t]{0,20}(primitive \S+ \S|node \d+: \S|property \S*cib-bootstrap-options)",
        "the output of crm configure show",
    ),
    (r"\b(totem|nodelist) \{", "a corosync.conf"),
    (r"\b(pacemaker-\w+|pengine|crmd|corosync) {0,9}\[\d+\]", "a log"),
)
_SEARCHED_CHARACTERS: Final = 1 << 18


def refuse_binary(data: bytes, name: str) -> None:
    """Raise `Refused` if *data* has a binary format that is known not to be readable."""
    for start, form, hint in _BINARY_FORMS:
        if data.startswith(start):
            raise not_a_cib(f"{describe_file(name)} is {form}, which pcsx cannot read", hint)


def name_form(text: str) -> str:
    """Return what *text* is, such as "the output of pcs config", or "" if that is unknown."""
    head = text[:_SEARCHED_CHARACTERS]
    return next((form for pattern, form in _TEXT_FORMS if re.search(pattern, head)), "")


def describe_file(name: str) -> str:
    """Return the file *name* for a message."""
    return "standard input" if name == "-" else name


def not_a_cib(text: str, hint: str = SEND_HINT, code: str = "cib-not-xml") -> Refused:
    """Return the error for a file without a readable CIB."""
    return Refused([Finding.error(code, "cib", text, hint=hint)])
