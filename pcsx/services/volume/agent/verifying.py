"""The primary's part of a verification: start, resume and finish a pass. See `verification.py`."""

import time
from typing import Final

from pcsx.services.volume.record import VERIFY_REQUEST
from pcsx.services.volume.verification import (
    PassState,
    VerificationStep,
    choose_rate_kib,
    plan_verification,
)

from .instance import VolumeInstance

UNBROKEN: Final = "pass-unbroken"
"""The fence-peer handler empties this. DRBD's state does not show whether a pass was cut short."""
_STARTED: Final = "pass-started"
_STOP_S: Final = 5
_POLL_S: Final = 0.1


def tend(instance: VolumeInstance) -> None:
    """Take the next step of the verification, if there is one."""
    if instance.cluster.read_request() == VERIFY_REQUEST:
        _accept_request(instance)

    view = instance.look()
    if view.mirror.resync_percent is not None:
        instance.mirror.lift_rate_limit()

    now_s = int(time.time())
    step = plan_verification(view, instance.cluster.read_integrity(), _read_state(instance), now_s)
    if step is VerificationStep.FINISH:
        instance.mirror.lift_rate_limit()
        instance.cluster.revise_integrity(lambda integrity: integrity.with_verification(now_s))
        forget_pass(instance)
    elif step is not VerificationStep.NONE:
        _start(instance, resumes=step is VerificationStep.RESUME)


def _accept_request(instance: VolumeInstance) -> None:
    # A pass that is under way may be past the blocks that the administrator has in mind.
    interrupt(instance)
    forget_pass(instance)

    instance.cluster.revise_integrity(lambda integrity: integrity._replace(interval_began_at=0))
    instance.cluster.clear_request()


def _read_state(instance: VolumeInstance) -> PassState:
    if not instance.state.get(_STARTED):
        return PassState.NONE
    return PassState.UNBROKEN if instance.state.get(UNBROKEN) else PassState.INTERRUPTED


def _start(instance: VolumeInstance, *, resumes: bool) -> None:
    # In this order, neither a lost peer nor a killed monitor makes a pass look complete.
    forget_pass(instance)
    instance.state.set(UNBROKEN)
    instance.mirror.verify(choose_rate_kib(instance.backing.capacity_bytes()), resumes=resumes)
    instance.state.set(_STARTED)


def forget_pass(instance: VolumeInstance) -> None:
    """Have the next pass begin at the first block."""
    instance.state.set(_STARTED, "")


def interrupt(instance: VolumeInstance) -> None:
    """Stop a verification that is running. The next monitor resumes it."""
    if instance.mirror.observe().verify_percent is None:
        return

    instance.state.set(UNBROKEN, "")
    instance.mirror.stop_verifying()

    deadline = time.monotonic() + _STOP_S
    while instance.mirror.observe().verify_percent is not None and time.monotonic() < deadline:
        time.sleep(_POLL_S)
