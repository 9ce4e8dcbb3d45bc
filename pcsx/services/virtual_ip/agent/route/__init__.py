"""Agents that move an address through an API: `ocf:pcsx:move-address`, and those of providers.

Each supplies a `Mover` (`mover.py`). `actions.py` and `steering.py` apply the same rules to all:

- A start, monitor or stop never fails because of the API. Faults are the agent's health instead.
- A stop needs no API. The next start takes the address over.
- An accepted request proves nothing, so each move is followed by a query.
- An address that points elsewhere is taken back, if this node still has quorum and the service.
- A standby proves that it could move the address, in the `validate-all` of its readiness checks.
"""
