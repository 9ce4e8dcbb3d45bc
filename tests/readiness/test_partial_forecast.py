"""A forecast that keeps unchanged services equals the full one."""

from random import Random

import pytest

from pcsx.readiness import partial_forecast
from pcsx.readiness.forecast import forecast
from pcsx.readiness.partial_forecast import update_forecast
from tests.pe.small import NOON, cluster, primitive, started

IDS = [f"r{number}" for number in range(6)]


def random_constraint(random: Random, id: str) -> str:
    first, second = random.sample(IDS, 2)
    ban = f'<rsc_location id="{id}" rsc="{first}" node="{random.choice("abc")}" score="-INFINITY"/>'
    order = f'<rsc_order id="{id}" first="{min(first, second)}" then="{max(first, second)}"/>'
    return random.choice([ban, ban, ban, order])


def build(constraints: list[str], homes: list[str], **more):
    histories = {
        n: "".join(started(id) for id, home in zip(IDS, homes, strict=True) if home == n)
        for n in "abc"
    }
    resources = "".join(map(primitive, IDS))
    return cluster(
        resources, nodes="a b c", constraints="".join(constraints), histories=histories, **more
    )


def normalized(result: dict) -> tuple:
    places = {id: (t["on"], t["standbys"]) for t in result["takeovers"] for id in t["services"]}
    down = {
        (node, *entry.values()) for node, entries in result["down"].items() for entry in entries
    }
    return places, down, result["idle"], result["idle_details"]


@pytest.mark.parametrize("seed", range(3))
def test_partial_forecast_equals_the_full_one(seed: int):
    random = Random(seed)
    homes = [random.choice("abc") for _ in IDS]
    kept = None
    constraints = [random_constraint(random, f"c{number}") for number in range(7)]
    for _ in range(6):
        number = random.randrange(len(constraints))
        constraints[number] = random_constraint(random, f"c{number}")
        homes[random.randrange(len(IDS))] = random.choice("abc")
        cib = build(constraints, homes, attributes=random.choice([{}, {}, {}, {"c": "standby=on"}]))
        kept = update_forecast(cib, NOON, (), kept)
        assert normalized(kept.forecast) == normalized(forecast(cib, NOON))


def test_only_the_changed_service_is_planned(monkeypatch):
    kept = update_forecast(build([], [*"abcabc"]), NOON, (), None)
    planned = []

    def spy(cib, wall):
        planned.extend(element.get("id") for element in cib.tree.iter("primitive"))
        return forecast(cib, wall)

    monkeypatch.setattr(partial_forecast, "forecast", spy)
    update_forecast(build([], [*"bbcabc"]), NOON, (), kept)
    assert planned == ["r0"]


def test_services_that_compete_for_nodes_are_planned_together():
    apart = '<rsc_colocation id="c" rsc="r0" with-rsc="r1" score="-INFINITY"/>'
    assert not update_forecast(build([apart], [*"abcabc"]), NOON, (), None).checksums
