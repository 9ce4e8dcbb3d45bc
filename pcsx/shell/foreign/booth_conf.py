"""Read, check and write booth.conf: general settings, and tickets with their options.

A line is `name = value`; the lines after `ticket = "NAME"` belong to that ticket. A comment belongs
to the line below it, and is kept with it.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import field
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.errors import Finding, Refused

TICKET_NAME: Final = re.compile(r"[A-Za-z0-9-]{1,63}")
OPTIONS: Final = (
    "acquire-after",
    "attr-prereq",
    "before-acquire-handler",
    "expire",
    "mode",
    "renewal-freq",
    "retries",
    "timeout",
    "weights",
)
"""Options of a ticket."""
_GLOBAL: Final = (
    "site",
    "arbitrator",
    "authfile",
    "transport",
    "port",
    "name",
    "maxtimeskew",
    "site-user",
    "site-group",
    "arbitrator-user",
    "arbitrator-group",
    "debug",
    "ticket",
)
_LINE: Final = re.compile(r"\s*([A-Za-z_-]+)\s*=\s*(.*?)\s*")


@dataclass(slots=True)
class BoothConf:
    """The lines of the file: the general ones, and those of each ticket, in their order."""

    lines: list[tuple[str, str]] = field(default_factory=list)
    tickets: dict[str, list[tuple[str, str]]] = field(default_factory=dict)
    comments: dict[tuple[str, str, str], list[str]] = field(default_factory=dict)
    """Comments by ticket (empty: the general lines), name and value of the line below them."""

    @classmethod
    def parsed(cls, text: str, path: str) -> BoothConf:
        """Return the settings in *text* (from *path*); raises `Refused` with all invalid lines."""
        config = cls()
        errors = []
        ticket = ""
        comments: list[str] = []

        for number, line in enumerate(text.splitlines(), 1):
            if line.lstrip().startswith("#"):
                comments.append(line.strip())
                continue
            if not line.strip():
                continue

            match = _LINE.fullmatch(line)
            if match is None:
                message = (
                    f"{path}, line {number}: expected NAME = VALUE, found '{line.strip()[:60]}'"
                )
                errors.append(Finding.error("booth-line", path, message))
                continue

            name = match[1]
            value = _unquote(match[2])
            if name == "ticket":
                ticket = value
                config.tickets.setdefault(value, [])
            elif ticket and name not in _GLOBAL:
                config.tickets[ticket].append((name, value))
            else:
                config.lines.append((name, value))

            owner = ticket if name == "ticket" or name not in _GLOBAL else ""
            config.comments.setdefault((owner, name, value), []).extend(comments)
            comments.clear()

        if errors:
            raise Refused(errors)
        config.comments["", "", ""] = comments  # those at the end of the file
        return config

    def values(self, name: str) -> list[str]:
        """Return all values of *name* in the general lines."""
        return [value for key, value in self.lines if key == name]

    def text(self) -> str:
        """Return the text of the file."""
        return "".join(f"{line}\n" for line in self._format_lines())

    def _format_lines(self) -> Iterator[str]:
        unwritten = dict(self.comments)
        for name, value in self.lines:
            yield from unwritten.pop(("", name, value), ())
            yield f"{name} = {value}"
        for ticket, options in self.tickets.items():
            yield from unwritten.pop((ticket, "ticket", ticket), ())
            yield f'ticket = "{ticket}"'
            for name, value in options:
                yield from (f"  {comment}" for comment in unwritten.pop((ticket, name, value), ()))
                yield f"  {name} = {value}"
        yield from unwritten.get(("", "", ""), ())


def _unquote(value: str) -> str:
    quoted = len(value) > 1 and value[0] == value[-1] and value[0] in "\"'"
    return value[1:-1] if quoted else value


def peer_findings(sites: list[str], arbitrators: list[str]) -> list[Finding]:
    """Return the errors in this set of sites and arbitrators."""
    findings = []
    peers = [*sites, *arbitrators]
    if len(sites) < 2:
        listed = ", ".join(f"'{address}'" for address in sites) or "none"
        text = f"lack of sites for booth configuration (need 2 at least): sites {listed}"
        findings.append(Finding.error("booth-peers", "sites", text))
    if len(peers) % 2 == 0:
        text = f"odd number of peers is required (entered {len(peers)} peers)"
        findings.append(Finding.error("booth-peers", "peers", text))

    for duplicate in sorted({address for address in peers if peers.count(address) > 1}):
        text = f"duplicate address for booth configuration: '{duplicate}'"
        findings.append(Finding.error("booth-peers", duplicate, text))
    findings += [
        Finding.error(
            "booth-peers",
            address,
            f"'{address}' is not a valid address, because it contains spaces or quotes",
        )
        for address in peers
        if not re.fullmatch(r"[\w.:%-]+", address)
    ]
    return findings


def ticket_findings(ticket: str, options: Mapping[str, str]) -> list[Finding]:
    """Return the errors in a new ticket with these options."""
    findings = []
    if not TICKET_NAME.fullmatch(ticket):
        text = f"booth ticket name '{ticket}' is not valid, use up to 63 alphanumeric characters "
        findings.append(Finding.error("booth-ticket", ticket, f"{text}or dash"))

    for name, value in options.items():
        if name in _GLOBAL or not re.fullmatch(r"[A-Za-z_-]+", name):
            text = f"invalid booth ticket option '{name}': it cannot be set on a ticket"
            findings.append(Finding.error("booth-option", name, text))
        elif name not in OPTIONS:
            text = f"invalid booth ticket option '{name}', allowed options are: "
            text += ", ".join(f"'{option}'" for option in OPTIONS)
            findings.append(Finding.error("booth-option", name, text, force="booth-option"))

        if not value.strip():
            findings.append(Finding.error("booth-option", name, f"{name} cannot be empty"))
        elif not value.isprintable():
            text = f"the value of {name} contains unprintable characters"
            findings.append(Finding.error("booth-option", name, text))
    return findings
