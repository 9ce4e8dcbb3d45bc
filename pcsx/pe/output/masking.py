"""Mask the secrets in a transition, whose actions carry the parameters of their resources."""

from collections.abc import Callable
from dataclasses import replace

from pcsx.pe.transition import Transition

type _Pairs = tuple[tuple[str, str], ...]


def mask_transition(transition: Transition, mask: Callable[[str, str], str]) -> Transition:
    """Return *transition* with each value as *mask* returns it, given its name and value."""

    def mask_pairs(pairs: _Pairs) -> _Pairs:
        return tuple((name, mask(name, value)) for name, value in pairs)

    actions = tuple(
        replace(action, params=mask_pairs(action.params), meta=mask_pairs(action.meta))
        for action in transition.actions
    )
    return replace(transition, actions=actions)
