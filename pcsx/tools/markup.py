"""Build XML as lines of text, in the exact layout of Pacemaker's tools, which agents grep."""

from collections.abc import Iterable, Mapping
from datetime import datetime
from html import escape
from typing import Final

from pcsx.pe.digests import escaped

TIME: Final = "%a %b %e %H:%M:%S %Y"
"""The format of times in Pacemaker's tools."""


def element(
    tag: str, values: Mapping[str, object] | None = None, inner: Iterable[str] = (), text: str = ""
) -> list[str]:
    """Return an element with the lines *inner* or a *text*. Values that are None are left out."""
    start = tag + "".join(
        f' {name}="{escaped(str(value).lower() if isinstance(value, bool) else str(value))}"'
        for name, value in (values or {}).items()
        if value is not None
    )
    if text:
        return [f"<{start}>{escape(text, quote=False)}</{tag}>"]
    lines = [f"  {line}" for line in inner]
    return [f"<{start}>", *lines, f"</{tag}>"] if lines else [f"<{start}/>"]


def joined(elements: Iterable[Iterable[str]]) -> list[str]:
    """Return the lines of several elements."""
    return [line for lines in elements for line in lines]


def item_list(name: str, items: Iterable[str], kind: str | None = None) -> list[str]:
    """Return Pacemaker's general list of texts."""
    lines = joined(element("item", {"name": kind}, text=item) for item in items)
    return element("list", {"name": name, "count": len(lines)}, lines)


def text_of(lines: Iterable[str]) -> str:
    """Return *lines* with a line break after each."""
    return "".join(f"{line}\n" for line in lines)


def time_text(seconds: float) -> str:
    """Return a time as Pacemaker's tools print it, in local time."""
    return f"{datetime.fromtimestamp(seconds).astimezone():{TIME}}"
