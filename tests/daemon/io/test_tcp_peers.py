"""The kernel's list of the connections to a server."""

import socket

import pytest

from pcsx.daemon.io import tcp_peers
from pcsx.daemon.io.tcp_peers import peers_of
from pcsx.daemon.witness.dependents import TcpPeer
from pcsx.errors import Failed


def test_only_connections_to_the_given_server_are_listed():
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
            with pytest.raises(Failed, match="nothing is listening"):
                peers_of("127.0.0.99", port)


def test_server_on_all_addresses_has_all_its_peers_whichever_address_is_given():
    with socket.socket() as server:
        server.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")
        server.bind(("", 0))
        server.listen()
        port = server.getsockname()[1]
        with socket.create_connection(("127.0.0.2", port)) as client:
            assert list(peers_of("localhost", port)) == [TcpPeer(*client.getsockname())]


@pytest.mark.parametrize("host", ["127.0.0.2", "::1"])
def test_bytes_are_counted_only_in_the_direction_of_the_server(host):
    try:
        server = socket.create_server((host, 0), family=socket.getaddrinfo(host, 0)[0][0])
    except OSError:
        pytest.skip(f"this machine has no address {host}")
    port = server.getsockname()[1]
    with server, socket.create_connection((host, port)) as client, server.accept()[0] as accepted:
        peer = TcpPeer(*client.getsockname()[:2])
        before = peers_of(host, port)[peer]
        client.sendall(b"ping")
        accepted.sendall(accepted.recv(100) * 2)
        client.recv(100)
        assert peers_of(host, port) == {peer: before + 4}


def test_refusal_by_the_kernel_is_not_taken_for_an_empty_list(monkeypatch):
    monkeypatch.setattr(tcp_peers, "_SOCK_DIAG_BY_FAMILY", 99)
    with pytest.raises(Failed, match="cannot list the connections to port 5451"):
        peers_of("127.0.0.2", 5451)
