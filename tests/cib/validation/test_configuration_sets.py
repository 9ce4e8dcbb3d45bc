"""Warnings about option sets and fence devices, except for names that other programs own."""

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.validation.configuration import check
from tests.pe.small import cluster, pairs


def codes(cib: Cib) -> list[str]:
    return [finding.code for finding in check(cib)]


def test_options_in_the_set_of_another_program_are_its_own():
    text = cluster("").to_bytes().decode()
    foreign = pairs("cluster_property_set", "SAPHanaSR", "hana_ha1_site_srHook_S1=PRIM")
    typo = pairs("cluster_property_set", "cib-bootstrap-options", "stonith-enabeld=false")
    typo = typo.replace(
        'id="cib-bootstrap-options-cluster_property_set"', 'id="cib-bootstrap-options"'
    )
    assert "option-unknown" not in codes(
        Cib.from_bytes(text.replace("</crm_config>", f"{foreign}</crm_config>").encode())
    )
    assert "option-unknown" in codes(
        Cib.from_bytes(text.replace("</crm_config>", f"{typo}</crm_config>").encode())
    )


@pytest.mark.parametrize(
    ("option", "is_wrong"),
    [
        ("pcmk_host_list=a,b", False),
        ("pcmk_host_map=a:1;b:2,3", False),
        ("pcmk_host_map=a:1;x:2", True),
        ("pcmk_host_map=&quot;a:1;b:2&quot;", True),
        ("pcmk_host_list=a.example.org", True),
    ],
)
def test_fence_device_for_a_host_that_is_not_a_node(option: str, is_wrong: bool):
    options = pairs("instance_attributes", "f", option)
    device = f'<primitive id="f" class="stonith" type="fence_x">{options}</primitive>'
    assert ("fence-host" in codes(cluster(device))) is is_wrong
