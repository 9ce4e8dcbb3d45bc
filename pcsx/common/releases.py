"""Which releases can be in one cluster with this one, and the levels that the shell asks for."""

from __future__ import annotations

from typing import Final

OLDEST_LEVEL: Final = 6
"""The feature level of the oldest such release. Release 0.N has the level N."""

CLAIMS_OF_REMOVED_NODES: Final = 7
"""From this level on, every DC keeps the claims of a node that was removed while running them."""

WATCHDOG_TESTS: Final = 7
"""From this level on, all nodes can test their watchdogs, and act on the recorded result."""

COMPOSE_STACKS: Final = 7
"""From this level on, all nodes have the agent `ocf:pcsx:compose`."""

UDP_CHECKS: Final = 7
"""From this level on, all nodes run `udp://` health checks. Earlier releases ignore them."""

SCHEDULED_JOBS: Final = 7
"""From this level on, all nodes have the agent `ocf:pcsx:job`, and the log records its runs."""

HETZNER_CLOUD: Final = 7
"""From this level on, all nodes have the agents for Hetzner Cloud."""

VOLUMES: Final = 7
"""From this level on, all nodes have the agent `ocf:pcsx:volume`, and protect its records."""

MOVED_ADDRESSES: Final = 7
"""From this level on, all nodes have the agents that move an address through an API."""

READABLE_REPLICAS: Final = 7
"""From this level on, all nodes judge whether their replica is current enough to serve reads."""
