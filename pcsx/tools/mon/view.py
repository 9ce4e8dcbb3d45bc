"""The state that `crm_mon` prints in each of its formats."""

from collections.abc import Mapping, Sequence
from datetime import datetime

from pcsx.cib.document import Cib
from pcsx.cib.state.tickets import dependents_of, states_of
from pcsx.common.lean import dataclass
from pcsx.common.status_model import FencingCase
from pcsx.pe.model import Node, WorkingSet
from pcsx.tools.markup import time_text
from pcsx.tools.mon.selection import ALL, Selection


@dataclass(frozen=True, slots=True)
class MonitorView:
    """A CIB with the scheduler's working set for it, and the selection to print."""

    cib: Cib
    work: WorkingSet
    chosen: Selection = ALL
    fencings: Sequence[FencingCase] | None = None
    """Fencing actions, newest first. None for a file, which has no fencing history."""

    @property
    def dc(self) -> Node | None:
        """Return the DC, if there is one."""
        return self.work.nodes_by_id.get(self.work.dc_id)

    @property
    def last_change(self) -> dict[str, str]:
        """Return `time`, `user`, `client` and `origin` of the last change."""
        root = self.cib.tree
        written = root.get("cib-last-written", "")
        try:
            time = time_text(datetime.fromisoformat(written).timestamp())
        except ValueError:
            time = written
        names = ("user", "client", "origin")
        return {"time": time} | {name: root.get(f"update-{name}", "") for name in names}

    @property
    def tickets(self) -> dict[str, Mapping[str, str]]:
        """Return the state of each ticket that has one, or that a constraint names."""
        states = states_of(self.cib)
        return {name: states.get(name, {}) for name in sorted({*states, *dependents_of(self.cib)})}
