"""Run the adapter `NAME ROLE [PEERS]`, and print its report: the line, and then the fields."""

import os
import sys
from importlib import import_module

if __name__ == "__main__":
    sys.path.append(os.path.abspath(f"{__file__}/../../../../.."))
    from pcsx.services.ocf.instance import ObservedInstance, OtherPrimaries

    name, role, *peers = sys.argv[1:]
    params = {
        variable.removeprefix("OCF_RESKEY_"): value
        for variable, value in os.environ.items()
        if variable.startswith("OCF_RESKEY_")
    }
    # Half of the time is left for starting this process on a busy machine.
    timeout_s = int(params["CRM_meta_timeout"]) / 2000
    instance = ObservedInstance(params, role == "Promoted", timeout_s, *map(OtherPrimaries, peers))
    health = import_module(f"pcsx.services.{name}.adapter").observe(instance)
    print(*health.attribute_values(), sep="\n")
