"""SAM warns and then terminates an unresponsive program, and applies its recovery policy."""

from datetime import UTC, datetime

from pcsx.sam.machine import (
    RESTART_DELAY_MS,
    DataSaved,
    Healthy,
    InstanceExited,
    Policy,
    PublishState,
    Sam,
    SamEffect,
    SamExited,
    SamQuorumChanged,
    SamState,
    Signal,
    StartInstance,
    Stop,
)
from pcsx.values import Now, Tick


def at(ms: int) -> Now:
    return Now(ms, datetime(2030, 1, 1, tzinfo=UTC))


def acts(effects: list[SamEffect]) -> list[SamEffect]:
    return [effect for effect in effects if not isinstance(effect, PublishState)]


def test_successful_exit_ends_the_supervision() -> None:
    sam = Sam(Policy(restart=True))

    assert acts(sam.start(at(0))) == [StartInstance(1, b"")]
    assert acts(sam.step(InstanceExited(0), at(5))) == [SamExited(0)]


def test_failure_is_passed_on_without_a_restart_policy() -> None:
    sam = Sam(Policy())
    sam.start(at(0))

    assert acts(sam.step(InstanceExited(3), at(5))) == [SamExited(3)]


def test_next_instance_gets_its_number_and_the_stored_data() -> None:
    sam = Sam(Policy(restart=True))
    sam.start(at(0))
    sam.step(DataSaved(b"place"), at(1))

    assert acts(sam.step(InstanceExited(3), at(5))) == []
    assert sam.deadline_ms == 5 + RESTART_DELAY_MS
    assert acts(sam.step(Tick(), at(5 + RESTART_DELAY_MS))) == [StartInstance(2, b"place")]


def test_a_silent_instance_is_warned_then_ended() -> None:
    sam = Sam(Policy(health_ms=100, kill_delay_ms=50))
    sam.start(at(0))
    sam.step(Healthy(), at(60))

    assert acts(sam.step(Tick(), at(100))) == []
    assert acts(sam.step(Tick(), at(160))) == [Signal(False)]
    assert acts(sam.step(Tick(), at(210))) == [Signal(True)]
    assert acts(sam.step(InstanceExited(137), at(211))) == [SamExited(1)]


def test_start_waits_for_quorum_and_its_loss_is_a_failure() -> None:
    sam = Sam(Policy(restart=True, quorum=True), quorate=False)

    assert acts(sam.start(at(0))) == []
    assert sam.state is SamState.WAITING
    assert acts(sam.step(SamQuorumChanged(True), at(10))) == [StartInstance(1, b"")]
    assert acts(sam.step(SamQuorumChanged(False), at(20))) == [Signal(False)]
    sam.step(InstanceExited(143), at(25))
    assert acts(sam.step(Tick(), at(25 + RESTART_DELAY_MS))) == []
    assert sam.state is SamState.WAITING


def test_no_instance_starts_after_a_stop() -> None:
    sam = Sam(Policy(restart=True))
    sam.start(at(0))

    assert acts(sam.step(Stop(), at(5))) == [Signal(False)]
    assert acts(sam.step(InstanceExited(143), at(6))) == [SamExited(143)]
