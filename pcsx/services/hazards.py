"""Collect the warnings about a configuration from each service's `hazards.py`."""

from collections.abc import Callable, Iterator
from typing import Final

from pcsx.cib.document import Cib
from pcsx.errors import Finding
from pcsx.services.discovery import import_from_services

_FINDERS: Final[list[Callable[[Cib], Iterator[tuple[str, str]]]]] = [
    module.find_hazards for module in import_from_services("hazards")
]


def find_service_hazards(cib: Cib) -> list[Finding]:
    """Return a warning for each setting in *cib* that endangers a service."""
    return [
        Finding.warning("hazard", subject, text) for find in _FINDERS for subject, text in find(cib)
    ]
