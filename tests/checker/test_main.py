"""The threads of the checker take turns, and a check that hangs holds up no other."""

import threading
from pathlib import Path
from types import SimpleNamespace

import pytest

from pcsx.checker import main
from pcsx.checker.verdict import choose_restart_grace_ms
from pcsx.cib.resources.health_checks import FAILS, HOLDS, PASSED_PREFIX, configured, parse
from pcsx.protocol import FailResource
from pcsx.system.unhealthy_ports import UnhealthyPorts, publish_unhealthy_ports
from tests.shell.procedures.plans_support import pairs, primitive, running
from tests.waiting import until


def test_a_check_is_tried_while_another_one_hangs(monkeypatch):
    hangs = threading.Event()
    ends = threading.Event()

    def hang() -> str:
        hangs.set()
        ends.wait()
        return ""

    monkeypatch.setattr(main, "attempt_of", lambda check: hang if check.kind == "tcp" else str)
    slow, quick = (
        main.CheckThread(parse(text), lambda: None)
        for text in ("tcp://127.0.0.1:1", "http://127.0.0.1/")
    )
    try:
        slow.start()
        until(hangs.is_set, 10, "the first check hangs")
        quick.start()
        until(lambda: quick.verdict.result == HOLDS, 10, "the second check passes")
        assert not slow.verdict.result
    finally:
        slow.is_wanted = quick.is_wanted = False
        ends.set()


@pytest.mark.parametrize(
    ("is_unproven", "has_passed", "is_reported"),
    [(True, False, False), (True, True, True), (False, False, True)],
)
def test_only_a_check_that_has_passed_somewhere_fails_its_service(
    monkeypatch, is_unproven, has_passed, is_reported
):
    cib = running(primitive("web", pairs("m", "meta_attributes", "pcsx-check-1", "-- false")))
    (entry,) = configured(cib)
    requests = []

    def call(request):
        requests.append(request)
        cluster = {"unproven_checks": [entry.key] * is_unproven}
        return {"cib": cib.to_bytes().decode(), "cluster": cluster, "status": 0}

    monkeypatch.setattr(main.CheckThread, "start", lambda _: None)
    checker = main.Checker(SimpleNamespace(call=call), "n1", Path())
    state = checker._sync_threads()
    ((task, thread),) = checker._threads.items()
    for reason in [""] * has_passed + ["refused"] * 3:
        thread.verdict.take(reason, 1 << 60)
    checker._publish()
    assert (PASSED_PREFIX + entry.key in checker._attributes) == has_passed
    checker._report_failure(task, *state)
    assert any(isinstance(request, FailResource) for request in requests) == is_reported


@pytest.mark.parametrize(
    ("agent", "options", "reboot_time", "expected_ms"),
    [
        ('provider="pcsx" type="vm"', "", "", 90_000),
        ('provider="heartbeat" type="VirtualDomain"', "", "5min", 300_000),
        ('provider="pcsx" type="vm"', "", "0", 0),
        ('provider="pcsx" type="vm"', "", "soon", 90_000),
        ('provider="pcsx" type="vm"', " on-fail=warn", "", 0),
        ('provider="pcsx" type="dummy"', "", "", 0),
    ],
)
def test_only_the_checks_that_restart_a_guest_allow_for_its_reboot(
    monkeypatch, agent, options, reboot_time, expected_ms
):
    meta = (
        '<meta_attributes id="m">'
        f'<nvpair id="c" name="pcsx-check-1" value="tcp://127.0.0.1:1{options}"/>'
        f'<nvpair id="r" name="pcsx-reboot-time" value="{reboot_time}"/></meta_attributes>'
    )
    cib = running(f'<primitive id="vm1" class="ocf" {agent}>{meta}</primitive>')
    client = SimpleNamespace(call=lambda _: {"cib": cib.to_bytes().decode()})
    monkeypatch.setattr(main.CheckThread, "start", lambda _: None)
    checker = main.Checker(client, "n1", Path())
    checker._sync_threads()
    (verdict,) = (thread.verdict for thread in checker._threads.values())
    verdict.take("", 0)
    for now_ms in (1, 1, 1, expected_ms):
        verdict.take("refused", now_ms)
    assert (verdict.result == FAILS) == (not expected_ms)
    verdict.take("refused", expected_ms + 1)
    assert verdict.result == FAILS


@pytest.mark.parametrize(
    ("options", "startup_ms", "grace_ms"),
    [
        ("", 1000, 10_000),
        ("", 15_000, 45_000),
        ("", 3_600_000, 60_000),
        ("", None, 60_000),
        ("start=2min", 1000, 120_000),
    ],
)
def test_grace_after_a_restart_follows_the_last_start(options, startup_ms, grace_ms):
    assert choose_restart_grace_ms(parse(f"http://127.0.0.1/ {options}"), startup_ms) == grace_ms


@pytest.mark.parametrize(
    ("target", "reason"),
    [("tcp://127.0.0.1:80", "web is ill"), ("tcp://127.0.0.1:81", ""), ("http://127.0.0.1/", "")],
)
def test_check_of_an_open_port_fails_if_the_agent_knows_better(
    monkeypatch, tmp_path, target, reason
):
    cib = running(primitive("web", pairs("m", "meta_attributes", "pcsx-check-1", target)))
    publish_unhealthy_ports(tmp_path, "web", [UnhealthyPorts(80, 80, "web is ill")])
    monkeypatch.setattr(main, "attempt_of", lambda _: str)

    client = SimpleNamespace(call=lambda _: {"cib": cib.to_bytes().decode()})
    checker = main.Checker(client, "n1", tmp_path)
    checker._sync_threads()
    (thread,) = checker._threads.values()
    until(lambda: thread.verdict.result, 10, "the check has run")
    thread.is_wanted = False

    assert thread.verdict.reason.partition(";")[0] == reason
