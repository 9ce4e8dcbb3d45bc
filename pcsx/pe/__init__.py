"""The scheduler: from the CIB to the actions of a transition, their order and their reasons."""
