"""What commands say about resources and constraints that are no longer configured."""

import pytest

from tests.sim.commands.removals_support import Site


@pytest.mark.sample(4)
@pytest.mark.parametrize(
    ("line", "fate"),
    [
        ("maintenance on", "will be stopped when maintenance ends"),
        ("maintenance on --node {node}", "will be stopped when maintenance ends"),
        ("property set stop-orphan-resources=false", "will not be stopped, because"),
    ],
)
@pytest.mark.parametrize(("id", "argument"), [("app", "app"), ("fs", "")])
def test_renamed_resource_is_not_forgotten_by_advice_or_in_silence(typed, line, fate, id, argument):
    site = Site(typed)
    site.type(line.format(node=site.active(id)[0]))
    site.type(f"configure rename {id} shop")
    site.rest()
    status = site.type("status").out
    assert f"{id} is running, but is no longer configured. It {fate}" in " ".join(status.split())
    assert "refresh" not in status and "cleanup" not in status
    for harmless in (f"cleanup {id}", "refresh power"):
        assert "forget" not in site.type(f"resource {harmless}").err
    assert f"{id} is still running on n" in site.type(f"resource refresh {argument}").err


def test_refresh_outside_maintenance_forgets_nothing(typed):
    site = Site(typed)
    site.type("resource unmanage app")
    site.type("resource delete fs")
    site.rest()
    assert "once the resources that need it" in " ".join(site.type("status").out.split())
    assert "forget" not in site.type("resource refresh fs").err
    site.type("resource manage app")
    site.rest()
    assert site.running == {"app"}


@pytest.mark.parametrize(
    ("ids", "note"),
    [
        ("store fs app", "home referred to store and was deleted"),
        ("store app", "home now refers to fs instead of store"),
        ("store home", "home is deleted along with store"),
    ],
)
def test_deletion_reports_only_the_final_state_of_a_constraint(typed, ids, note):
    site = Site(typed, constraints='<rsc_location id="home" rsc="store" node="n1" score="100"/>')
    said = site.type(f"configure delete {ids}").err
    assert note in said and said.count("home") == 1


def test_recipe_does_not_wait_for_an_unrelated_slow_stop(typed, monkeypatch):
    monkeypatch.setattr("tests.sim.commands.removals_support.SLOW_MS", 40_000)
    monkeypatch.setattr(
        "pcsx.shell.services.recipes.change.check_start_readiness", lambda *args: []
    )
    # The recipe waits for the readiness checks, which tell whether the virtual IP answers.
    monkeypatch.setattr(Site, "makes_forecasts", True)
    site = Site(typed)
    site.type("resource disable app")
    site.type("recipe virtual-ip vip ip=192.0.2.9 --force --wait=20")
    assert "vip" in site.running and "end of stop app" not in site.events
