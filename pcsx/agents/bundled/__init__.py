"""The file names of the bundled agents that belong to no service (`pcsx/services/`).

The agents are standalone programs that run as child processes under `/bin/sh` or Python. They keep
their state under `PCSX_RUN_DIR`, so that several nodes can share one machine.
"""

from typing import Final

TEST_AGENTS: Final = {"dummy": "dummy.sh", "http": "http.py", "stateful": "stateful.sh"}
"""The file of each agent `ocf:pcsx:TYPE` for trials and the demo, by type."""

INTERNAL_AGENTS: Final = {
    "checker": "checker.sh",
    "facts": "facts.py",
    "pacemaker": "pacemaker.sh",
    "sbd": "sbd.py",
}
"""The same for agents that only pcsx itself uses. They are hidden from agent listings."""


SUBSTITUTES: Final = {"controld": "controld.sh", "ping": "ping.sh"}
"""The files for `ocf:pacemaker:TYPE`, by type. Each runs Pacemaker's agent if that is installed."""


FENCE_AGENTS: Final = {
    "fence_pcsx_demo": "fence_pcsx_demo.py",
    "fence_pcsx_hetzner": "fence_pcsx_hetzner.py",
    "fence_pcsx_ipmi": "fence_pcsx_ipmi.py",
    "fence_pcsx_redfish": "fence_pcsx_redfish.py",
}
"""The file of each agent `stonith:TYPE`, by type."""

ALERT_AGENT: Final = "alert_agent.py"
"""The file of the alert agents `pcsx:mail` and `pcsx:webhook`."""

HELPERS: Final = {"systemd": "systemd_unit.sh", "service": "system_service.sh"}
"""Bundled agents for systemd units and system services, by standard."""

CONTAINER_SCRIPTS: Final = {
    "run": "container_run.sh",
    "end": "container_end.sh",
    "idle": "container_idle.sh",
}
"""Scripts that are mounted in each container of a bundle, by their names there."""

CONTAINER_TOOL: Final = "container_call.sh"
"""The script that replaces each of Pacemaker's tools inside a container."""

CONTAINER_ENGINE: Final = "container_engine.sh"
"""The script with which a host starts a bundle's container, or removes one that has exited."""
