"""Non-secret parameters of agents, and the digests of fence devices."""

from typing import Final

from pcsx.pe.digests import compared_parameters, digest_of
from pcsx.pe.model import Node, Primitive, WorkingSet
from pcsx.pe.read.parameters import params_of

_FENCER_PREFIX: Final = "pcmk_"
"""Prefix of the parameters that the fencer uses itself and does not pass to the agent."""
_SECRETS: Final = {"passwd", "password"}


def public_parameters(rsc: Primitive, params: dict[str, str], hidden: set[str]) -> dict[str, str]:
    """Return the parameters that are not secret and that the agent receives."""
    return {
        name: value
        for name, value in compared_parameters(params, interval_ms=0).items()
        if name not in hidden and not (rsc.is_fence_device and name.startswith(_FENCER_PREFIX))
    }


def device_digests(work: WorkingSet, device: Primitive, node: Node) -> tuple[str, str]:
    """Return two digests of a fence device: of all parameters, and of the non-secret ones."""
    params = params_of(work, device, node)
    everything = compared_parameters(params, interval_ms=0)
    return digest_of(everything), digest_of(public_parameters(device, params, _SECRETS))
