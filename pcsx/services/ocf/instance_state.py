"""The state of an instance that has no process: whether it was started, and its health."""

import contextlib
import os

from pcsx.common.health import AgentHealth
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import remove, write
from pcsx.services.ocf.tools import publish_health


class InstanceState:
    """The instance that the agent was called for. A reboot leaves it stopped."""

    def __init__(self) -> None:
        self.resource = os.environ.get("OCF_RESOURCE_INSTANCE", "").partition(":")[0]
        directory = os.environ.get("PCSX_RUN_DIR") or os.environ.get("HA_RSCTMP", "/run")
        self._marker = f"{directory}/agents/{self.resource}.started"

    def is_started(self) -> bool:
        return os.path.exists(self._marker)

    def mark_started(self) -> None:
        os.makedirs(os.path.dirname(self._marker), exist_ok=True)
        write(self._marker, "")

    def mark_stopped(self) -> None:
        remove(self._marker)
        self.report(AgentHealth())

    def report(self, health: AgentHealth) -> None:
        """Show *health* in the status. If the daemon does not answer, the next monitor does it."""
        with contextlib.suppress(ActionFailed):
            publish_health(self.resource, health)
