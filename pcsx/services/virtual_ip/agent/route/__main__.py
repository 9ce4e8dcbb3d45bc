"""The entry point of `ocf:pcsx:move-address`."""

import os
import sys

if __name__ == "__main__":
    from importlib import import_module

    sys.path.append(os.path.abspath(f"{__file__}/../../../../../.."))
    actions = import_module("pcsx.services.virtual_ip.agent.route.actions")
    programs = import_module("pcsx.services.virtual_ip.agent.route.programs")
    action = sys.argv[1] if len(sys.argv) > 1 else ""
    metadata_path = f"{os.path.dirname(__file__)}/metadata.xml"
    sys.exit(actions.run_action(action, programs.create_mover, metadata_path))
