"""Find the volumes in a configuration, their records, and the services that use them."""

from collections.abc import Mapping
from datetime import datetime
from typing import Final, NamedTuple

from pcsx.catalog.tables import ADDRESS_MOVERS, ADDRESS_PARAMETERS, BACKUP_AGENTS
from pcsx.catalog.volume import AGENT
from pcsx.cib.document import Cib
from pcsx.cib.edit import read, tree
from pcsx.cib.elements import RESOURCES
from pcsx.cib.properties.attributes import property_of
from pcsx.services.volume.integrity import IntegrityRecord, integrity_name, parse_integrity
from pcsx.services.volume.paths import split_directories
from pcsx.services.volume.record import VolumeRecord, parse_record, record_name
from pcsx.services.volume.settings import parse_size
lazy from pcsx.readiness.candidates import Candidates

_MEBIBYTE: Final = 1 << 20
_GIBIBYTE: Final = 1 << 30


class ConfiguredVolume(NamedTuple):
    """The resources of a volume: the promotable clone *id*, and its *primitive*."""

    id: str
    primitive: str
    params: Mapping[str, str]
    record: VolumeRecord | None

    @property
    def name(self) -> str:
        return self.params.get("name", "")

    @property
    def directories(self) -> list[str]:
        return split_directories(self.params.get("directories", ""))

    @property
    def moved_in(self) -> list[str]:
        """Those of its directories whose data is on the volume by now."""
        recorded = self.record.directories if self.record else ()
        return [directory for directory in self.directories if directory in recorded]

    @property
    def device(self) -> str:
        return self.params.get("device", "")

    @property
    def size_bytes(self) -> int:
        """The configured size; 0 if there is no valid one."""
        try:
            return parse_size(self.params.get("size", ""))
        except ValueError:
            return 0


def find_volumes(cib: Cib) -> list[ConfiguredVolume]:
    """Return all volumes of *cib*."""
    volumes = []
    for primitive in cib.tree.iterfind(f"configuration/resources//primitive[@type='{AGENT.type}']"):
        id = primitive.get("id", "")
        if read.agent_of(cib, id) == AGENT.key:
            params = read.every_parameter(cib, id)
            record = read_record(cib, params.get("name", ""))
            volumes.append(ConfiguredVolume(service_of(cib, id), id, params, record))
    return volumes


def read_record(cib: Cib, name: str) -> VolumeRecord | None:
    """Return the record of the volume *name*, which outlasts its resources."""
    return parse_record(property_of(cib, record_name(name)) or "")


def read_integrity(cib: Cib, name: str) -> IntegrityRecord:
    """Return the integrity record of the volume *name*."""
    return parse_integrity(property_of(cib, integrity_name(name)) or "")


def find_users(cib: Cib, wall: datetime) -> dict[str, list[str]]:
    """Return the primitives that may use each volume's files, by the volume's primitive."""
    candidates = Candidates(cib, wall)
    users: dict[str, list[str]] = {}
    for id, resource in candidates.primitives.items():
        if resource.agent[2] in ADDRESS_PARAMETERS or resource.agent in ADDRESS_MOVERS:
            continue
        if resource.agent in BACKUP_AGENTS:  # it reads a snapshot, and can come and go
            continue
        for partner in candidates.colocated(resource)[1:]:
            if partner.agent == AGENT.key:
                users.setdefault(partner.base_id, []).append(id)
    return users


def service_of(cib: Cib, id: str) -> str:
    """Return the top-level resource that contains the resource *id*, or is it."""
    element = tree.by_id(cib.tree, id)
    parents = [] if element is None else [*element.iterancestors(*RESOURCES)]
    return parents[-1].get("id", "") if parents else id


def find_services(cib: Cib, volume: ConfiguredVolume, wall: datetime) -> list[str]:
    """Return the top-level resources that use *volume*."""
    users = find_users(cib, wall).get(volume.primitive, [])
    return sorted({service_of(cib, id) for id in users})


def list_known_ids(cib: Cib, volume: ConfiguredVolume, wall: datetime) -> set[str]:
    """Return each word by which a user may refer to *volume*, including its services' ids."""
    users = find_users(cib, wall).get(volume.primitive, [])
    services = (service_of(cib, id) for id in users)
    return {volume.id, volume.primitive, volume.name, *users, *services}


def format_size(size: int) -> str:
    """Return a number of bytes for people, in a spelling that `size=` accepts."""
    if size >= _GIBIBYTE:
        return f"{size / _GIBIBYTE:.1f}".removesuffix(".0") + "G"
    return f"{size // _MEBIBYTE}M" if size >= _MEBIBYTE else f"{-(-size // 1024)}K"
