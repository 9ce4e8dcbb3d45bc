"""Which node may take an address back."""

from xml.etree.ElementTree import fromstring

import pytest

from pcsx.services.virtual_ip.agent.entitlement import find_objection
from tests.services.virtual_ip.agent.cluster_support import resource_xml, status_xml

WITH_PRIMARY = """<constraints>
<rsc_colocation rsc="route" with-rsc="db" with-rsc-role="Promoted" score="INFINITY"/>
<rsc_colocation rsc="route" with-rsc="absent" score="100"/>
</constraints>"""


@pytest.mark.parametrize(
    ("server", "route", "objection"),
    [
        ({"role": "Promoted"}, {}, ""),
        ({"role": "Unpromoted"}, {}, "db is not promoted on n1"),
        ({"role": "Demoting"}, {}, "db is not running on n1"),
        ({"role": "Promoted", "failed": True}, {}, "db is not running on n1"),
        ({"role": "Promoted", "node": "n2"}, {}, "db is not running on n1"),
        ({"role": "Promoted"}, {"node": "n2"}, "route is not running on n1"),
        ({"role": "Promoted"}, {"role": "Stopping"}, "route is not running on n1"),
        ({"role": "Promoted"}, {"managed": False}, "route is not managed"),
    ],
)
def test_address_of_a_primary_needs_the_primary(server, route, objection):
    instances = resource_xml("db-server", **server) + resource_xml("db-server", "n3", "Unpromoted")
    status = status_xml(f'<clone id="db">{instances}</clone>{resource_xml("route", **route)}')
    assert find_objection(fromstring(status), fromstring(WITH_PRIMARY), "route", "n1") == objection
