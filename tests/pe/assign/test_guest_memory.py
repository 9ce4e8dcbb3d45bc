"""Guests are placed by memory, and admission control never disturbs what is running."""

import pytest

from pcsx.pe.explain.why import Explainer
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import decide
from pcsx.pe.transitions.run import Perform, RunBegins, TransitionRun
from pcsx.readiness.partial_forecast import update_forecast
from pcsx.services.vm.memory_warnings import memory_warnings
from pcsx.status.build import status_object
from pcsx.values import Now
from tests.pe import small
from tests.pe.small import NOON, Decision, decided


def vm(name: str, meta: str = "") -> str:
    meta = f"allow-migrate=true resource-stickiness=1 {meta}"
    return small.primitive(name, meta=meta).replace('"pacemaker" type="Dummy"', '"pcsx" type="vm"')


def hosts(sizes, running=None, *, memory=None, standby="", meta=None, more="", **options):
    """Return hosts a, b and c, by default of 8 MiB. Each has reported the *sizes* of all guests."""
    reported = " ".join(f"pcsx-memory-{name}={size}" for name, size in sizes.items())
    attributes = {}
    histories = {}
    for host in "abc":
        total = (memory or {}).get(host, 8)
        attributes[host] = f"{reported} standby={host in standby}"
        attributes[host] += f" pcsx-memory={total}" if total else ""
        histories[host] = "".join(
            small.history(
                name,
                small.operation(name, "start", 2, **{"crm-debug-origin": "pcsx"}),
                agent="ocf pcsx vm" if name in sizes else "ocf pacemaker Dummy",
            )
            for name in (running or {}).get(host, "").split()
        )
    alone = (name for name in sizes if f'id="{name}"' not in more)
    resources = "".join(vm(name, (meta or {}).get(name, "")) for name in alone) + more
    return small.cluster(
        resources, nodes="a b c", attributes=attributes, histories=histories, **options
    )


def test_new_guest_starts_on_host_with_most_free_memory():
    cib = hosts(
        {"big": 6, "s1": 1, "s2": 1, "s3": 4, "new": 1}, {"a": "big", "b": "s1 s2", "c": "s3"}
    )
    assert decided(cib) == ["start new b"]


def test_large_guests_are_placed_before_small_ones():
    cib = hosts({"s1": 2, "s2": 2, "big": 8}, standby="c")
    assert decided(cib) == ["start big a", "start s1 b", "start s2 b"]


def test_guests_with_higher_priority_get_the_memory_and_start_first():
    meta = {"high": "priority=9", "middle": "priority=5"}
    decision = Decision(hosts({"low": 8, "middle": 3, "high": 2}, standby="bc", meta=meta))
    begun = TransitionRun(decision.transition).step(RunBegins(), Now(0, NOON))
    assert [e.action.resource for e in begun if isinstance(e, Perform)] == ["high", "middle"]


@pytest.mark.parametrize("strategy", ["default", "utilization", "balanced", "minimal"])
def test_overcommitted_host_keeps_its_guests_and_services(strategy):
    web = small.primitive("web", meta="resource-stickiness=1")
    cib = hosts(
        {"v1": 8, "v2": 8, "new": 9},
        {"a": "v1 v2 web"},
        meta={"new": "priority=9"},
        more=web,
        options=f"placement-strategy={strategy}",
    )
    assert decided(cib) == []


def test_guest_without_room_elsewhere_stays_on_its_host_with_its_storage():
    cib = hosts(
        {"v1": 6, "v2": 6, "v3": 6, "small": 2},
        {"a": "v1 small fs", "b": "v2 fs", "c": "v3 fs"},
        standby="a",
        more=small.clone("storage", small.primitive("fs")),
        constraints=small.order("storage", "v1"),
    )
    assert decided(cib) == ["migrate_from small b", "migrate_to small a", "stop small a"]
    work = working_set(cib, NOON)
    decide(work)
    assert "no other host has 6 MiB" in " ".join(Explainer(work).explain(work.by_id["v1"]).texts)
    problems = [problem["text"] for problem in status_object(cib, None, NOON)[0]["problems"]]
    assert any(
        text.startswith("v1 cannot be moved off a, because no other host") for text in problems
    )


def test_guest_stops_when_all_hosts_are_in_standby():
    assert decided(hosts({"v1": 6}, {"a": "v1"}, standby="abc")) == ["stop v1 a"]


def test_memory_of_a_leaving_guest_is_not_used_in_the_same_transition():
    cib = hosts(
        {"old": 6, "new": 6}, {"a": "old"}, standby="bc", meta={"old": "target-role=Stopped"}
    )
    assert decided(cib) == ["stop old a"]


def test_group_goes_where_its_guest_fits():
    group = small.group("site", small.primitive("disk"), vm("inner"))
    sizes = {"v1": 6, "v2": 6, "v3": 1, "v4": 1, "inner": 5}
    cib = hosts(sizes, {"a": "v1", "b": "v2", "c": "v3 v4"}, more=group)
    assert decided(cib) == ["start disk c", "start inner c"]


def test_host_without_a_report_takes_what_fits_nowhere_else():
    assert decided(hosts({"big": 9, "small": 1}, memory={"a": 0})) == [
        "start big a",
        "start small b",
    ]


def test_forecast_names_hosts_that_have_not_reported_their_memory():
    result = update_forecast(hosts({"v1": 1}, {"a": "v1"}, memory={"c": 0}), NOON, (), None)
    assert result.forecast["unknown_memory"] == ["c"]


@pytest.mark.parametrize(("size", "fits"), [(4, True), (5, False)])
def test_readiness_says_whether_all_guests_fit_after_the_loss_of_a_host(size, fits):
    running = {"a": "v1", "b": "v2", "c": "v3"}
    kept = update_forecast(hosts({"v1": 1, "v2": 4, "v3": 4}, running), NOON, (), None)
    result = update_forecast(hosts({"v1": size, "v2": 4, "v3": 4}, running), NOON, (), kept)
    assert [down["lacks_memory"] for down in result.forecast["down"]["a"]] == (
        [] if fits else [True]
    )


@pytest.mark.parametrize(
    ("size", "expected"),
    [
        (3, ""),
        (5, "With v3 running, there is not enough memory for all guests"),
        (9, "v3 will not start"),
    ],
)
def test_start_that_uses_up_the_spare_memory_gives_a_warning(size, expected):
    sizes = {"v1": 5, "v2": 5, "v3": size}
    running = {"a": "v1", "b": "v2"}
    before = hosts(sizes, running, meta={"v3": "target-role=Stopped"})
    texts = [text for _, text in memory_warnings(before, hosts(sizes, running), NOON)]
    assert len(texts) == bool(expected) and all(text.startswith(expected) for text in texts)
