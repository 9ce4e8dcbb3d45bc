"""Decodes a text file: UTF-8, or UTF-16 with a byte-order mark, with any line endings."""

from codecs import BOM_UTF16_BE, BOM_UTF16_LE
from io import BytesIO, TextIOWrapper
from typing import Final

from pcsx.errors import Failed

BLANKS: Final = " \t\r\f\v\u00a0\u2002\u2003\u2007\u2009\u202f\u3000"
"""Characters that separate words, including the special spaces of web pages and word processors."""
UNSEEN: Final = "\u200b\u2060\ufeff\u00ad"
"""Invisible characters that web pages insert between letters."""
TYPOGRAPHIC: Final = "\u201c\u201d\u201e\u2018\u2019\u201a\u00ab\u00bb"
"""Quotation marks of word processors."""


def text_of(data: bytes, name: str, errors: str = "strict") -> str:
    """Decode the contents of the file *name*, or raise `Failed` with the line and the cause.

    *errors* is the treatment of invalid bytes, as in `bytes.decode`.
    """
    where = "standard input" if name == "-" else name
    encoding = "utf-16" if is_utf_16(data) else "utf-8-sig"
    try:
        text = TextIOWrapper(BytesIO(data), encoding, errors).read()
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise Failed(
            f"cannot read {where}: line {line} is not UTF-8 text",
            f"Save it as UTF-8, for example: iconv -f ISO-8859-1 -t UTF-8 {name}",
        ) from error

    if "\0" in text:
        line = text.count("\n", 0, text.index("\0")) + 1
        raise Failed(
            f"cannot read {where}: line {line} contains a NUL character",
            "If it is UTF-32, or UTF-16 without a byte-order mark, save it as UTF-8.",
        )
    return text


def is_utf_16(data: bytes) -> bool:
    """Return whether *data* begins with a byte-order mark of UTF-16."""
    return data.startswith((BOM_UTF16_LE, BOM_UTF16_BE))
