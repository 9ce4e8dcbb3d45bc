"""The transient attributes that one run of a node's daemon saves for the next one.

They last until the machine reboots, so they are kept in the run directory
(`system/handover_file.py`).
"""

import json
from collections.abc import Iterable
from typing import Final, NamedTuple

from pcsx.cib.changes.running_state import TransientKind, kind_of
from pcsx.cib.resources.health_checks import RESULT_PREFIX
from pcsx.cib.state.start_failures import START_FAILURES
from pcsx.cib.state.status import placed
from pcsx.cib.state.transient import PRIVATE
from pcsx.common.lean import dataclass
from pcsx.text.json_input import json_object
from pcsx.text.typed_json import decode

Pairs = tuple[tuple[str, str], ...]

REFRESH_MS: Final = 30_000
"""How often a daemon saves unchanged attributes, so that the next run knows when it ended."""
DAEMON_REPORTS: Final = frozenset(
    (
        "absent-power",
        "alert-faults",
        "fence-faults",
        "left-out",
        "pcsx-crash",
        "pcsx-large-changes",  # set by release 0.6
        "scheduler-fault",
        "under-way",
    )
)
"""The daemon's own private attributes, besides those whose names start with `#`."""


def is_carried(stored_name: str) -> bool:
    """Return whether an attribute outlives the daemon's run. Its reports about itself do not."""
    name = stored_name.removeprefix(PRIVATE)
    if name != stored_name and name in DAEMON_REPORTS:
        return False
    is_evidence = placed(name)[1].startswith((RESULT_PREFIX, START_FAILURES))
    return is_evidence or kind_of(name) is not TransientKind.INTERNAL


def carried(attributes: Iterable[tuple[str, str]]) -> Pairs:
    """Return those of *attributes* that outlive the daemon's run, sorted."""
    return tuple(sorted(pair for pair in attributes if pair[1] and is_carried(pair[0])))


class ContainerAttributes(NamedTuple):
    """The *attributes* of the bundle *node* on this machine, as they were at *at_ms*."""

    node: str
    at_ms: int
    attributes: Pairs


@dataclass(frozen=True, slots=True)
class SavedAttributes:
    """What the daemon's run number *run* in the *cluster* (a UUID) knew at *at_ms*.

    That time is by the machine's monotonic clock, which all its processes share.
    """

    cluster: str
    run: int
    at_ms: int
    attributes: Pairs
    is_drained: bool = False
    """Whether *origin* ended cleanly, with no resource running."""
    origin: int = 0
    """An earlier run that *attributes* come from, if the cluster might have fenced it."""
    stale_scores: Pairs = ()
    """The promotion scores that are too old to be used, unless their instance is promoted."""
    containers: tuple[ContainerAttributes, ...] = ()

    def to_text(self) -> str:
        """Return the content of the file."""
        return json.dumps(
            {
                "cluster": self.cluster,
                "run": self.run,
                "at_ms": self.at_ms,
                "attributes": dict(self.attributes),
                "drained": self.is_drained,
                "origin": self.origin,
                "stale_scores": dict(self.stale_scores),
                "containers": self.containers,
            }
        )

    @classmethod
    def from_text(cls, text: str) -> SavedAttributes | None:
        """Return what `to_text` wrote; None if *text* is empty or damaged."""
        try:
            fields = json_object(text.encode())
            return cls(
                cluster=str(fields["cluster"]),
                run=int(fields["run"]),
                at_ms=int(fields["at_ms"]),
                attributes=_pairs(fields["attributes"]),
                is_drained=fields["drained"] is True,
                origin=int(fields["origin"]),
                stale_scores=_pairs(fields["stale_scores"]),
                containers=decode(tuple[ContainerAttributes, ...], fields.get("containers", [])),
            )
        except ValueError, KeyError, TypeError, OverflowError:
            return None


def _pairs(values: object) -> Pairs:
    if not isinstance(values, dict) or not all(isinstance(text, str) for text in values.values()):
        raise TypeError("attributes must be texts")
    return carried(values.items())
