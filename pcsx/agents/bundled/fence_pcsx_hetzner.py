"""The entry point of the fence agent for Hetzner Cloud, which is in that service's folder."""

import os
import sys

if __name__ == "__main__":
    from importlib import import_module

    sys.path.append(os.path.abspath(f"{__file__}/../../../.."))
    import_module("pcsx.services.hetzner.agent.fencing").AGENT.main()
