"""The kernel's list of the connections to a port."""

from __future__ import annotations

import socket
import time

import pytest

from pcsx.daemon.io import tcp_peers
from pcsx.daemon.io.tcp_peers import peers_of
from pcsx.errors import Failed


def test_only_connections_to_the_given_address_are_listed():
    with socket.create_server(("127.0.0.2", 0)) as server:
        port = server.getsockname()[1]
        with (
            socket.create_server(("127.0.0.3", port)),
            socket.create_connection(("127.0.0.2", port), source_address=("127.0.0.12", 0)),
            socket.create_connection(("127.0.0.3", port), source_address=("127.0.0.13", 0)),
        ):
            assert [peer.host for peer in peers_of("127.0.0.2", port)] == ["127.0.0.12"]
            for any_address in ("", "0.0.0.0"):
                assert {"127.0.0.12", "127.0.0.13"} <= {p.host for p in peers_of(any_address, port)}


@pytest.mark.parametrize("host", ["127.0.0.2", "::1"])
def test_silence_lasts_until_the_peer_sends_data(host):
    try:
        server = socket.create_server((host, 0), family=socket.getaddrinfo(host, 0)[0][0])
    except OSError:
        pytest.skip(f"this machine has no address {host}")
    port = server.getsockname()[1]
    with (
        server,
        socket.create_connection((host, port), source_address=(host, 0)) as client,
        server.accept()[0] as accepted,
    ):
        time.sleep(0.3)
        accepted.sendall(b"a reply, which the peer's kernel acknowledges")
        client.recv(100)
        (silent,) = peers_of(host, port)
        assert silent.host == host and 250 < silent.silent_ms < 60_000
        began = time.monotonic()
        client.sendall(b"ping")
        accepted.recv(100)
        (heard,) = peers_of(host, port)
        assert heard.silent_ms < (time.monotonic() - began) * 1000 + 50


def test_refusal_by_the_kernel_is_not_taken_for_an_empty_list(monkeypatch):
    monkeypatch.setattr(tcp_peers, "_SOCK_DIAG_BY_FAMILY", 99)
    with pytest.raises(Failed, match="cannot list the connections to port 5451"):
        peers_of("127.0.0.2", 5451)
