"""Decides which records this node asks the log for, and when the heart may use them.

The heart begins a *tenure* (`ring/transport/leaseholder.py`), the log commits its record, and only
then does the heart let it replace the previous one (docs/internals/leases.md).
"""

from typing import NamedTuple

from pcsx.common.lease_model import LeaseGap
from pcsx.daemon.state.lease_records import LeaseRecord
from pcsx.ring.transport.frames import (
    ConfirmTenure,
    EndLease,
    LeaseCommand,
    LeaseReport,
    ProposeTenure,
)


class LeaseTerms(NamedTuple):
    """What this node wants its record to say. Without *weights*, it wants no lease."""

    weights: tuple[tuple[int, int], ...] = ()
    down_ms: int = 0
    """The failure timeout, from which the heart derives the duration."""
    gaps: tuple[tuple[str, LeaseGap], ...] = ()


class _Request(NamedTuple):
    serial: int
    terms: LeaseTerms


class NodeLease:
    """The lease of the *boot* of *node*, as its brain sees it."""

    def __init__(self, node: int, boot: int) -> None:
        self._node = node
        self._boot = boot
        self._serial = 0

        self.report: LeaseReport | None = None
        """The heart's last report; None until this machine is known to have filters."""
        self.terms: LeaseTerms | None = None
        """The terms of the current tenure; None if it is inherited, or there is none."""

        self._request: _Request | None = None
        self._has_begun = False
        """Whether the heart has begun the tenure of `_request`."""
        self._is_confirmed = False
        self._is_ending = False

    @property
    def is_open(self) -> bool:
        """Return whether the filters let packets pass, as far as the heart has reported."""
        return self.report is None or self.report.current is not None

    @property
    def is_limited(self) -> bool:
        """Return whether the filters have a deadline, be it past."""
        return self.report is not None and self.report.is_limited

    @property
    def proposal(self) -> LeaseRecord | None:
        """Return the record that the leader must commit, if there is one."""
        # Proposed any earlier, the record would describe a lease that the filters do not enforce.
        if self._request is None or not self._has_begun or self._is_confirmed:
            return None

        assert self.report is not None
        serial, terms = self._request
        duration_ms = self.report.duration_ms
        return LeaseRecord(self._node, self._boot, serial, terms.weights, duration_ms, terms.gaps)

    def on_report(self, report: LeaseReport) -> None:
        """Record what the heart has done."""
        self.report = report
        if report.current is None:
            self.terms = None
            self._is_ending = False

        request = self._request
        if request is None:
            return

        if report.current == request.serial:
            self.terms = request.terms
            self._request = None
        elif report.proposed == request.serial:
            self._has_begun = True
        elif self._has_begun:  # it has run out
            self._request = None

    def request(self, terms: LeaseTerms, *, is_recorded: bool) -> list[LeaseCommand]:
        """Ask for a record with *terms*, unless one is in force or another is on its way.

        *is_recorded*: the log has a lease of this node, which must be withdrawn if none is wanted.
        """
        if self.report is None or self._request is not None or self._is_ending:
            return []

        is_needless = not (terms.weights or self.is_limited or is_recorded)
        if is_needless or terms == self.terms:
            return []

        self._serial += 1
        self._request = _Request(self._serial, terms)
        self._has_begun = False
        self._is_confirmed = False
        return [ProposeTenure(self._serial, terms.weights)]

    def drop_unstarted(self, terms: LeaseTerms) -> None:
        """Give up a request for other *terms* that still lacks its first grants."""
        # Its voters may never come back, as after `force-new`.
        if self._request is not None and not self._has_begun and self._request.terms != terms:
            self._request = None

    def confirm(self) -> list[LeaseCommand]:
        """Let the heart use the `proposal`, because it has been committed."""
        assert self._request is not None
        self._is_confirmed = True
        return [ConfirmTenure(self._request.serial)]

    def end(self) -> list[LeaseCommand]:
        """Silence the services now, instead of when the lease runs out."""
        if self._is_ending or not (self.is_open or self._request):
            return []

        # A confirmation that is on its way may open the filters for a moment.
        self._is_ending = self.is_open
        self._request = None
        return [EndLease()]
