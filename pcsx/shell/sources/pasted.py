"""Find a CIB in a terminal session, a mail, a ticket or a web page.

Only what surrounds the CIB is dropped, and what precedes each of its lines. Any other text inside
it is an error: after a "[...]", a part is missing, and advice on the rest could be wrong.
"""

import html
import re
from collections.abc import Iterator
from itertools import islice
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.of_pacemaker import rank_copy
from pcsx.errors import Refused
from pcsx.shell.sources.other_forms import describe_file, name_form, not_a_cib, refuse_binary
from pcsx.text.saved_text import BLANKS, TYPOGRAPHIC, UNSEEN, text_of

_REQUIRED_SECTIONS: Final = ("crm_config", "nodes", "resources", "constraints")
_COPIES_MAX: Final = 32
_PREFIX_MAX: Final = 200
_ESCAPE_SEQUENCE: Final = re.compile(r"\x1b\[[0-9;?]{0,20}[A-Za-z]")
_HTML_BREAK: Final = re.compile(r"<(?:br|/p|/div)\b[^<>]*>", re.IGNORECASE)
_HTML_TAG: Final = re.compile(r"<[^<>]*>")
_QUOTATION: Final = r"[>| \t]+"
_SPACES: Final = str.maketrans(dict.fromkeys(BLANKS.replace("\t", ""), " ") | dict.fromkeys(UNSEEN))
_QUOTES: Final = str.maketrans(dict.fromkeys(TYPOGRAPHIC, '"'))
_ATTACH_HINT: Final = "Ask for it as an attached file, saved with: cibadmin -Q > cib.xml"


def find_pasted_cib(data: bytes, name: str, xml_error: Refused) -> Cib:
    """Return the best copy of a CIB in *data*, which has failed to parse with *xml_error*."""
    refuse_binary(data, name)
    text = _decode(data, name)
    code = xml_error.findings[0].code

    if code == "cib-doctype" and "&lt;cib" not in text:
        raise xml_error

    tag = "cib" if re.search(r"<cib\s|</cib>", text) else "configuration"
    cibs = []
    errors = []
    for start, end in islice(_find_elements(text, tag), _COPIES_MAX):
        try:
            cib = Cib.from_bytes(_clean(text, start, end).encode(errors="surrogateescape"))
        except Refused as refused:
            errors.append(refused.findings[0].text)
            continue

        # Logs and patches have fragments in a <cib> too, and advice on those would be wrong.
        if absent := [name for name in _REQUIRED_SECTIONS if cib.section(name) is None]:
            errors.append(f"it has no <{absent[0]}>")
        else:
            cibs.append(cib)

    if cibs:
        return max(cibs, key=rank_copy)

    where = describe_file(name)
    has_start = re.search(rf"<{tag}[\s>]", text) is not None
    has_end = f"</{tag}>" in text
    if not (has_start or has_end) and (form := name_form(text)):
        raise not_a_cib(f"{where} looks like {form}, and is not a CIB", code=code)

    # Whoever has edited an XML file needs the parser's message, which says where the mistake is.
    is_xml_file = re.match(r"\s*<(\?xml|cib|configuration|!DOCTYPE cib)\b", text) is not None
    if is_xml_file or code == "cib-not-a-cib":
        raise xml_error
    if errors:
        reason = errors[0].removeprefix("The document is ")
        raise not_a_cib(f"the CIB in {where} is shortened or damaged ({reason})", _ATTACH_HINT)
    if has_start or has_end:
        missing = "end" if has_start else "beginning"
        raise not_a_cib(f"the {missing} of the CIB in {where} is missing", _ATTACH_HINT)
    raise not_a_cib(f"{where} does not contain a CIB")


def _decode(data: bytes, name: str) -> str:
    """Return *data* as plain text. A mail's own words may be in any encoding."""
    text = _ESCAPE_SEQUENCE.sub("", text_of(data, name, "surrogateescape"))
    if "&lt;cib" in text and "</cib>" not in text:
        text = html.unescape(_HTML_TAG.sub("", _HTML_BREAK.sub("\n", text)))
    return text.translate(_SPACES)


def _find_elements(text: str, tag: str) -> Iterator[tuple[int, int]]:
    """Yield where each element *tag* starts and ends. Prose may mention its start tag earlier."""
    start = None
    for match in re.finditer(rf"<{tag}[\s>]|</{tag}>", text):
        if not match[0].startswith("</"):
            start = match.start()
        elif start is not None:
            yield start, match.end()
            start = None


def _clean(text: str, start: int, end: int) -> str:
    """Return the XML between *start* and *end*, without what mail programs and tools have added."""
    xml = text[start:end]

    # The first line shows what precedes all lines: a mail's quotation marks, a line number, the
    # name of a host, or a time.
    prefix = text[text.rfind("\n", 0, start) + 1 : start]
    if re.fullmatch(_QUOTATION, prefix) and prefix.strip():
        xml = re.sub(rf"\n{_QUOTATION}", "\n", xml)
    elif prefix.strip() and len(prefix) <= _PREFIX_MAX:
        words = (re.sub(r"\d+", r"\\d++", re.escape(word)) for word in prefix.split())
        xml = re.sub(r"\n[ \t]*+" + r"[ \t]++".join(words), "\n", xml)

    if re.match(rf"<\w+\s+[\w-]+=[{TYPOGRAPHIC}]", xml):
        xml = xml.translate(_QUOTES)
    return xml
