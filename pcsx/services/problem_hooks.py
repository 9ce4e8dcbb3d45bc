"""The type with which a service's `problems.py` adds to the status what its agent leaves out."""

from collections.abc import Callable, Collection, Iterable, Mapping
from datetime import datetime
from typing import NamedTuple

from pcsx.cib.document import Cib
from pcsx.common.status_model import PromotionWait, StatusPrimitive
from pcsx.pe.model import Primitive, WorkingSet

WaitExplainer = Callable[[WorkingSet, Primitive, Collection[str]], PromotionWait | None]
"""It gets one instance of a clone without a primary, and the nodes with an active instance."""


class ServiceProblems(NamedTuple):
    """What a service adds to the status. Its `problems.py` defines one as `PROBLEMS`."""

    promotion_waits: Mapping[str, WaitExplainer] = {}
    """Why an agent promotes no instance, by the agent's full name."""
    add_health: Callable[[Iterable[StatusPrimitive], WorkingSet], None] | None = None
    """Adds `health` to its own instances among all those in the status."""
    rewrite_reason: Callable[[str], str] | None = None
    """Returns any agent's exit reason, with its own agent's unsafe advice replaced."""
    advise_move: Callable[[Cib, datetime, str, str], str] | None = None
    """Returns what lets a resource move to a node, or without one, to any other; "" if nothing."""
