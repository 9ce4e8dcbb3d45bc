"""The checks that the Raft leader runs on a proposed CIB change, before it becomes a log entry."""

from collections.abc import Sequence
from typing import Final

from pcsx.cib.changes.replica import Check, Proposal
from pcsx.cib.document import Cib
from pcsx.cib.nodes.members import check_members
from pcsx.cib.nodes.remote import check_remote
from pcsx.cib.validation.change_check import check_change
from pcsx.cib.validation.touched import ChangedElement
from pcsx.errors import Finding


def _check_proposed(
    old: Cib, new: Cib, proposal: Proposal, touched: Sequence[ChangedElement] | None = None
) -> list[Finding]:
    return check_change(old, new, touched, patterns=False)


CHECKS: Final[tuple[Check, ...]] = (check_members, check_remote, _check_proposed)
"""Each check returns findings; an error that is not forced rejects the proposal."""
