"""Run the adapter `NAME ROLE [PEERS]`."""

import os
import sys
from importlib import import_module

if __name__ == "__main__":
    sys.path.append(os.path.abspath(f"{__file__}/../../../../.."))
    import_module("pcsx.services.run_adapter").main(*sys.argv[1:])
