"""Shared parts of the crm printers: which ids to print, masking of secrets, and line breaks."""

from collections.abc import Collection, Iterable
from typing import Final

from pcsx.cib.editable import COMMENTS, Element
from pcsx.shell.crm.lexer import pair
from pcsx.text.redact import masked

BREAK: Final = " \\\n\t"


class Inexpressible(Exception):
    """crm syntax cannot express this element, so it must be printed as XML."""


class CrmFormatter:
    """The settings for printing one configuration."""

    def __init__(
        self,
        explicit: Collection[Element],
        *,
        masked: bool = False,
        brief: bool = False,
        private: Collection[str] = (),
    ) -> None:
        """Print the ids of the elements in *explicit*; *masked* hides the values of secrets.

        *private* lists the parameters that agents declare secret. *brief* omits empty sets.
        """
        self._private = private
        self._explicit = explicit
        self._masked = masked
        self.is_brief = brief

    def id_word(self, element: Element) -> list[str]:
        """Return `$id=…` if the id must be printed, else nothing."""
        return [pair("$id", element.id)] if element in self._explicit else []

    def is_explicit(self, element: Element) -> bool:
        """Return whether the element's id must be printed."""
        return element in self._explicit

    def require_generated_id(self, element: Element) -> None:
        """Raise `Inexpressible` unless the element has its generated id.

        For elements whose id cannot be written in crm syntax.
        """
        if element in self._explicit:
            raise Inexpressible

    def allow_attributes(self, element: Element, known: Iterable[str]) -> None:
        """Raise `Inexpressible` if *element* has attributes that are not in *known*."""
        if not {*element.attributes} <= {*known, COMMENTS}:
            raise Inexpressible

    def value(self, name: str, value: str) -> str:
        """Return `name=value`; the value is hidden if it is secret and secrets are masked."""
        return pair(name, self.text(value, name))

    def text(self, value: str, name: str = "") -> str:
        """Return *value*, masked if that is enabled and it is a secret. *name* is its parameter."""
        return masked(name, value, self._private) if self._masked else value


def join_clauses(head: str, rest: Iterable[str]) -> str:
    """Return a definition: *head* on the first line, each clause of *rest* on its own line."""
    return BREAK.join([head, *filter(None, rest)])
