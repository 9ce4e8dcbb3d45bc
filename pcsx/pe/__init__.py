"""The scheduler: from the CIB to the actions of a transition, their order and their reasons."""

from pcsx.pe.transition import ActionKind, GraphAction, Transition

__all__ = ["ActionKind", "GraphAction", "Transition"]
