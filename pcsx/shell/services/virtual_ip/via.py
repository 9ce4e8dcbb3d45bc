"""The interface through which a provider's service adds its own choice to the recipes' `via=`."""

from __future__ import annotations

from abc import ABC, abstractmethod

from pcsx.cib.document import Cib
from pcsx.shell.services.recipes.template import Values


class Provider(ABC):
    """A provider whose API moves addresses. Its folder's `via.py` defines one as `VIA`."""

    name: str
    """The value of `via=`."""
    agent: str
    """The full name of its agent, which `moves_address`."""

    @abstractmethod
    def is_default(self, cib: Cib) -> bool:
        """Return whether a new `ip=` without `via=` uses this provider in the cluster *cib*."""

    @abstractmethod
    def parameters(self, ip: str, values: Values, cib: Cib | None) -> Values:
        """Return the agent's parameters for the address *ip*, or raise `Refused`.

        *values* are the recipe's, with `via_token`. A preview has no *cib*.
        """
