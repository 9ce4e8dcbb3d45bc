"""The phases of a node's life cycle, and the table of transitions between them.

    WAITING_TO_JOIN ──▶ INITIALIZING ──▶ MEMBER ──▶ STOPPING ──▶ STOPPED ──▶ STARTING ──▶ MEMBER
                                           └──────▶ DESTROYING ─▶ ARCHIVING ─▶ WAITING_TO_JOIN

The *ring* is the cluster's membership and messaging layer. SIGTERM leads from any phase to EXITED.
A node first leaves the ring, and completes any stop or archiving that was requested or has begun;
the names of these phases end with `_TO_EXIT`. `life_cycle.py` applies the table.
"""

from enum import Enum, auto
from typing import Final


class NodePhase(Enum):
    """A phase of a node's life cycle."""

    WAITING_TO_JOIN = auto()
    """Not in any cluster; waiting for a setup or a join."""
    INITIALIZING = auto()
    """Loading the stored state, to become a member for the first time."""
    MEMBER = auto()
    STOPPING = auto()
    """Leaving the ring; the daemon will keep running."""
    STOPPED = auto()
    """Configured in a cluster, but not taking part in it."""
    STARTING = auto()
    """Stopped, and loading the stored state to rejoin."""
    DESTROYING = auto()
    """Leaving the ring, in order to leave the cluster permanently."""
    ARCHIVING = auto()
    """Moving the cluster's state aside."""
    MEMBER_TO_EXIT = auto()
    STOPPING_TO_EXIT = auto()
    DESTROYING_TO_EXIT = auto()
    ARCHIVING_TO_EXIT = auto()
    RESTARTING = auto()
    """Exiting because the other nodes reject this incarnation. The supervisor restarts it."""
    EXITED = auto()


class NodeTrigger(Enum):
    """An event that changes a node's phase."""

    LOAD_STATE = auto()
    """A start, setup, join or rejoin needs the stored state to be loaded."""
    STATE_LOADED = auto()
    LOAD_FAILED = auto()
    STOP = auto()
    DESTROY = auto()
    TERMINATE = auto()
    ROLL_BACK = auto()
    """The setup or join that made this node a member is rolled back."""
    LEFT = auto()
    """The member has left the ring, and may return."""
    REMOVED = auto()
    """The member has left the ring, because it was removed from the cluster."""
    REFUSED = auto()
    """The member has left the ring, because the other nodes require its daemon to restart."""
    RESOURCE_STOP_FAILED = auto()
    """The member has left the ring for a destroy, but could not stop a resource."""
    ARCHIVED = auto()


_P = NodePhase
_T = NodeTrigger


def _after_leaving(phase: NodePhase) -> dict[NodeTrigger, NodePhase]:
    """Return the transitions to *phase* for every way in which a member can leave the ring."""
    # A node removed while it stops or exits learns that again, and archives, when it starts.
    return dict.fromkeys((_T.LEFT, _T.REMOVED, _T.REFUSED), phase)


TRANSITIONS: Final[dict[NodePhase, dict[NodeTrigger, NodePhase]]] = {
    _P.WAITING_TO_JOIN: {
        _T.LOAD_STATE: _P.INITIALIZING,
        _T.DESTROY: _P.ARCHIVING,
        _T.TERMINATE: _P.EXITED,
    },
    _P.INITIALIZING: {
        _T.STATE_LOADED: _P.MEMBER,
        _T.LOAD_FAILED: _P.WAITING_TO_JOIN,
        _T.ROLL_BACK: _P.WAITING_TO_JOIN,
        _T.TERMINATE: _P.EXITED,
    },
    _P.STOPPED: {_T.LOAD_STATE: _P.STARTING, _T.DESTROY: _P.ARCHIVING, _T.TERMINATE: _P.EXITED},
    _P.STARTING: {_T.STATE_LOADED: _P.MEMBER, _T.LOAD_FAILED: _P.STOPPED, _T.TERMINATE: _P.EXITED},
    _P.MEMBER: {
        _T.STOP: _P.STOPPING,
        _T.DESTROY: _P.DESTROYING,
        _T.TERMINATE: _P.MEMBER_TO_EXIT,
        _T.ROLL_BACK: _P.WAITING_TO_JOIN,
        _T.LEFT: _P.STOPPED,
        _T.REMOVED: _P.ARCHIVING,
        _T.REFUSED: _P.RESTARTING,
    },
    _P.STOPPING: {
        _T.STOP: _P.STOPPING,
        _T.DESTROY: _P.DESTROYING,
        _T.TERMINATE: _P.STOPPING_TO_EXIT,
        _T.ROLL_BACK: _P.WAITING_TO_JOIN,
        **_after_leaving(_P.STOPPED),
    },
    _P.DESTROYING: {
        _T.STOP: _P.DESTROYING,
        _T.DESTROY: _P.DESTROYING,
        _T.TERMINATE: _P.DESTROYING_TO_EXIT,
        _T.ROLL_BACK: _P.WAITING_TO_JOIN,
        **_after_leaving(_P.ARCHIVING),
        _T.RESOURCE_STOP_FAILED: _P.STOPPED,
    },
    _P.ARCHIVING: {
        _T.DESTROY: _P.ARCHIVING,
        _T.ARCHIVED: _P.WAITING_TO_JOIN,
        # Exiting at once could leave the state in place, and the node would rejoin at its start.
        _T.TERMINATE: _P.ARCHIVING_TO_EXIT,
    },
    _P.MEMBER_TO_EXIT: {
        _T.STOP: _P.STOPPING_TO_EXIT,
        _T.DESTROY: _P.DESTROYING_TO_EXIT,
        _T.ROLL_BACK: _P.EXITED,
        **_after_leaving(_P.EXITED),
    },
    _P.STOPPING_TO_EXIT: {
        _T.STOP: _P.STOPPING_TO_EXIT,
        _T.DESTROY: _P.DESTROYING_TO_EXIT,
        _T.ROLL_BACK: _P.EXITED,
        **_after_leaving(_P.EXITED),
    },
    _P.DESTROYING_TO_EXIT: {
        _T.STOP: _P.DESTROYING_TO_EXIT,
        _T.DESTROY: _P.DESTROYING_TO_EXIT,
        _T.ROLL_BACK: _P.EXITED,
        **_after_leaving(_P.ARCHIVING_TO_EXIT),
        _T.RESOURCE_STOP_FAILED: _P.EXITED,
    },
    _P.ARCHIVING_TO_EXIT: {_T.DESTROY: _P.ARCHIVING_TO_EXIT, _T.ARCHIVED: _P.EXITED},
    _P.RESTARTING: {_T.TERMINATE: _P.EXITED},
    _P.EXITED: {},
}
"""The next phase, by phase and trigger. A trigger that is not listed changes nothing."""

LOADING: Final = frozenset(
    phase for phase, triggers in TRANSITIONS.items() if _T.STATE_LOADED in triggers
)
"""The phases in which the stored state is being loaded."""
IN_RING: Final = frozenset(phase for phase, triggers in TRANSITIONS.items() if _T.LEFT in triggers)
"""The phases in which the node has a `Member`."""
ARCHIVING: Final = frozenset(
    phase for phase, triggers in TRANSITIONS.items() if _T.ARCHIVED in triggers
)
"""The phases in which the cluster's state is being erased."""
