"""The parts that belong to no service: a group, constraints, a systemd unit and a health check.

The addresses are in `virtual_ip/parts.py`, and storage is in `filesystem/parts.py` and
`drbd/parts.py`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from pcsx.cib.resources import health_checks as checks
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.recipes.part import CheckPart, RecipePart
from pcsx.services.recipes.template import ANY_TEXT, Values, invalid_value, substitute
from pcsx.shell.crm.lexer import quote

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


class FixedText(RecipePart):
    """Lines that need nothing from the nodes, such as constraints."""

    def __init__(self, text: str) -> None:
        self.text = text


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
        if unit := substitute(self._unit, values):
            yield from needs.left_to_cluster(node, unit)


class ClientCheck(CheckPart):
    """A check of the value `port` or `url`. It takes the clients' path, the virtual IP.

    *hint* accompanies its errors.
    """

    meta = "?check   meta $check"
    patterns = {"url": ANY_TEXT}

    def __init__(self, hint: str = "") -> None:
        self._hint = hint

    def derive(self, values: Values) -> Values:
        target = self._choose_target(values)
        if not target:
            return {"check": ""}
        check = checks.from_words([target, "interval=2s"])
        return {"check": f"{_CHECK}={quote(check.text)}"}

    def owned_settings(self, values: Values) -> Mapping[str, Sequence[str]]:
        return {substitute(UnitServer.resource, values): (_CHECK,)}

    def _choose_target(self, values: Values) -> str:
        """Return the URL to check, or ""."""
        host = values["host"] or "127.0.0.1"
        port = values.get("port", "")
        url = values.get("url", "")
        if port and not (re.fullmatch("[0-9]{1,5}", port) and 0 < int(port) < 65536):
            raise invalid_value("port", "port must be a number from 1 to 65535", self._hint)

        if url.startswith("/"):
            return f"http://{host}:{port or 80}{url}"
        if url and not url.startswith(("http://", "https://", "tcp://")):
            raise invalid_value("url", "url must begin with /, http:// or https://", self._hint)
        return url or (f"tcp://{host}:{port}" if port else "")
