"""Runs `pcsx.sbd.agent` of this installation: it fences by sbd's disks, and sets the reader up."""

import sys
from importlib import import_module
from pathlib import Path

if __name__ == "__main__":
    sys.path.append(str(Path(__file__).parents[3]))
    sys.exit(import_module("pcsx.sbd.agent").main(sys.argv[1:]))
