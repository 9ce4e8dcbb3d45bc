"""The file of each agent `ocf:pcsx:TYPE`, by type: a name in `bundled/`, or an absolute path."""

from typing import Final

from pcsx.agents.bundled import INTERNAL_AGENTS, TEST_AGENTS
from pcsx.catalog.tables import BUNDLED_PROGRAMS

RESOURCE_AGENTS: Final = BUNDLED_PROGRAMS | TEST_AGENTS
"""Those that users can choose."""
OCF_AGENTS: Final = RESOURCE_AGENTS | INTERNAL_AGENTS
