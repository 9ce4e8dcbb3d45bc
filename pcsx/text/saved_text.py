"""Decodes text files as editors save them and web pages paste them.

It handles encodings, byte-order marks, line endings, terminal colour codes and unusual spaces.
"""

from __future__ import annotations

import re
from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE, BOM_UTF32_BE, BOM_UTF32_LE
from typing import Final

from pcsx.errors import Failed

BLANKS: Final = " \t\r\f\v\u00a0\u2002\u2003\u2007\u2009\u202f\u3000"
"""Characters that separate words, including the special spaces of web pages and word processors."""
UNSEEN: Final = "\u200b\u2060\ufeff\u00ad"
"""Invisible characters that web pages insert between letters."""
TYPOGRAPHIC: Final = "\u201c\u201d\u201e\u2018\u2019\u201a\u00ab\u00bb"
"""Quotation marks of word processors."""
_MARKS: Final = (  # UTF-32 first: its marks begin like those of UTF-16
    (BOM_UTF32_LE, "utf-32"),
    (BOM_UTF32_BE, "utf-32"),
    (BOM_UTF16_LE, "utf-16"),
    (BOM_UTF16_BE, "utf-16"),
    (BOM_UTF8, "utf-8-sig"),
)
_DECLARED: Final = re.compile(rb"""^\s*<\?xml[^>]*?\sencoding\s*=\s*["']([\w.:-]+)["']""")
_COLOUR: Final = re.compile(r"\x1b\[[0-9;]*[mK]")
"""Colour codes in text that was copied from a terminal."""


def text_of(data: bytes, name: str, errors: str = "strict") -> str:
    """Decode the contents of the file *name*, and normalise its line endings.

    *errors* is the treatment of invalid bytes, as in `bytes.decode`.
    """
    encoding = encoding_of(data)
    try:
        text = data.decode(encoding, errors)
    except (UnicodeDecodeError, LookupError) as error:
        where = "standard input" if name == "-" else name
        if isinstance(error, LookupError):
            raise Failed(f"cannot read {where}: its encoding {encoding} is unknown") from error
        line = data[: error.start].count(b"\n") + 1
        raise Failed(
            f"cannot read {where}: line {line} is not UTF-8 text",
            f"Save it as UTF-8, for example: iconv -f ISO-8859-1 -t UTF-8 {name}",
        ) from error
    text = _COLOUR.sub("", text.replace("\r\n", "\n").replace("\r", "\n"))
    if (offset := text.find("\0")) >= 0:
        where = "standard input" if name == "-" else name
        line = text.count("\n", 0, offset) + 1
        raise Failed(f"cannot read {where}: line {line} contains a NUL character")
    return text


def encoding_of(data: bytes) -> str:
    """Return the encoding given by a byte-order mark or an XML declaration, or else UTF-8."""
    for mark, encoding in _MARKS:
        if data.startswith(mark):
            return encoding
    if len(data) > 1 and 0 in data[:2]:  # UTF-16 without a mark: every other byte is 0
        return "utf-16-be" if data[0] == 0 else "utf-16-le"
    declared = _DECLARED.match(data[:200])
    return declared[1].decode().lower() if declared else "utf-8"
