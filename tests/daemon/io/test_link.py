"""A link's UDP sockets: which packets wake the heart, how they count, and who owns the address."""

import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Iterator

import pytest

from pcsx.daemon.io.heart import boottime_ms
from pcsx.daemon.io.link import BoundLink, send_all
from pcsx.ring.config import Address
from pcsx.ring.transport.packets import BEAT, DIRECT, HEADER, MAGIC, QUIET, WHOLE


@pytest.fixture(params=["127.0.0.1", "::1"])
def link(request: pytest.FixtureRequest) -> Iterator[BoundLink]:
    family = socket.AF_INET6 if ":" in request.param else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM) as free:
        free.bind((request.param, 0))
        port = free.getsockname()[1]
    bound = BoundLink(Address(request.param, port))
    yield bound
    bound.close()


def _send(link: BoundLink, kind: int, flags: int, magic: int = MAGIC) -> bytes:
    data = HEADER.pack(magic, kind, flags, 0, 7, 9) + b"sealed"
    with socket.socket(link.socket.family, socket.SOCK_DGRAM) as peer:
        peer.sendto(data, (link.address.host, link.address.port))
    return data


@pytest.mark.parametrize(("kind", "flags"), [(BEAT, 0), (WHOLE, 0), (WHOLE, QUIET)])
def test_packet_that_may_bring_news_goes_to_the_socket_that_wakes(
    link: BoundLink, kind: int, flags: int
) -> None:
    data = _send(link, kind, flags)
    assert link.socket.recvfrom(9000)[0] == data
    with pytest.raises(BlockingIOError):
        link.receive_quiet()


def test_a_quiet_beat_wakes_nobody_and_counts_from_when_it_came(link: BoundLink) -> None:
    # The kernel begins to stamp packets a moment after the first socket asks for it.
    for _ in range(100):
        before = boottime_ms()
        data = _send(link, BEAT, QUIET)
        after = boottime_ms()
        time.sleep(0.05)
        with pytest.raises(BlockingIOError):
            link.socket.recvfrom(9000)
        got, source, arrived_ms = link.receive_quiet()
        assert (got, source[0]) == (data, link.address.host)
        assert arrived_ms >= before - 2
        if arrived_ms <= after + 2:
            return
    raise AssertionError("a beat counts from when it was read")


def test_a_pause_between_two_clocks_never_dates_a_beat_back(link, monkeypatch):
    read_wall_clock = time.time_ns

    def after_a_pause():
        time.sleep(0.1)
        return read_wall_clock()

    time.sleep(0.05)  # until the kernel stamps packets
    before = boottime_ms()
    _send(link, BEAT, QUIET)
    time.sleep(0.05)
    monkeypatch.setattr(time, "time_ns", after_a_pause)
    assert link.receive_quiet()[2] >= before - 2


def test_foreign_packet_goes_to_neither_socket(link: BoundLink) -> None:
    _send(link, BEAT, QUIET, magic=0x42)
    _send(link, BEAT, 0, magic=0x42)
    with pytest.raises(BlockingIOError):
        link.socket.recvfrom(9000)
    with pytest.raises(BlockingIOError):
        link.receive_quiet()


def test_an_address_that_another_daemon_has_is_refused(link: BoundLink) -> None:
    with pytest.raises(OSError, match="in use"):
        BoundLink(link.address)


LOCAL = """
import select, subprocess
from pcsx.daemon.io.link import BoundLink
from pcsx.ring.config import Address
from pcsx.ring.transport.packets import HEADER, MAGIC, WHOLE

for words in ("link set lo up", "link add eth7 type veth peer name eth8", "link set eth8 up",
              "link set eth7 up",
              "address add fe80::7/64 dev eth7 nodad", "address add fe80::8/64 dev eth7 nodad"):
    subprocess.run(["ip", *words.split()], check=True)
a, b = (BoundLink(Address(f"fe80::{n}%eth7", 5450)) for n in (7, 8))
data = HEADER.pack(MAGIC, WHOLE, 0, 0, 7, 9)
for _ in range(100):  # the interface may still be coming up
    a.send(data, Address("fe80::8%name-of-the-other-node", 5450))
    if select.select([b.socket], [], [], 0.1)[0]:
        break
got, source = b.socket.recvfrom(9000)
print(got == data, source[0])
"""


@pytest.mark.skipif(not shutil.which("ip"), reason="needs iproute2")
def test_a_link_may_be_on_a_link_local_address() -> None:
    unshare = ("unshare", "--net", "--map-root-user")
    if subprocess.run((*unshare, "true"), capture_output=True, check=False).returncode:
        pytest.skip("no network namespaces here")
    output = subprocess.check_output((*unshare, sys.executable, "-c", LOCAL), text=True)
    assert output == "True fe80::7\n"


def test_packets_that_are_sent_together_arrive_as_datagrams_of_their_own(link: BoundLink) -> None:
    heads = [HEADER.pack(MAGIC, DIRECT, 0, 0, 7, number) for number in range(43)]
    packets = [head.ljust(1200, b"x") for head in heads[:-1]] + heads[-1:]
    link.direct.settimeout(5)
    for sent in (packets, packets[:1], packets[:-1] * 2):  # the last are too many for one call
        send_all(link.socket, sent, link.address)
        assert [link.direct.recv(9000) for _ in sent] == sent
