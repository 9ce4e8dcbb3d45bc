"""The replication slots of the database's users, across a failover.

PostgreSQL 17 synchronises logical slots that have `failover` set. It never synchronises physical
slots, so on every version each replica creates and advances a copy of those.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from .config_files import read_exactly, replace_durably
from .peers import PeerServers
from .server import LocalServer, literal
from .settings import format_file

_IS_UNUSABLE: Final = (
    "(wal_status = 'lost' OR (xmin IS NOT NULL AND NOT active AND pg_is_in_recovery()))"
)
"""The `xmin` that a slot kept on a former primary would hold back vacuum on the new one."""
_SLOTS: Final = f"""
SELECT slot_name, slot_type = 'logical', active, restart_lsn,
    coalesce(to_jsonb(slot) ->> 'failover', '') = 'true',
    coalesce(to_jsonb(slot) ->> 'synced', '') = 'true'
FROM pg_replication_slots AS slot
WHERE NOT temporary AND NOT coalesce({_IS_UNUSABLE}, false)"""
_OWN_PREFIX: Final = "pcsx_"


class ReplicationSlot(NamedTuple):
    """A permanent replication slot that has not lost its WAL."""

    is_logical: bool
    is_active: bool
    restart_lsn: str
    is_failover: bool
    is_synced: bool


Slots = Mapping[str, ReplicationSlot]


def primary_warnings(slots: Slots, version: int) -> list[str]:
    """Return the warning about the primary's slots that a failover would lose."""
    lost = sorted(name for name, slot in slots.items() if slot.is_logical and not slot.is_failover)
    if not lost:
        return []
    reason = "without the option failover" if version >= 17 else "before PostgreSQL 17"
    return [f"{_logical_slots(lost)} will not survive a failover {reason}"]


def replica_statements(primary: Slots, local: Slots, mirrored: set[str]) -> list[str]:
    """Return the SQL that makes a replica's slots follow the primary's.

    *mirrored* names the slots that a primary had earlier. Other slots of the replica are its own.
    """
    statements = []
    for name, slot in local.items():
        source = primary.get(name)
        is_dropped = source is None and name in mirrored and not slot.is_logical
        # On a former primary, the original slot would block the synchronisation of all slots.
        is_in_the_way = source and source.is_failover and slot.is_logical and not slot.is_synced
        if (is_dropped or is_in_the_way) and not slot.is_active:
            statements.append(f"SELECT pg_drop_replication_slot({literal(name)})")
    for name, source in primary.items():
        copy = local.get(name)
        if source.is_logical or not source.restart_lsn or (copy and copy.is_logical):
            continue
        if copy is None:
            statements.append(
                "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "
                f"WHERE slot_name = {literal(name)} AND {_IS_UNUSABLE}; "
                f"SELECT pg_create_physical_replication_slot({literal(name)}, true)"
            )
        if copy is None or copy.restart_lsn != source.restart_lsn:
            target = f"least({literal(source.restart_lsn)}::pg_lsn, pg_last_wal_replay_lsn())"
            statements.append(
                f"SELECT pg_replication_slot_advance(slot_name, {target}) "
                f"FROM pg_replication_slots WHERE slot_name = {literal(name)} "
                f"AND NOT active AND restart_lsn < {target}"
            )
    return statements


def replica_warnings(primary: Slots, local: Slots, mirrored: set[str]) -> list[str]:
    """Return the warnings about a replica's logical slots."""
    missing = sorted(
        name
        for name, slot in primary.items()
        if slot.is_failover and not (name in local and local[name].is_synced)
    )
    stale = sorted(
        name
        for name, slot in local.items()
        if slot.is_logical and name in mirrored and not (slot.is_synced or name in missing)
    )
    return [
        *([f"has not synchronised {_logical_slots(missing)} yet"] if missing else []),
        *([f"retains WAL for {_logical_slots(stale)} from its time as primary"] if stale else []),
    ]


def _logical_slots(names: list[str]) -> str:
    return f"the logical slot{'s' if names[1:] else ''} {', '.join(names)}"


class UserSlots:
    """Maintains the slots of this node's server. Both methods return warnings for status."""

    def __init__(self, server: LocalServer, peers: PeerServers) -> None:
        self._server, self._peers = server, peers
        self._mirrored_file = f"{server.own}/mirrored-slots"

    def maintain_primary(self) -> list[str]:
        """Keep logical consumers from getting ahead of the replicas that could be promoted."""
        server, slots = self._server, _slots_of(self._server.sql(_SLOTS))
        replace_durably(self._mirrored_file, " ".join(sorted(_of_users(slots))))
        # Consumers wait for every slot in this list, so it must not name an absent replica.
        standbys = sorted(n for n, slot in slots.items() if _is_own(n) and slot.is_active)
        is_needed = any(slot.is_failover for slot in slots.values())
        text = format_file({"synchronized_standby_slots": ",".join(standbys)} if is_needed else {})
        if text != read_exactly(server.configuration.slots_file):
            replace_durably(server.configuration.slots_file, text)
            server.refresh_configuration()
        return primary_warnings(slots, server.parameters.version)

    def holds_back_consumers(self) -> bool:
        """Return whether the primary has failover slots, whose consumers wait for replicas."""
        return bool(read_exactly(self._server.configuration.slots_file))

    def maintain_replica(self, primary: str) -> list[str]:
        """Follow the slots of *primary*. Raise `ActionFailed` if it does not answer."""
        server = self._server
        (in_recovery,), *rows = self._peers.ask(primary, "SELECT pg_is_in_recovery()", _SLOTS)
        if in_recovery != "f":
            return []  # a standby's list says nothing about the slots that should exist
        source, local = _of_users(_slots_of(rows)), _of_users(_slots_of(server.sql(_SLOTS)))
        mirrored = set(read_exactly(self._mirrored_file).split()) & set(local)
        replace_durably(self._mirrored_file, " ".join(sorted({*mirrored, *source})))
        if statements := replica_statements(source, local, mirrored):
            server.sql(";\n".join(statements))
        return replica_warnings(source, local, mirrored)


def _slots_of(rows: list[list[str]]) -> dict[str, ReplicationSlot]:
    return {
        name: ReplicationSlot(
            is_logical == "t", is_active == "t", lsn, is_failover == "t", is_synced == "t"
        )
        for name, is_logical, is_active, lsn, is_failover, is_synced in rows
    }


def _is_own(name: str) -> bool:
    return name.startswith(_OWN_PREFIX)


def _of_users(slots: Slots) -> dict[str, ReplicationSlot]:
    return {name: slot for name, slot in slots.items() if not _is_own(name)}
