"""Run a service's adapter for the daemon."""

import os
from importlib import import_module

from pcsx.services.ocf.instance import ObservedInstance, OtherPrimaries


def main(service: str, role: str, *peers: str) -> None:
    """Print the adapter's report: the line, and then the fields."""
    params = {
        variable.removeprefix("OCF_RESKEY_"): value
        for variable, value in os.environ.items()
        if variable.startswith("OCF_RESKEY_")
    }
    # Half of the time is left for starting this process on a busy machine.
    timeout_s = int(params["CRM_meta_timeout"]) / 2000
    instance = ObservedInstance(params, role == "Promoted", timeout_s, *map(OtherPrimaries, peers))

    health = import_module(f"pcsx.services.{service}.adapter").observe(instance)
    print(*health.attribute_values(), sep="\n")
