"""When the lease reads the scripts of a service."""

import asyncio
from types import SimpleNamespace

import pytest

from pcsx.daemon.effects import LeasedResource
from pcsx.daemon.io.lease import services
from pcsx.daemon.io.lease.service_units import InspectedUnit, ServiceCommand, UnitPlan

UNIT = "shop.service"


@pytest.mark.parametrize(
    ("installed", "is_start", "keeps_filter"),
    [({UNIT}, False, True), ({UNIT}, True, False), (set(), False, False)],
    ids=["filtered by an earlier daemon", "next start", "new"],
)
def test_unreadable_script_takes_no_filter_away_before_the_next_start(
    monkeypatch, installed, is_start, keeps_filter
):
    async def inspect_units(*_):
        return [InspectedUnit(UNIT, is_filterable=True)]

    monkeypatch.setattr(services, "inspect_units", inspect_units)
    monkeypatch.setattr(services, "launches_containers", lambda commands: True)
    resource = LeasedResource("shop", ("systemd", "", "shop"), ())
    plan = UnitPlan((UNIT,), (ServiceCommand(("/opt/shop/serve",)),))
    service = services.UnitService(resource, SimpleNamespace(), plan)

    asyncio.run(service.inspect(None, lambda unit: False, frozenset(installed), is_start=is_start))

    assert (UNIT in service.claimed_units) is keeps_filter
