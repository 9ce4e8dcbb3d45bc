"""The recipe `app` and the readiness checks read how a systemd unit stops."""

import pytest

from pcsx.readiness.machine.units import UnitNeeds
from tests.services.recipes.disk_recipes_support import machine
from tests.services.recipes.recipes_support import describe, resolve


def survey(settings: str):
    nodes = [machine("n1"), machine("n2", {"unit shop": settings})]
    spec, survey = resolve("app id=shop unit=shop", *nodes)
    return describe(spec).replace("interval=0 ", ""), survey.site.findings


def risks(settings: str, *, is_clone=False, **limits) -> list[bool]:
    node = machine("n1", {"unit-start shop": f"LoadState=loaded\n{settings}"})
    return [need.is_risk for need in UnitNeeds(node, "shop").unmet(is_clone=is_clone, **limits)]


@pytest.mark.parametrize("text", ["KillMode=process", "KillMode=none", "TimeoutStopUSec=infinity"])
def test_recipe_refuses_a_unit_that_might_not_stop(text):
    (finding,) = survey(text)[1]
    assert finding.force and "on n2" in finding.text and "systemctl edit shop" in finding.hint


@pytest.mark.parametrize(
    ("settings", "operation"),
    [
        ("KillMode=mixed\nTimeoutStopUSec=500ms", "stop timeout=120s"),
        ("TimeoutStopUSec=2min 30s", "stop timeout=180s"),
        ("TimeoutStopUSec=2min 30s\nExecStop={ path=/a }", "stop timeout=330s"),
        ("TimeoutStartUSec=1h", "start timeout=3630s"),
        ("TimeoutStartUSec=infinity", "start timeout=120s"),
    ],
)
def test_recipe_outwaits_the_slowest_nodes_unit(settings, operation):
    text, findings = survey(settings)
    assert operation in text and not findings


def test_existing_resource_only_gets_warnings():
    assert risks("KillMode=process") == [True]
    assert risks("KillMode=process", is_clone=True) == []
    assert risks("TimeoutStopUSec=2min 30s", stop_timeout_ms=120_000) == [True]
    assert risks("TimeoutStopUSec=2min 30s", stop_timeout_ms=180_000) == []
    assert risks("TimeoutStopUSec=1min 30s", stop_timeout_ms=20_000) == []
