"""The API client keeps the token safe, and tells a refusal from a missing answer."""

import shutil
import socket
import threading
from contextlib import closing

import pytest

from pcsx.services.hetzner.agent.api import HetznerApi, HetznerError, NoApiAnswer, TokenRejected
from pcsx.services.hetzner.agent.project import HetznerProject
from tests.rigs.hetzner.cloud import TOKEN
from tests.rigs.hetzner.server import StandIn, create_certificate


def connect(url, token=TOKEN, **options):
    return closing(HetznerProject(HetznerApi(url, token, patience_s=0, **options)))


@pytest.mark.parametrize(
    "url",
    [
        "",
        "http://192.0.2.1/v1",
        "http://api.invalid",
        "ftp://127.0.0.1",
        "https://a:b",
        "https://a b",
    ],
)
def test_unsafe_or_invalid_url_is_refused_before_connecting(url):
    with pytest.raises(HetznerError, match="must have the form"):
        HetznerApi(url, TOKEN, patience_s=0)


@pytest.mark.parametrize("token", ["", "secret\nX: y", "secret word", "secrét"])
def test_malformed_token_is_refused_without_being_quoted(cloud, token):
    with pytest.raises(TokenRejected) as caught:
        HetznerApi(cloud.url, token, patience_s=0)
    assert "secr" not in str(caught.value)


def test_token_in_an_error_of_the_api_is_hidden(cloud):
    api = HetznerApi(cloud.url, TOKEN, patience_s=0)
    assert api.describe({"code": "x", "message": f"bad\n{TOKEN}"}) == "bad ******** (x)"


@pytest.mark.skipif(not shutil.which("openssl"), reason="needs openssl")
def test_token_is_sent_only_to_a_trusted_certificate(cloud, tmp_path, monkeypatch):
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    certificate = create_certificate(tmp_path, "127.0.0.1")

    with StandIn(cloud, certificate=certificate) as stand_in:
        with connect(stand_in.url) as project, pytest.raises(HetznerError, match="ca-certificates"):
            project.check_token()
        assert cloud.requests == []

        monkeypatch.setenv("SSL_CERT_FILE", str(certificate))
        with connect(stand_in.url) as project:
            project.check_token()
        assert len(cloud.requests) == 1


def test_proxy_is_asked_for_a_tunnel_and_sees_no_token(monkeypatch):
    received = []

    def refuse(proxy):
        with proxy.accept()[0] as client, client.makefile("rb") as lines:
            received.extend(iter(lines.readline, b"\r\n"))
            client.sendall(b"HTTP/1.1 403 No\r\n\r\n")

    with socket.create_server(("127.0.0.1", 0)) as proxy:
        threading.Thread(target=refuse, args=(proxy,), daemon=True).start()
        monkeypatch.setenv("https_proxy", f"http://me:pw@127.0.0.1:{proxy.getsockname()[1]}")
        monkeypatch.setenv("no_proxy", "")
        with connect("https://api.invalid/v1") as project, pytest.raises(NoApiAnswer):
            project.check_token()

    request = b"".join(received)
    assert request.startswith(b"CONNECT api.invalid:443") and b"Basic bWU6cHc=" in request
    assert TOKEN.encode() not in request


def test_hanging_api_is_a_missing_answer(cloud):
    cloud.faults.away = "hang"
    with connect(cloud.url, timeout_s=0.05) as project, pytest.raises(NoApiAnswer):
        project.check_token()


def test_every_page_is_read(cloud):
    cloud.faults.page_size = 1
    with connect(cloud.url) as project:
        assert [server["name"] for server in project.list_servers()] == ["other", "n1", "n2"]
