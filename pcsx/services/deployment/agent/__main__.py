"""The agent's entry point."""

import os
import sys

if __name__ == "__main__":
    from importlib import import_module

    sys.path.append(os.path.abspath(f"{__file__}/../../../../.."))
    action = sys.argv[1] if len(sys.argv) > 1 else ""
    sys.exit(import_module("pcsx.services.deployment.agent.actions").main(action))
