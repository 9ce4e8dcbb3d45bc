"""The parts that belong to no service: a group, a systemd unit and a health check.

The addresses are in `virtual_ip/parts.py`, and storage is in `filesystem/parts.py` and
`drbd/parts.py`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address
from typing import Final
from urllib.parse import urlsplit

from pcsx.cib.document import Cib
from pcsx.cib.resources import health_checks as checks
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.shell.crm.lexer import quote
from pcsx.shell.services.recipes.part import AddressPart, CheckPart, Gathered, RecipePart
from pcsx.shell.services.recipes.template import (
    ANY_TEXT,
    Values,
    invalid_value,
    substitute,
)

_CHECK: Final = f"{checks.PREFIX}0"
"""`resource check add` counts from 1, so a recipe never replaces an administrator's check."""


class GroupPart(RecipePart):
    """The group `$id`, whose *parts* start on one node in this order."""

    def __init__(self, *parts: RecipePart) -> None:
        self._parts = parts
        members = " ".join(member for part in parts for member in part.members)
        constraints = (part.constraints.strip("\n") for part in parts if part.constraints)
        self.text = "\n".join([f"group $id {members}", *constraints])

    def flatten(self) -> Iterator[RecipePart]:
        for part in self._parts:
            yield from part.flatten()
        yield self

    def lines(self, values: Values) -> Iterable[str]:
        group, *constraints = super().lines(values)
        definition, separator, meta = group.partition(" meta ")
        keyword, id, *members = definition.split()
        for part in self._parts:
            if isinstance(part, AddressPart):
                members = part.arrange(members, values)
        return [" ".join((keyword, id, *members)) + separator + meta, *constraints]


class UnitServer(RecipePart):
    """A server that the systemd *unit* runs, with a health *check*. *unit* may be a `$VALUE`."""

    resource = "${id}-server"
    agent = ""
    """A template that replaces `systemd:UNIT`."""
    start_timeout = "120s"
    stop_timeout = "120s"
    monitor_interval = "10s"

    def __init__(self, unit: str, check: CheckPart) -> None:
        self._unit = unit
        self._check = check
        self.members = (self.resource,)
        self.text = (
            f"primitive {self.resource} {self.agent or f'systemd:{unit}'} \\\n"
            f"{check.meta} \\\n"
            f"  op start timeout={self.start_timeout} op stop timeout={self.stop_timeout} "
            f"op monitor interval={self.monitor_interval} timeout=60s"
        )

    def flatten(self) -> Iterator[RecipePart]:
        yield self
        yield self._check

    def needs(self, values: Values, node: MachineFacts) -> Iterable[Unmet]:
        # Its start guard keeps an enabled unit from starting at boot.
        if unit := substitute(self._unit, values):
            yield from needs.not_running(node, unit)


class ClientCheck(CheckPart):
    """A check of the value `port` or `url`. It takes the clients' path, the virtual IP.

    *hint* accompanies its errors.
    """

    meta = "?check   meta $check"
    patterns = {"url": ANY_TEXT}

    def __init__(self, hint: str = "") -> None:
        self._hint = hint

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        server = substitute(UnitServer.resource, values)
        existing = [] if cib is None else checks.configured(cib, server)
        targets = [entry.check.target for entry in existing if entry.name == _CHECK]
        return {"checked_target": "".join(targets)}, []

    def derive(self, values: Values) -> Values:
        target = self._choose_target(values)
        if not target:
            return {"check": ""}

        check = checks.from_words([target, "interval=2s"])
        # Up to release 0.6, such a URL was stored as it is. The same values must change nothing.
        if check.kind == "https" and values["host"] and target != values.get("checked_target"):
            check = _through_address(check, values["host"])
        return {"check": f"{_CHECK}={quote(check.text)}"}

    def owned_settings(self, values: Values) -> Mapping[str, Sequence[str]]:
        return {substitute(UnitServer.resource, values): (_CHECK,)}

    def _choose_target(self, values: Values) -> str:
        """Return the URL to check, or ""."""
        host = values["host"] or "127.0.0.1"
        port, protocol = self._parse_port(values.get("port", ""))
        url = values.get("url", "")

        if url.startswith("/") and protocol == "udp":
            raise invalid_value("url", "with a UDP port, url must be a whole URL", self._hint)
        if url.startswith("/"):
            return f"http://{host}:{port or 80}{url}"
        if url and not url.startswith(("http://", "https://", "tcp://", "udp://")):
            raise invalid_value("url", "url must begin with /, http:// or https://", self._hint)
        return url or (f"{protocol}://{host}:{port}" if port else "")

    def _parse_port(self, text: str) -> tuple[str, str]:
        """Return the number and the protocol in *text*, which may be empty."""
        if not text:
            return "", ""
        match = re.fullmatch("([0-9]{1,5})(?:/(tcp|udp))?", text.lower())
        if match is None or not 0 < int(match[1]) < 65536:
            message = "port must be a number from 1 to 65535, with /udp for a UDP port"
            raise invalid_value("port", message, self._hint)
        return match[1], match[2] or "tcp"


def _through_address(check: checks.Check, address: str) -> checks.Check:
    """Return *check* so that it connects to *address*, and sends its host name for TLS and HTTP.

    The name may resolve to a proxy or to nothing, and a DNS outage must not restart the service.
    """
    url = urlsplit(check.target)
    with suppress(ValueError):
        ip_address(url.hostname or "")
        return check
    if url.hostname == "localhost":
        return check

    login, at, host = url.netloc.rpartition("@")
    port = f":{url.port}" if url.port else ""
    target = url._replace(netloc=f"{login}{at}{address}{port}").geturl()
    return checks.from_words([target, f"host={host}", *map("=".join, check.options)])
