"""Resources whose state is unknown: when to probe them again, and what must wait for that."""
