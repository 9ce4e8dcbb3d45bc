"""DRBD's fence-peer handler: record that the peer's copy is stale, so that writes can resume."""

import os
import shlex
import sys
import time
from typing import Final

from pcsx.services.ocf.call import FAILED, ActionFailed
from pcsx.services.volume import decisions
from pcsx.services.volume.decisions import NodeView
from pcsx.services.volume.record import VolumeRecord

from .instance import VolumeInstance
from .promotion import PEER_IS_STALE, PROMOTED
from .verifying import UNBROKEN

ACTION: Final = "fence-peer"
PEER_IS_OUTDATED: Final = 4
"""With this exit status, DRBD goes on alone. With `FAILED`, its writes stay suspended."""
_LIMIT_S: Final = 20
"""After this time, the monitors take over."""
_RETRY_S: Final = 0.1
_VARIABLES: Final = ("OCF_RESKEY_", "OCF_RESOURCE_INSTANCE", "HA_SBIN_DIR", "PCSX_", "PATH")


def install_handler(instance: VolumeInstance) -> None:
    """Write the script that calls this agent. The kernel starts it without any environment."""
    variables = [
        f"{name}={value}"
        for name, value in sorted(os.environ.items())
        if name.startswith(_VARIABLES) and not name.startswith("OCF_RESKEY_CRM_meta_")
    ]
    agent = os.path.join(os.path.dirname(__file__), "__main__.py")

    # Clients wait for the handler, while the fence agent and the scheduler want the processor too.
    command = ("nice", "-n", "-10", sys.executable, "-I", "-S", agent, ACTION)

    # A kill finds the handler by the last argument.
    words = (*variables, f"PCSX_NODE={instance.node}", *command, instance.mirror.resource)
    script = (
        f"true >{instance.state.directory}/{UNBROKEN}\n"
        f"[ -e {instance.state.directory}/{PROMOTED} ] || exit {FAILED}\n"
        f"[ ! -e {instance.state.directory}/{PEER_IS_STALE} ] || exit {PEER_IS_OUTDATED}\n"
        f"exec /usr/bin/env {shlex.join(words)}\n"
    )
    instance.state.set(os.path.basename(instance.mirror.handler), script)

    # A promotion that was killed may have left this behind.
    instance.state.set(PEER_IS_STALE, "")


def fence_peer(instance: VolumeInstance) -> int:
    """Return the exit status for DRBD."""

    def go_on_alone(view: NodeView) -> VolumeRecord | None:
        # Only the cluster may promote a copy, and it may have stopped this one since the last try.
        if not instance.state.get(PROMOTED):
            return None

        # If the peer has returned, DRBD has already resumed writes.
        return None if view.mirror.is_connected else decisions.without_peer(view)

    deadline = time.monotonic() + _LIMIT_S
    while True:
        try:
            return PEER_IS_OUTDATED if instance.revise(go_on_alone) else FAILED
        except ActionFailed:  # the lost node may have been the leader
            if time.monotonic() > deadline:
                raise
            time.sleep(_RETRY_S)
