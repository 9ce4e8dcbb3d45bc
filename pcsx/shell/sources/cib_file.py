"""Parse a file that should be a CIB. If it is not plain XML, look for the CIB inside it."""

from typing import Final, NamedTuple

from pcsx.cib.document import MAX_BYTES, Cib
from pcsx.errors import Refused
from pcsx.shell.base.compression import decompressed
from pcsx.shell.base.files import xml_of
lazy from pcsx.shell.sources.pasted import find_pasted_cib

_OTHER_FORM_CODES: Final = ("cib-not-xml", "cib-not-a-cib", "cib-text", "cib-doctype")


class CibFile(NamedTuple):
    """The *cib* in a file, and whether the file has other text, which a rewrite would lose."""

    cib: Cib
    is_embedded: bool


def parse_cib_file(data: bytes, name: str) -> CibFile:
    """Return the CIB in the file *name*; otherwise raise a `PcsxError` that says what it is."""
    data = decompressed(data, name, MAX_BYTES + 1)
    try:
        return CibFile(Cib.from_bytes(xml_of(data, name)), is_embedded=False)
    except Refused as refused:
        if refused.findings[0].code not in _OTHER_FORM_CODES:
            raise

        return CibFile(find_pasted_cib(data, name, refused), is_embedded=True)
