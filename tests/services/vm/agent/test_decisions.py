"""How the agent `vm` interprets a guest's state, migration statistics and definition."""

import pytest

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.vm.agent.conditions import ABSENT, GuestObservation, PauseCause
from pcsx.services.vm.agent.convergence import (
    ConvergenceWatch,
    JobStatistics,
    describe_progress,
    parse_job,
)
from pcsx.services.vm.agent.definition import memory_mib, with_uuid
from tests.rigs.libvirt import domain_xml, uuid_of

# The guest's QEMU processes, as the host's process table shows them.
NO_PROCESS = ()
ONE_PROCESS = (7,)
UNREADABLE = None

NO_ANSWER = ""
"""The state of a guest if libvirt did not answer. The reason then says why."""


@pytest.mark.parametrize(
    ("observation", "condition"),
    [
        # Each observation has libvirt's state, its reason for that state, and the processes.
        (GuestObservation(ABSENT, "", NO_PROCESS), "stopped"),
        (GuestObservation("shut off", "crashed", UNREADABLE), "stopped"),
        (GuestObservation(NO_ANSWER, "refused", NO_PROCESS), "stopped"),
        # Nothing proves that the guest is stopped and will stay so.
        (GuestObservation(NO_ANSWER, "refused", UNREADABLE), "unknown"),
        (GuestObservation(NO_ANSWER, "no answer", NO_PROCESS, has_pending_start=True), "unknown"),
        (GuestObservation("no state", "unknown", NO_PROCESS), "unknown"),
        # QEMU is running, although libvirt does not report the guest.
        (GuestObservation(NO_ANSWER, "refused", ONE_PROCESS), "unsupervised"),
        (GuestObservation(ABSENT, "", ONE_PROCESS), "unsupervised"),
        # libvirt reports an active guest, so its state and reason decide.
        (GuestObservation("running", "booted", NO_PROCESS), "running"),
        (GuestObservation("paused", "creating snapshot", ONE_PROCESS), "running"),
        (GuestObservation("paused", "migrating", ONE_PROCESS), "in transit"),
        (GuestObservation("paused", "I/O error", ONE_PROCESS), "failed"),
        (
            GuestObservation("paused", "I/O error", ONE_PROCESS, cause=PauseCause.NO_SPACE),
            "out of space",
        ),
        (GuestObservation("paused", "", ONE_PROCESS, cause=PauseCause.FROZEN), "failed"),
        (GuestObservation("paused", "user", ONE_PROCESS), "failed"),
        (GuestObservation("crashed", "panicked", ONE_PROCESS), "failed"),
        (GuestObservation("pmsuspended", "unknown", ONE_PROCESS), "failed"),
        (GuestObservation("running", "post-copy failed", ONE_PROCESS), "failed"),
    ],
)
def test_guest_is_stopped_only_with_evidence(observation: GuestObservation, condition: str):
    assert observation.condition.value == condition


def test_progress_is_read_from_raw_statistics():
    # In `virsh domjobinfo --rawstats`, job type 2 is an active job and 0 is none. Operation 5 is
    # an outgoing migration.
    job = parse_job(
        f"Job type: 2\n\noperation: 5\ndata_total: {4 << 30}\ndata_processed: {5 << 30}\n"
        f"data_remaining: {1 << 30}\nmemory_iteration: 3\nauto_converge_throttle: 30\n"
    )
    assert job.is_outgoing_migration
    assert describe_progress(job) == "75% of 4096 MiB copied, pass 3, CPU throttled by 30%"

    assert not parse_job("Job type: 2\n\noperation: 9\n").is_outgoing_migration  # a backup
    assert parse_job("Job type: 0\n\n") == JobStatistics()


@pytest.mark.parametrize(
    ("job_at", "aborted_at"),
    [
        # Data keeps flowing, and the CPU throttle stays below its maximum of 99%.
        (lambda s: JobStatistics(processed=s, iteration=s, throttle_percent=90), None),
        # The transfer stalls at second 10, which is tolerated for 60 s.
        (lambda s: JobStatistics(processed=min(s, 10)), 10 + 60),
        # The maximum throttle, from second 1 on, is tolerated for 30 s.
        (lambda s: JobStatistics(processed=s, iteration=s, throttle_percent=99), 1 + 30),
        # It is also tolerated for 3 passes over the memory, which take 50 s each here.
        (lambda s: JobStatistics(processed=s, iteration=s // 50, throttle_percent=99), 3 * 50),
    ],
)
def test_only_a_hopeless_migration_is_aborted(job_at, aborted_at: int | None):
    """`job_at(s)` returns the statistics after *s* seconds of the migration."""
    watch = ConvergenceWatch(now_s=0)
    aborting_seconds = (second for second in range(1, 600) if watch.step(job_at(second), second))
    assert next(aborting_seconds, None) == aborted_at


@pytest.mark.parametrize(
    ("sizes", "mib"),
    [
        ("<memory>1048576</memory>", 1024),  # the default unit is KiB
        ("<memory unit='GB'>1</memory>", 954),
        ("<memory unit='bytes'>2097152</memory>", 2),
        ("<cpu><numa><cell memory='1' unit='G'/><cell memory='512' unit='M'/></numa></cpu>", 1536),
        ("<memory unit='MiB'>many</memory>", 0),
    ],
)
def test_memory_is_read_in_libvirts_units(sizes: str, mib: int):
    assert memory_mib(f"<domain><name>a</name>{sizes}</domain>") == mib


def test_definition_with_another_uuid_is_rejected():
    assert with_uuid(domain_xml("a"), uuid_of("a")) == domain_xml("a")
    with pytest.raises(ActionFailed, match="has the UUID"):
        with_uuid(domain_xml("a"), uuid_of("b"))
