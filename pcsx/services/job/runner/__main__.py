"""The entry point of the agent, and with the arguments `perform RESOURCE`, of a run."""

import os
import sys

if __name__ == "__main__":
    from importlib import import_module

    sys.path.append(os.path.abspath(f"{__file__}/../../../../.."))
    action = sys.argv[1] if len(sys.argv) > 1 else ""
    if action == "perform":
        sys.exit(import_module("pcsx.services.job.runner.run").main(sys.argv[2]))
    sys.exit(import_module("pcsx.services.job.runner.actions").main(action))
