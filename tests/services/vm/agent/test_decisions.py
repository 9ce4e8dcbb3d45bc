"""The pure decisions of the agent `vm`."""

from __future__ import annotations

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


@pytest.mark.parametrize(
    ("observation", "condition"),
    [
        ((ABSENT, "", ()), "stopped"),
        (("shut off", "crashed", None), "stopped"),
        (("", "refused", ()), "stopped"),
        (("", "refused", None), "unknown"),
        (("", "no answer", (), True), "unknown"),
        (("no state", "unknown", ()), "unknown"),
        (("", "refused", (7,)), "unsupervised"),
        ((ABSENT, "", (7,)), "unsupervised"),
        (("running", "booted", ()), "running"),
        (("paused", "creating snapshot", (7,)), "running"),
        (("paused", "migrating", (7,)), "in transit"),
        (("paused", "I/O error", (7,)), "failed"),
        (("paused", "I/O error", (7,), False, PauseCause.NO_SPACE), "out of space"),
        (("paused", "", (7,), False, PauseCause.FROZEN), "failed"),
        (("paused", "user", (7,)), "failed"),
        (("crashed", "panicked", (7,)), "failed"),
        (("pmsuspended", "unknown", (7,)), "failed"),
        (("running", "post-copy failed", (7,)), "failed"),
    ],
)
def test_guest_is_stopped_only_with_evidence(observation: tuple, condition: str):
    assert GuestObservation(*observation).condition.value == condition


def test_progress_is_read_from_raw_statistics():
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
        (lambda s: JobStatistics(processed=s, iteration=s, throttle_percent=90), None),
        (lambda s: JobStatistics(processed=min(s, 10)), 70),
        (lambda s: JobStatistics(processed=s, iteration=s, throttle_percent=99), 31),
        (lambda s: JobStatistics(processed=s, iteration=s // 50, throttle_percent=99), 150),
    ],
)
def test_only_a_hopeless_migration_is_aborted(job_at, aborted_at: int | None):
    watch = ConvergenceWatch(0)
    assert next((s for s in range(1, 600) if watch.step(job_at(s), s)), None) == aborted_at


@pytest.mark.parametrize(
    ("sizes", "mib"),
    [
        ("<memory>1048576</memory>", 1024),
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
