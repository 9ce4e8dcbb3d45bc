"""Programs that stand in for hardware: machines, BMCs, a watchdog, a systemd for each node."""

from pathlib import Path
from typing import Final

RIGS: Final = Path(__file__).parent
