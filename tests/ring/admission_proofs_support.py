"""Helpers that `test_admission_proofs.py` shares with other tests."""

from pcsx.ring.admission_proofs import with_admission_proofs
from pcsx.ring.config import Address, RingConfig
from pcsx.ring.config_changes import with_newcomer
from pcsx.ring.transport.first_trust import public_of
from tests.sim.cluster import configuration, identity_of

FIRST = configuration(2)


def key(id: int) -> bytes:
    return public_of(identity_of(id))


def admit(config: RingConfig, id: int, *, by: int, up_to_date=()) -> RingConfig:
    addresses = (Address(f"10.0.0.{id}", 5450),)
    config = with_newcomer(config, name=f"n{id}", addresses=addresses, key=key(id), used=range(id))
    return with_admission_proofs(config, identity_of(by), key(id), up_to_date=up_to_date)
