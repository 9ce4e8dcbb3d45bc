"""The part of a database's recipe that serves reads from its replicas.

The daemon sets a node attribute on the replicas that are current enough, and on the primary
(`daemon/readiness/readable_replicas.py`). A location rule keeps the reader's address there. No
constraint ties it to the database, so a failover never waits for it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.edit.delete import delete
from pcsx.cib.edit.read import agents_everywhere
from pcsx.cib.edit.tree import by_id
from pcsx.cib.resources import readers
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.shell.services.recipes.part import Gathered
from pcsx.shell.services.recipes.template import (
    ANY_TEXT,
    Values,
    invalid_value,
)
from pcsx.shell.services.virtual_ip.parts import VirtualAddress
from pcsx.shell.services.virtual_ip.parts_choice import (
    ARP,
    GUIDE,
    MOVING_AGENT,
    NONE,
    is_moved,
    list_providers,
    parse_addresses,
)
from pcsx.values import parse_duration_ms

READER_VALUES: Final = f"""read_ip=: a virtual IP for reads from a replica, or else the primary
    read_via=: what moves it, like via; needed if that is a command or an agent
    max_lag=: how far behind a replica may be to serve reads; defaults to {readers.LAG_DEFAULT}"""

_STICKINESS: Final = 100
_REPLICA_SCORE: Final = 100_000
"""Far more than the stickiness, so that the address leaves the primary for any replica."""


class ReaderAddress(VirtualAddress):
    """The group `ID-read`, and the settings of the database's server that it depends on."""

    patterns = {"read_via": ANY_TEXT}
    prefix = "${id}-read-"
    ip_name = "read_ip"
    via_name = "read_via"

    def __init__(self) -> None:
        super().__init__()
        self.text = ""

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        variables = {"read_via": values["read_via"] or self._inherit_via(values, cib)}
        gathered, findings = super().gather({**values, **variables}, cib, nodes)

        server = None if cib is None else by_id(cib.tree, f"{values['id']}-server")
        stored = None if server is None else readers.read_settings(server)
        variables["stored_lag"] = stored.max_lag if stored else ""
        return {**variables, **gathered}, findings

    def _inherit_via(self, values: Values, cib: Cib | None) -> str:
        via = values["via"]
        exists = cib is not None and by_id(cib.tree, f"{values['id']}-read") is not None
        if not values["read_ip"] or via == NONE or exists:
            return ""
        # The command may have the primary's name built in. Both addresses would fight over it.
        stored = {} if cib is None or via else dict(agents_everywhere(cib))
        has_command = stored.get(f"{values['id']}-route") == MOVING_AGENT
        if has_command or (is_moved(via) and via not in list_providers()):
            text = "read_ip= needs a read_via= of its own, because via= is a command or an agent"
            raise invalid_value("read_via", text, f"For a local address, use {ARP}. {GUIDE}")
        return via

    def derive(self, values: Values) -> Values:
        own = {address.ip for address in self._list_addresses(values)}
        if not own.isdisjoint(ip for ip, _ in parse_addresses("ip", values["ip_list"], "")):
            raise invalid_value("read_ip", "read_ip= must differ from ip=")

        has_address = bool(own) or is_moved(values["read_via"])
        if not (has_address or values["max_lag"]):
            return {"read_lag": ""}

        lag = values["max_lag"] or values.get("stored_lag") or readers.LAG_DEFAULT
        if (parse_duration_ms(lag) or 0) < readers.LAG_MIN_MS:
            minimum_s = readers.LAG_MIN_MS // 1000
            raise invalid_value("max_lag", f"max_lag must be a duration of at least {minimum_s}s")
        return {"read_lag": lag}

    def lines(self, values: Values) -> Iterator[str]:
        id = values["id"]
        if values["read_lag"]:
            yield f"set {id}-server.{readers.NAME} {id}"
            yield f"set {id}-server.{readers.MAX_LAG} {values['read_lag']}"

        members = [*self._list_ip_ids(values), *self._list_route_ids(values)]
        if not members:
            return

        yield from super().lines(values)
        yield f"group {id}-read {' '.join(members)} meta resource-stickiness={_STICKINESS}"
        attribute = readers.attribute_of(id)
        yield f"location {id}-read-if-readable {id}-read rule -inf: not_defined {attribute}"
        yield (
            f"location {id}-read-on-replica {id}-read "
            f"rule {_REPLICA_SCORE}: {attribute} eq {readers.REPLICA}"
        )

    def prune(self, values: Values, cib: Cib) -> Cib:
        id = values["id"]
        if values["read_via"] != NONE:
            return super().prune(values, cib)

        if by_id(cib.tree, f"{id}-read") is not None:
            cib = delete(cib, f"{id}-read").cib
        return cib

    def advise(self, values: Values) -> str:
        return f"Send read-only clients to {values['read_ip']}." if values["read_ip"] else ""
