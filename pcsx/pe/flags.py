"""Bit flags of scheduled actions, and of the ordering links between two actions.

As in Pacemaker, a link orders an action called `first` before one called `then`. Its flags say how
the properties of one action propagate to the other. An action is *required* if it is not
`OPTIONAL`.

The flags are plain integers, not `enum.Flag`, because a large cluster tests them millions of times.
"""

from typing import Final

# --- Flags of actions (Action.flags) --------------------------------------------------------------

OPTIONAL: Final = 1 << 0
"""The action runs only if an ordering makes it required."""
RUNNABLE: Final = 1 << 1
"""The action can run. One that cannot never enters the transition."""
PSEUDO: Final = 1 << 2
"""The action executes nothing; it only exists for other actions to wait on."""
MIGRATABLE: Final = 1 << 3
"""The action is part of a live migration. A stop or start with this flag is not executed."""
FORCED_IN: Final = 1 << 4
"""The action enters the transition if it is runnable, even though it is optional."""
ON_DC: Final = 1 << 5
"""The DC executes the action, so its node need not be online (`lrm_delete`)."""
RESCHEDULE: Final = 1 << 6
"""A recurring operation that must be scheduled again although it is running."""
ABORT_STOP: Final = 1 << 7
"""The stop that cleans up after an interrupted migration."""
COUNTED: Final = 1 << 8
"""The action is runnable only if at least `Action.needs` of its `MIN_RUNNABLE` inputs are."""
IN_GRAPH: Final = 1 << 10
"""The action is in the transition."""

# --- Flags of links (OrderLink.kind, Ordering.kind) -----------------------------------------------

ORDERED: Final = 1 << 0
"""Ordering only: it applies if both actions are in the transition anyway."""
SERIALIZED: Final = 1 << 1
"""An order constraint of kind Serialize. It acts like `ORDERED`, but can be told apart from it."""
FIRST_IMPLIES_THEN: Final = 1 << 2
"""If `first` is required and is not part of a migration, `then` becomes required."""
THEN_IMPLIES_FIRST: Final = 1 << 3
"""If `then` is required, so is `first`. If `then` is not migratable, neither is `first`."""
PROMOTED_THEN_IMPLIES_FIRST: Final = 1 << 4
"""Like `THEN_IMPLIES_FIRST`, but only if the resource of `then` is currently promoted."""
FIRST_BLOCKS_THEN: Final = 1 << 5
"""If `first` is not runnable, `then` is neither runnable nor migratable."""
ASYMMETRIC: Final = 1 << 6
"""An order constraint with symmetrical=false."""
MIGRATION_CHAIN: Final = 1 << 7
"""`first` is runnable only if `then` is runnable and migratable, and is required if `then` is."""
MIGRATION_FALLBACK: Final = 1 << 8
"""If `first` is not runnable, `then` is really executed (neither pseudo nor migratable)."""
RESTART: Final = 1 << 9
"""Links the stop and the start of one resource, or of adjacent members of a group."""
FIRST_IMPLIES_SAME_NODE_THEN: Final = 1 << 10
"""Like `FIRST_IMPLIES_THEN`, but only for clone instances on the node of `first`."""
PROBE_BLOCKS_THEN: Final = 1 << 11
"""Like `FIRST_BLOCKS_THEN`, but dropped if `first` cannot run and its resource is active."""
MIN_RUNNABLE: Final = 1 << 12
"""`first` counts toward the minimum number of runnable inputs of `then`, which is `COUNTED`."""
FIRST_FORCES_THEN_IN: Final = 1 << 13
"""If `first` is required and runnable, `then` gets `FORCED_IN`."""
THEN_FORCES_FIRST_IN: Final = 1 << 14
"""If `then` is required, `first` gets `FORCED_IN`."""
SAME_NODE_ONLY: Final = 1 << 15
"""Dropped if the two actions are on different nodes."""
FREES_CAPACITY: Final = 1 << 16
"""For utilization: applies only if `first` is required and on the same node as `then`."""
ANTI_COLOCATION: Final = 1 << 17
"""For anti-colocation: applies only if `first` is required and not on another node."""
UNLESS_FIRST_MIGRATES: Final = 1 << 18
"""Applies only if `first` is not migratable."""
THEN_CANCELS_FIRST: Final = 1 << 19
"""If `then` is required, `first` becomes optional."""
GUEST_ALLOWED: Final = 1 << 20
"""Marks an ordering between an action in a guest and one on its host as valid."""
