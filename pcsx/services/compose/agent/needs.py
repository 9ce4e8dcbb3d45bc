"""Find what Compose expects of this node and does not create itself."""

import os
from collections.abc import Sequence

from pcsx.services.compose.agent.engine import Engine
from pcsx.services.compose.config import StackSettings
from pcsx.services.compose.config_stack import Stack, StackNeed


def list_missing(
    engine: Engine, settings: StackSettings, stack: Stack, needs: Sequence[StackNeed]
) -> tuple[StackNeed, ...]:
    """Return those of *needs* that this node lacks. The engine must be known to answer."""

    def is_met(need: StackNeed) -> bool:
        if need.kind == "device":
            return os.path.exists(need.name)
        # A start creates the volumes that it mirrors.
        if need.kind == "volume" and settings.volume_dir and need.name in stack.volumes:
            return True
        return engine.attempt(need.kind, "inspect", "--", need.name).status == 0

    return tuple(need for need in needs if not is_met(need))
