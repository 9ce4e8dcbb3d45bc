"""The interface through which a provider's service adds its own choice to the recipes' `via=`."""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from functools import cache

from pcsx.apps.configured import ResourceIndex
from pcsx.services.discovery import import_from_services


class Provider(ABC):
    """A provider whose API moves addresses. Its folder's `via.py` defines one as `VIA`."""

    name: str
    """The value of `via=`."""
    agent: str
    """The full name of its agent, which `moves_address` and has the parameter `ip`."""

    @abstractmethod
    def is_default(self, configured: ResourceIndex) -> bool:
        """Return whether a new `ip=` without `via=` uses this provider."""

    @abstractmethod
    def check(self, ips: Sequence[str], others: Sequence[str], configured: ResourceIndex) -> None:
        """Raise `Refused` unless it can move the *ips* together, and apart from the *others*."""


@cache
def list_providers() -> dict[str, Provider]:
    """Return the built-in providers, by their value of `via`."""
    providers = (getattr(module, "VIA", None) for module in import_from_services("via"))
    return {provider.name: provider for provider in providers if provider is not None}
