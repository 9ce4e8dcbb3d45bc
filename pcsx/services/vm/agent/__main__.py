"""The entry point of the agent."""

import os
import sys
from importlib import import_module

if __name__ == "__main__":
    sys.path.append(os.path.abspath(f"{__file__}/../../../../.."))
    actions = import_module("pcsx.services.vm.agent.actions")
    sys.exit(actions.main(sys.argv[1] if len(sys.argv) > 1 else ""))
