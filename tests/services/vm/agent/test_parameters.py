"""A migration with `encryption=tunnel` is encrypted, or refused."""

import pytest

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.vm.agent.parameters import GuestParameters


def list_options(monkeypatch: pytest.MonkeyPatch, **parameters: str) -> str:
    for name, value in ({"encryption": "tunnel"} | parameters).items():
        monkeypatch.setenv(f"OCF_RESKEY_{name}", value)
    return " ".join(GuestParameters().migrate_options("n2"))


@pytest.mark.parametrize(
    ("parameters", "options"),
    [
        ({}, "--p2p --tunnelled"),
        ({"migrate_options": "--p2p --bandwidth 5"}, "--tunnelled --p2p --bandwidth 5"),
        ({"migrate_options": "--tls", "migrateuri": "tcp://%n"}, "--tls --migrateuri tcp://n2"),
        ({"encryption": ""}, ""),
    ],
)
def test_memory_goes_through_the_tunnel_unless_it_has_tls(monkeypatch, parameters, options):
    assert list_options(monkeypatch, **parameters) == options


@pytest.mark.parametrize(
    "parameters",
    [
        {"migrateuri": "tcp://%n"},
        {"migrate_options": "--parallel"},
        {"remoteuri": "qemu+tcp://%n/system"},
    ],
)
def test_setting_that_would_send_clear_text_is_refused(monkeypatch, parameters):
    with pytest.raises(ActionFailed, match="an encrypted migration cannot use"):
        list_options(monkeypatch, **parameters)
