"""The output of pcs, crmsh, Corosync and Pacemaker for inputs of our own: see README.md."""

from pathlib import Path
from typing import Final

RECORDED: Final = Path(__file__).parent
