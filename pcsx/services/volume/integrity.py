"""A volume's *integrity record*: the receipts of its stopped copies, and its last verification.

It is separate from the volume's record, because a standby writes to it too.
"""

import json
from collections.abc import Mapping
from types import MappingProxyType
from typing import NamedTuple, TypedDict

from pcsx.services.volume.record import record_name
from pcsx.text.typed_json import decode


class _IntegrityJson(TypedDict):
    revision: int
    receipts: dict[str, str]
    interval_began_at: int
    verified_at: int
    differences: int
    new_differences: int
    kept_on: str
    kept_in: str


class IntegrityRecord(NamedTuple):
    """The default is that of a volume from release 0.7, whose verification is due."""

    revision: int = 0
    receipts: Mapping[str, str] = MappingProxyType({})
    """The fingerprint with which each node's copy was detached, until it is attached again."""
    interval_began_at: int = 0
    """When the wait for the next verification began, in seconds since 1970. With 0, it is due."""
    verified_at: int = 0
    """When the last complete verification ended, or 0."""
    differences: int = 0
    """How many blocks differed in that verification."""
    new_differences: int = 0
    """How many have been found since."""
    kept_on: str = ""
    """The node whose blocks the last repair replaced."""
    kept_in: str = ""
    """The directory in which that node keeps them."""

    def with_receipt(self, node: str, fingerprint: str) -> IntegrityRecord:
        """Return the record with a new receipt for *node*; with none if *fingerprint* is empty."""
        receipts = {**self.receipts, node: fingerprint}
        if not fingerprint:
            del receipts[node]
        return self._replace(receipts=receipts)

    def with_repair(self, block_count: int, node: str, directory: str) -> IntegrityRecord:
        """Return the record in which *node* has replaced blocks, and keeps them in *directory*."""
        return self._replace(
            new_differences=self.new_differences + block_count, kept_on=node, kept_in=directory
        )

    def with_verification(self, now_s: int) -> IntegrityRecord:
        """Return the record in which a verification has just compared the last block."""
        return self._replace(
            interval_began_at=now_s,
            verified_at=now_s,
            differences=self.new_differences,
            new_differences=0,
        )

    def describe_differences(self) -> str:
        """Return what has been repaired since the copies were last found equal, or ""."""
        block_count = self.differences + self.new_differences
        if not block_count:
            return ""

        blocks = "1 block" if block_count == 1 else f"{block_count} blocks"
        return (
            f"the copies differed in {blocks}; {self.kept_on} now has the primary's version, and "
            f"keeps its own in {self.kept_in}"
        )

    def text(self) -> str:
        """Return the value that is stored."""
        fields = self._replace(receipts=dict(sorted(self.receipts.items())))._asdict()
        return json.dumps(fields, separators=(",", ":"))


def integrity_name(volume: str) -> str:
    """Return the name of the cluster property with the integrity record."""
    return f"{record_name(volume)}.integrity"


def parse_integrity(text: str) -> IntegrityRecord:
    """Return the record in *text*. Without a valid one, nothing is proven or verified."""
    try:
        fields = decode(_IntegrityJson, json.loads(text))
    except ValueError:
        return IntegrityRecord()

    return IntegrityRecord(
        revision=fields["revision"],
        receipts=fields["receipts"],
        interval_began_at=fields["interval_began_at"],
        verified_at=fields["verified_at"],
        differences=fields["differences"],
        new_differences=fields["new_differences"],
        kept_on=fields["kept_on"],
        kept_in=fields["kept_in"],
    )
