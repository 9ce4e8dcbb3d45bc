"""How an agent's exit code, signal or timeout maps to the outcome of an operation."""

import errno
import os

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pcsx.agents.outcome import outcome_of
from pcsx.agents.types import Exit, OperationStatus, Outcome


@pytest.mark.parametrize("code", [0, 1, 5, 7, 8, 9, 190, 191])
def test_an_ocf_agents_code_is_the_outcomes(code: int):
    assert outcome_of("ocf", "monitor", Exit(code=code)) == Outcome(code, OperationStatus.DONE)


@pytest.mark.parametrize(
    ("code", "rc"), [(0, 0), (1, 7), (2, 7), (3, 7), (4, 1), (150, 5), (151, 4), (99, 1)]
)
def test_an_init_scripts_status_is_translated(code: int, rc: int):
    assert outcome_of("lsb", "monitor", Exit(code=code)).rc == rc


@pytest.mark.parametrize(("code", "rc"), [(0, 0), (5, 5), (7, 7), (8, 1), (150, 1)])
def test_an_init_scripts_other_codes_are_its_own_up_to_7(code: int, rc: int):
    assert outcome_of("lsb", "start", Exit(code=code)).rc == rc


@pytest.mark.parametrize("standard", ["ocf", "lsb", "systemd", "stonith"])
def test_a_time_out_is_no_matter_of_codes(standard: str):
    outcome = outcome_of(standard, "start", Exit(code=0, timed_out=True))
    assert (outcome.rc, outcome.status) == (1, OperationStatus.TIMEOUT)


def test_a_signal_is_an_error_that_names_it():
    outcome = outcome_of("ocf", "start", Exit(signal=11))
    assert (outcome.rc, outcome.status) == (1, OperationStatus.ERROR)
    assert "SIGSEGV" in outcome.reason


@pytest.mark.parametrize(
    ("number", "rc", "status"),
    [
        (errno.ENOENT, 5, OperationStatus.NOT_INSTALLED),
        (errno.E2BIG, 5, OperationStatus.NOT_INSTALLED),
        (errno.ENOEXEC, 5, OperationStatus.NOT_INSTALLED),
        (errno.ENOTDIR, 5, OperationStatus.NOT_INSTALLED),
        (errno.EACCES, 4, OperationStatus.ERROR),
        (errno.EPERM, 4, OperationStatus.ERROR),
        (errno.ENOMEM, 1, OperationStatus.ERROR),
    ],
)
def test_failed_spawn_reports_its_reason(number: int, rc: int, status: OperationStatus):
    outcome = outcome_of("ocf", "start", Exit(errno=number))
    assert (outcome.rc, outcome.status) == (rc, status)
    absent = number in (errno.ENOENT, errno.ENOTDIR)
    words = "exceed the Linux limit" if number == errno.E2BIG else os.strerror(number)
    assert ("is not installed here" if absent else words) in outcome.reason


def test_the_reason_is_the_last_line_that_is_marked_as_one():
    stderr = b"noise\nocf-exit-reason:first\nERROR: x ocf-exit-reason:last one \nmore noise\n"
    assert outcome_of("ocf", "start", Exit(code=1, stderr=stderr)).reason == "last one"


@pytest.mark.parametrize("standard", ["ocf", "stonith"])
@pytest.mark.parametrize("secret", ["password=hunter22", "postgres://app:hunter22@db"])
def test_a_reason_hides_secrets_that_the_configuration_does_not_have(standard: str, secret: str):
    stderr = f"ocf-exit-reason:cannot connect with {secret}".encode()
    reason = outcome_of(standard, "start", Exit(code=1, stderr=stderr)).reason
    assert reason.endswith("cannot connect with " + secret.replace("hunter22", "********"))


def test_a_fence_agents_last_words_are_its_reason():
    outcome = outcome_of("stonith", "off", Exit(code=1, stderr=b"x\nUnable to connect\n\n"))
    assert (outcome.rc, outcome.status, outcome.reason) == (
        1,
        OperationStatus.ERROR,
        "Unable to connect",
    )
    assert outcome_of("stonith", "off", Exit(code=1)).reason == "exit status 1"


def test_a_fence_agents_reason_is_not_its_advice_to_read_the_usage():
    stderr = (
        b"2026-12-24 10:55:27,620 ERROR: Ipmitool not found or not accessible\n\n"
        b"2026-12-24 10:55:27,621 ERROR: Please use '-h' for usage\n\n"
    )
    outcome = outcome_of("stonith", "start", Exit(code=1, stderr=stderr))
    assert outcome.reason == "Ipmitool not found or not accessible"
    only = b"2026-12-24 10:55:27,621 ERROR: Please use '-h' for usage\n"
    assert outcome_of("stonith", "start", Exit(code=1, stderr=only)).reason == "exit status 1"


@given(st.sampled_from(["ocf", "lsb", "stonith", "systemd"]), st.binary(max_size=100))
def test_any_output_gives_a_printable_reason(standard: str, stderr: bytes):
    text = b"ocf-exit-reason:" + stderr
    assert outcome_of(standard, "start", Exit(code=1, stderr=text)).reason.isprintable()


def test_timeout_reports_what_the_agent_was_doing():
    """The evidence stays on the node, which may be fenced for it; the reason is told to all."""
    evidence = (
        "10 /bin/sh /usr/lib/ocf/resource.d/heartbeat/Filesystem stop: sleeping\n"
        "  waiting in do_wait (system call 61)\n"
        "  11 umount /srv/a:b: waiting for a device or a file server\n"
        "    waiting in rpc_wait_bit_killable\n    open files: /srv"
    )
    late = outcome_of("ocf", "stop", Exit(timed_out=True, evidence=evidence))
    assert late.reason == (
        "did not finish in time, last seen: umount /srv/a:b (waiting for a device or a file server)"
    )
    assert outcome_of("ocf", "stop", Exit(timed_out=True)).reason == "did not finish in time"
