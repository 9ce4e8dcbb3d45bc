"""Preserve the users' replication slots across a failover.

PostgreSQL 17 synchronizes logical slots that have `failover` set. It never synchronizes physical
slots, so on every version each replica creates and advances its own copy of those.
"""

import json
import os
from collections.abc import Mapping
from typing import Final, NamedTuple

from pcsx.common.health import AgentHealth, warning
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read_exactly

from .archive import ARCHIVE_SLOT
from .cluster import Cluster
from .config_files import replace_durably
from .policy import read_policy
from .rules import slot_of
from .server import LocalServer, literal
from .server_report import attribute_values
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
_FREE_SLOTS: Final = (
    "SELECT current_setting('max_replication_slots')::int - count(*) FROM pg_replication_slots"
)
_IDLE_SLOTS: Final = """
SELECT slot_name, xmin IS NOT NULL FROM pg_replication_slots
WHERE slot_type = 'physical' AND NOT active AND (xmin IS NOT NULL OR 2 ^ 30 <
    CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END
    - restart_lsn) ORDER BY 1"""
_SHORTAGE: Final = (
    "has {} free replication slots, but needs {} as the primary; raise max_replication_slots"
)
_OWN_PREFIX: Final = "pcsx_"


class ReplicationSlot(NamedTuple):
    """A permanent replication slot that has not lost its WAL."""

    is_logical: bool
    is_active: bool
    restart_lsn: str
    is_failover: bool
    is_synced: bool


type Slots = Mapping[str, ReplicationSlot]


def unsynchronized_slots(primary: Slots) -> list[str]:
    """Return the slots that the promotion of any replica would lose."""
    logical = (name for name, slot in primary.items() if slot.is_logical and not slot.is_failover)
    return sorted(logical)


def primary_warnings(slots: Slots, version: int) -> list[str]:
    """Return the warning about the primary's slots that a failover would lose."""
    if not (lost := unsynchronized_slots(slots)):
        return []
    reason = "without the failover option" if version >= 17 else "before PostgreSQL 17"
    return [f"{_logical_slots(lost)} will not survive a failover {reason}"]


def replica_statements(primary: Slots, local: Slots, mirrored: set[str]) -> list[str]:
    """Return the SQL that makes a replica's slots follow the primary's.

    *mirrored* lists the slots that were seen on a primary. The replica's other slots are left
    alone.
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


def missing_slots(primary: Slots, local: Slots) -> list[str]:
    """Return the failover slots that the promotion of a replica would lose."""
    return sorted(
        name
        for name, slot in primary.items()
        if slot.is_failover and not (name in local and local[name].is_synced)
    )


def replica_warnings(primary: Slots, local: Slots, mirrored: set[str]) -> list[str]:
    """Return the warnings about a replica's logical slots."""
    missing = missing_slots(primary, local)
    stale = sorted(
        name
        for name, slot in local.items()
        if slot.is_logical and name in mirrored and not (slot.is_synced or name in missing)
    )

    warnings = []
    if missing:
        warnings.append(f"has not synchronised {_logical_slots(missing)} yet")
    if stale:
        warnings.append(
            f"is still retaining WAL for {_logical_slots(stale)}, left over from when it was "
            "the primary"
        )
    return warnings


def _logical_slots(names: list[str]) -> str:
    return f"the logical slot{'s' if names[1:] else ''} {', '.join(names)}"


class UserSlots:
    """Maintains the slots of this node's server.

    The primary publishes its slots in a private attribute. Asking its server instead would hold up
    a replica's monitor, and with it a promotion, just when the primary is lost.
    """

    def __init__(self, server: LocalServer, cluster: Cluster) -> None:
        self._server = server
        self._cluster = cluster
        self._attribute = f"{server.parameters.resource}-slots"
        self._mirrored_file = f"{server.state_dir}/mirrored-slots"
        self._missing_file = f"{server.state_dir}/missing-slots"

    def missing(self) -> list[str]:
        """Return the failover slots that this server lacked when it last followed a primary."""
        return read_exactly(self._missing_file).split()

    def stamp(self) -> str:
        """Return a text that changes when a slot appears here or on the primary."""
        names = sorted(os.listdir(f"{self._server.data}/pg_replslot"))
        return f"{names} {self._cluster.published(self._attribute)}"

    def maintain(self) -> AgentHealth:
        """Publish the primary's slots, or follow them on a replica; return what is at risk."""
        server = self._server
        me = server.parameters.node
        rows = server.sql(_SLOTS)
        user_rows = sorted(row for row in rows if not _is_own(row[0]))
        local = _slots_of(user_rows)

        published = attribute_values(self._cluster.published(self._attribute))
        value = "" if server.is_replica() else json.dumps(user_rows, separators=(",", ":"))
        own_value = published.pop(me, "")
        if value != own_value:
            self._cluster.publish(self._attribute, value)

        if server.is_replica():
            warnings = [*self._follow_primary(published, local), *self._check_free_slots()]
            lost = self.missing()
        else:
            replace_durably(self._mirrored_file, " ".join(local))
            self._set_standby_slots(_slots_of(rows))
            self._drop_slots_of_removed_nodes()
            warnings = primary_warnings(local, server.parameters.version) + self._find_lost(local)
            lost = unsynchronized_slots(local)

        health = warning(*warnings)
        return health.with_replica({"lost_slots": lost}) if lost else health

    def _check_free_slots(self) -> list[str]:
        # A promotion succeeds without them, but the other servers could not follow it.
        needed = len(self._cluster.addresses)
        free = int(self._server.sql(_FREE_SLOTS)[0][0])
        if free < needed and self._server.parameters.node not in read_policy().nofailover:
            return [_SHORTAGE.format(free, needed)]
        return []

    def find_idle(self) -> list[str]:
        """Warn about unused physical slots that do harm, such as those of a former manager."""
        # The primary reports the slots of which a replica has only a copy.
        copies = read_exactly(self._mirrored_file).split() if self._server.is_replica() else []
        names = os.listdir(f"{self._server.data}/pg_replslot")
        suspects = {name for name in names if not _is_own(name) and name not in copies}
        if not suspects:
            return []

        return [
            f"the inactive slot {name} "
            f"{'holds back vacuum' if has_xmin == 't' else 'retains over 1 GB of WAL'} "
            f"(if it is abandoned, run SELECT pg_drop_replication_slot('{name}'))"
            for name, has_xmin in self._server.sql(_IDLE_SLOTS)
            if name in suspects
        ]

    def _find_lost(self, local: Slots) -> list[str]:
        lost = [name for name in self.missing() if name not in local]
        replace_durably(self._missing_file, " ".join(lost))
        advice = f"recreate {'them' if lost[1:] else 'it'}, or remove {self._missing_file}"
        return [f"has lost {_logical_slots(lost)} in its promotion ({advice})"] if lost else []

    def _follow_primary(self, published: Mapping[str, str], local: Slots) -> list[str]:
        has_work = local or self.missing() or set(published.values()) - {"[]"}
        record = self._cluster.record() if has_work else None
        if record is None or record.primary not in published:
            return []
        try:
            source = _slots_of(json.loads(published[record.primary]))
        except ValueError, TypeError:
            return []
        return self._follow(source, local)

    def _drop_slots_of_removed_nodes(self) -> None:
        """Drop the slots that would hold back vacuum and retain WAL for nobody."""
        needed = {ARCHIVE_SLOT, *map(slot_of, self._cluster.addresses)}
        for name in set(filter(_is_own, os.listdir(f"{self._server.data}/pg_replslot"))) - needed:
            self._server.sql(
                "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "
                f"WHERE slot_name = {literal(name)} AND slot_type = 'physical' AND NOT active"
            )

    def refresh_standby_slots(self) -> None:
        """Unblock a primary's logical consumers soon after a replica has disconnected."""
        if not self._server.is_replica() and read_exactly(self._server.configuration.slots_file):
            self._set_standby_slots(_slots_of(self._server.sql(_SLOTS)))

    def _set_standby_slots(self, slots: Slots) -> None:
        """Keep logical consumers from getting ahead of the replicas that could be promoted."""
        # Consumers wait for every slot in this list, so it must not name an absent replica.
        text = ""
        if any(slot.is_failover for slot in slots.values()):
            of_nodes = slots.keys() & map(slot_of, self._cluster.addresses)
            standbys = sorted(name for name in of_nodes if slots[name].is_active)
            text = format_file({"synchronized_standby_slots": ",".join(standbys)})
        if text != read_exactly(self._server.configuration.slots_file):
            replace_durably(self._server.configuration.slots_file, text)
            self._server.refresh_configuration()

    def _follow(self, source: Slots, local: Slots) -> list[str]:
        mirrored = set(read_exactly(self._mirrored_file).split()) & set(local)
        replace_durably(self._mirrored_file, " ".join(sorted({*mirrored, *source})))
        replace_durably(self._missing_file, " ".join(missing_slots(source, local)))
        if statements := replica_statements(source, local, mirrored):
            try:
                self._server.sql(";\n".join(statements))
            except ActionFailed as error:
                return [f"cannot copy the primary's replication slots ({error})"]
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
