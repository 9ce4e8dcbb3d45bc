"""What the nodes tell each other about a volume: its record, their reports, and requests.

The *record* is committed to the cluster's log. It says which nodes hold a copy, and which of those
copies have every acknowledged write. Each node with a copy also saves the record beside it, so that
it can be recovered if the cluster is set up again.
"""

import json
from typing import Final, NamedTuple, NotRequired, TypedDict

from pcsx.catalog.volume import RECORD_PREFIX
from pcsx.text.typed_json import decode

RECORD_SET: Final = "pcsx-volumes"
"""The id of the property set that holds the records."""
COPY_REQUEST: Final = "copy"
"""The request that a node get the standby copy, as a new one."""
VERIFY_REQUEST: Final = "verify"
"""The request that the primary compare the copies now."""


class VolumeCopy(NamedTuple):
    """A copy on a *node*. Whatever that node has is this copy only if it has the same *token*."""

    node: str
    token: str


class _RecordJson(TypedDict):
    origin: str
    revision: int
    primary: str
    copies: dict[str, str]
    current: list[str]
    directories: list[str]
    lost_since: int
    lineage: NotRequired[str]
    counter: NotRequired[int]
    stale_since: NotRequired[int]
    given_up: NotRequired[list[str]]


class VolumeRecord(NamedTuple):
    """The record of a volume."""

    origin: str
    """A random value from its creation. Copies of different origins have nothing in common."""
    revision: int
    primary: str
    """The node that was promoted last. It wrote this revision."""
    copies: frozenset[VolumeCopy]
    current: frozenset[str]
    """The nodes whose copies have every acknowledged write. This is never empty."""
    directories: tuple[str, ...] = ()
    """The directories that have been moved into the volume."""
    lost_since: int = 0
    """When the primary lost the standby's copy, in seconds since 1970, or 0."""
    lineage: str = ""
    """The id of the log to which it was committed. Releases up to 0.7 leave it out."""
    counter: int = 0
    """What the counter in the volume had reached when this was committed. See `proof.py`."""
    stale_since: int = 0
    """When the standby became stale, or 0. Unlike `lost_since`, it outlasts a promotion."""
    given_up: frozenset[str] = frozenset()
    """The tokens of the copies whose loss an administrator has accepted."""

    @property
    def nodes(self) -> frozenset[str]:
        """The nodes that hold a copy, or are to create one."""
        return frozenset(copy.node for copy in self.copies)

    def token_of(self, node: str) -> str:
        """Return the token of the copy on *node*, or "" for a spare."""
        return dict(self.copies).get(node, "")

    def peer_of(self, node: str) -> str:
        """Return the other node that holds a copy, or ""."""
        return min(self.nodes - {node}, default="")

    def text(self) -> str:
        """Return the value that is stored."""
        fields = _RecordJson(
            origin=self.origin,
            revision=self.revision,
            primary=self.primary,
            copies=dict(sorted(self.copies)),
            current=sorted(self.current),
            directories=list(self.directories),
            lost_since=self.lost_since,
        )
        if self.lineage:
            fields["lineage"] = self.lineage
        if self.counter:
            fields["counter"] = self.counter
        if self.stale_since:
            fields["stale_since"] = self.stale_since
        if self.given_up:
            fields["given_up"] = sorted(self.given_up)
        return _compact_json(fields)


class _ReportJson(TypedDict):
    token: str
    saved: str
    capacity_bytes: int
    is_ready: bool
    is_current: bool
    wants_copy: bool
    is_proven: bool
    is_damaged: bool
    counter: int | None
    has_checksums: NotRequired[bool]
    """Always true. Without it, a 0.8.0 peer would choose settings that DRBD refuses."""
    is_repairing: bool


class NodeReport(NamedTuple):
    """What a running instance tells the others. It lasts as long as the instance."""

    token: str = ""
    """The token of the copy that it has, whether or not the record still lists that."""
    saved: VolumeRecord | None = None
    """The last record that it has seen with that copy in it."""
    capacity_bytes: int = 0
    """The size of the device below its copy."""
    is_ready: bool = False
    """Whether its copy works, or for a spare, whether it could create one."""
    is_current: bool = False
    wants_copy: bool = False
    """Whether an administrator has requested a new copy for it."""
    is_proven: bool = True
    """See `proof.py`."""
    is_damaged: bool = False
    """Whether its copy is known to be incomplete, or to have been rolled back."""
    counter: int | None = None
    """The counter in its copy, while either copy is unproven."""
    is_repairing: bool = False
    """Whether it has replaced blocks after a verification, and has yet to report them."""

    def text(self) -> str:
        """Return the value that is published."""
        fields = _ReportJson(
            token=self.token,
            saved=self.saved.text() if self.saved else "",
            capacity_bytes=self.capacity_bytes,
            is_ready=self.is_ready,
            is_current=self.is_current,
            wants_copy=self.wants_copy,
            is_proven=self.is_proven,
            is_damaged=self.is_damaged,
            counter=self.counter,
            has_checksums=True,
            is_repairing=self.is_repairing,
        )
        return _compact_json(fields)


def record_name(volume: str) -> str:
    """Return the name of the cluster property with the record, and of the nodes' requests."""
    return f"{RECORD_PREFIX}{volume}"


def report_name(volume: str) -> str:
    """Return the name of the private node attribute with a `NodeReport`."""
    return f"pcsx-copy-{volume}"


def loss_request(record: VolumeRecord | None) -> str:
    """Return the request to promote a stale copy. It lapses when *record* is replaced."""
    return f"accept-loss:{record.revision if record else 0}"


def parse_record(text: str) -> VolumeRecord | None:
    """Return the record in *text*, or None if there is none or it has been damaged."""
    try:
        fields = decode(_RecordJson, json.loads(text))
    except ValueError:
        return None

    record = VolumeRecord(
        origin=fields["origin"],
        revision=fields["revision"],
        primary=fields["primary"],
        copies=frozenset(VolumeCopy(node, token) for node, token in fields["copies"].items()),
        current=frozenset(fields["current"]),
        directories=tuple(fields["directories"]),
        lost_since=fields["lost_since"],
        lineage=fields.get("lineage", ""),
        counter=fields.get("counter", 0),
        stale_since=fields.get("stale_since", 0),
        given_up=frozenset(fields.get("given_up", ())),
    )
    has_tokens = all(copy.token.isalnum() for copy in record.copies)
    return record if has_tokens and record.current and record.current <= record.nodes else None


def parse_report(text: str) -> NodeReport | None:
    """Return the report in *text*, or None if it is not one."""
    try:
        fields = decode(_ReportJson, json.loads(text))
    except ValueError:
        return None

    return NodeReport(
        token=fields["token"],
        saved=parse_record(fields["saved"]),
        capacity_bytes=fields["capacity_bytes"],
        is_ready=fields["is_ready"],
        is_current=fields["is_current"],
        wants_copy=fields["wants_copy"],
        is_proven=fields["is_proven"],
        is_damaged=fields["is_damaged"],
        counter=fields["counter"],
        is_repairing=fields["is_repairing"],
    )


def _compact_json(fields: _RecordJson | _ReportJson) -> str:
    return json.dumps(fields, separators=(",", ":"))
