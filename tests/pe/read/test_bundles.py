"""What a container of a bundle is started with."""

import pytest

from tests.pe.constraints.documents import document, prepared


@pytest.mark.parametrize(
    ("add_host", "wanted"),
    [
        ("true", " --add-host=b-0:10.0.0.254 --add-host=b-1:10.0.1.1"),
        ("false", " --hosts-entry=10.0.0.254=b-0 --hosts-entry=10.0.1.1=b-1"),
    ],
)
def test_each_container_gets_the_addresses_of_all(add_host: str, wanted: str):
    bundle = (
        '<bundle id="b"><podman image="i" replicas="2"/>'
        f'<network ip-range-start="10.0.0.254" add-host="{add_host}"/></bundle>'
    )
    (params,) = prepared(document(bundle)).by_id["b-podman-1"].config.params
    assert {pair.name: pair.value for pair in params.pairs}["run_opts"].endswith(wanted)
