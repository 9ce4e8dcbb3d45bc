"""The entry point of the agent, and with the arguments `back-up RESOURCE`, of a backup."""

import os
import sys

if __name__ == "__main__":
    from importlib import import_module

    sys.path.append(os.path.abspath(f"{__file__}/../../../../.."))
    action = sys.argv[1] if len(sys.argv) > 1 else ""
    if action == "back-up":
        sys.exit(import_module("pcsx.services.backup.runner.run").main(sys.argv[2]))
    sys.exit(import_module("pcsx.services.backup.runner.actions").main(action))
