"""A node waits for an address of its settings that comes after its start."""

import asyncio

import pytest

from pcsx.daemon.io import late_address


def test_an_address_is_here_only_if_the_machine_can_listen_there():
    assert late_address.has_address("") and late_address.has_address("127.0.0.1")
    assert not late_address.has_address("192.0.2.77")
    assert not late_address.has_address("fe80::3%nosuchcard")


def test_a_late_address_is_reported_once_and_used_when_it_comes(monkeypatch: pytest.MonkeyPatch):
    looks = iter([False, False, True])
    lines = []
    places = []
    monkeypatch.setattr(late_address, "RETRY_S", 0)
    monkeypatch.setattr(late_address, "has_address", lambda _: next(looks))

    class Streams:
        async def listen(self, *place) -> None:
            places.append(place)

    def log(_who: str, text: str, _priority: int) -> None:
        lines.append(text)

    asyncio.run(late_address.listen_later(Streams(), "192.0.2.77", 5450, log))
    assert places == [("192.0.2.77", 5450)]
    assert len(lines) == 2 and "pcsx.toml" in lines[0] and "is now available" in lines[1]
