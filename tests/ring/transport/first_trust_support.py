"""Helpers that `test_first_trust.py` shares with other tests."""

from pcsx.ring.transport.first_trust import (
    TrustChannel,
)


def talk(opener: TrustChannel, other: TrustChannel) -> None:
    to_other = [opener.start()]
    to_opener = []
    while to_other or to_opener:
        if to_other:
            to_opener += other.take(to_other.pop(0))[0]
        if to_opener:
            to_other += opener.take(to_opener.pop(0))[0]
