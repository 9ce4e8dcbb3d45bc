"""Requesting real-time scheduling: each refusal is reported, and the process continues."""

import json
import os
import resource

import pytest

from pcsx.system.realtime import granted, take_real_time

_NOBODY = 65534


def _give_up_rights() -> None:
    """Leave all that would let this process have what it asks for."""
    resource.setrlimit(resource.RLIMIT_MEMLOCK, (0, 0))
    resource.setrlimit(resource.RLIMIT_RTPRIO, (0, 0))
    if os.geteuid() == 0:
        os.setgroups([])
        os.setgid(_NOBODY)
        os.setuid(_NOBODY)


def test_without_rights_each_refusal_is_reported_and_the_process_goes_on() -> None:
    reads, writes = os.pipe()
    child = os.fork()
    if not child:
        try:
            _give_up_rights()
            output = "\n".join([*take_real_time(), str(granted())])
            os.write(writes, output.encode())
        finally:
            os._exit(0)
    os.close(writes)
    with os.fdopen(reads) as pipe:
        *refused, real_time = pipe.read().splitlines()
    os.waitpid(child, 0)
    assert real_time == "False"
    beginnings = (
        "memory is not locked: ",
        "cannot set real-time priority: ",
        "not protected from the OOM killer",
    )
    assert len(refused) == 3
    assert all(text.startswith(begun) for text, begun in zip(refused, beginnings, strict=True))


@pytest.mark.live
@pytest.mark.gate
def test_with_rights_it_is_in_real_time_in_memory_and_the_last_to_be_chosen() -> None:
    reads, writes = os.pipe()
    child = os.fork()
    if not child:
        try:
            refused = list(take_real_time())
            with open("/proc/self/status") as file:
                locked = next(line.split()[1] for line in file if line.startswith("VmLck"))
            with open("/proc/self/oom_score_adj") as file:
                score = file.read().strip()
            priority = os.sched_getparam(0).sched_priority
            has = {
                "memory is not locked": locked != "0",
                "cannot set real-time priority": granted() and priority == 1,
                "not protected from the OOM killer": score == "-1000",
            }
            os.write(writes, json.dumps([refused, has]).encode())
        finally:
            os._exit(0)
    os.close(writes)
    with os.fdopen(reads) as pipe:
        refused, has = json.load(pipe)
    os.waitpid(child, 0)
    # In a container root may lack a capability: exactly what is missing must be reported.
    assert [text.partition(":")[0] for text in refused] == [name for name in has if not has[name]]
    assert any(has.values())
