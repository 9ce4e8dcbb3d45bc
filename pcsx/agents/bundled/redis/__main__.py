"""The agent's entry point for a daemon of 0.6.0 or older."""

import os
import sys
from runpy import run_module

if __name__ == "__main__":
    sys.path.append(os.path.abspath(f"{__file__}/../../../../.."))
    run_module("pcsx.services.redis.agent", run_name="__main__")
