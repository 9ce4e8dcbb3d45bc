"""Which resources local data holds on their node."""

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.resources.required_data import list_requiring_data

APP = 'class="ocf" provider="pcsx" type="app"'
UNIT = 'class="systemd" type="shop"'


@pytest.mark.parametrize(
    ("parent", "agent", "value", "is_required"),
    [
        ('group id="shop"', UNIT, "required", True),
        ('group id="shop"', APP, "", True),  # as release 0.7 has created it
        ('group id="shop"', APP, "none", False),
        ('group id="shop"', UNIT, "", False),
        ('group id="other"', APP, "", False),
        ('clone id="shop"', UNIT, "required", False),
    ],
)
def test_only_applications_and_declared_resources_require_their_data(
    parent, agent, value, is_required
):
    meta = f'<meta_attributes><nvpair name="pcsx-data" value="{value}"/></meta_attributes>'
    resource = f'<{parent}>{meta}<primitive id="shop-server" {agent}/></{parent.split()[0]}>'
    text = f"<cib><configuration><resources>{resource}</resources></configuration></cib>"
    assert bool(list_requiring_data(Cib.from_bytes(text.encode()))) is is_required
