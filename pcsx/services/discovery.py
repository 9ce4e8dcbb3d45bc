"""Find the modules with which the services extend readiness, the status, reviews and recipes."""

import os
from importlib import import_module
from types import ModuleType

from pcsx.catalog.tables import SERVICES


def import_from_services(module: str, package: str = "pcsx.services") -> list[ModuleType]:
    """Import the *module*, such as `readiness`, of each service that has one.

    Call this at the top of a module. A daemon that did so later would wait for the disk.
    """
    (directory,) = import_module(package).__path__
    return [
        import_module(f"{package}.{folder}.{module}")
        for folder in SERVICES
        if os.path.exists(f"{directory}/{folder}/{module}.py")
    ]
