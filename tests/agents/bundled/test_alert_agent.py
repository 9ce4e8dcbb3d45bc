"""The agents `mail` and `webhook` deliver a message as text, and show no secret."""

import io
import ipaddress
import json
import ssl
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from email import message_from_bytes, policy
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from pcsx.agents.bundled import alert_agent
from pcsx.agents.bundled.alert_agent import DeliveryError, post, send_mail
from pcsx.daemon.alerts.incident_message import incident_message
from pcsx.daemon.executor.alerts import DEFERRED, REFUSED, REJECTED
from pcsx.daemon.history.operation_events import recorded
from pcsx.daemon.state.event_history import HistoryEvent, ResourceDowntime
from tests.rigs.receivers import Hook, Smtp, receiving

REASON = "<!channel> [ä](http://x) *&*\r\nBcc: eve@example.com\n.\n{0}"


def message(count: int = 1) -> dict:
    failure = HistoryEvent("", 1000, "failure", "start", "n1", reason=recorded(REASON * count))
    events = [replace(failure, resource=f"web{n or ''}", result=(1, 0, 0)) for n in range(count)]
    down = {each.resource: ResourceDowntime(1000, "n1", True) for each in events}
    problem = {"severity": "critical", "text": "web does not run." * count, "next": "pcsx why web"}
    return incident_message("7.c", "shop <&>", events, down, [problem] * count, 61_000)


@pytest.fixture(autouse=True)
def no_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("no_proxy", "*")


def certificate(path: Path) -> ssl.SSLContext:
    """Write a certificate for 127.0.0.1 to *path*; return the context of its server."""
    key = ec.generate_private_key(ec.SECP256R1())
    now = datetime.now(UTC)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "test")])
    address = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))])
    builder = x509.CertificateBuilder(
        name,
        name,
        key.public_key(),
        1,
        now.replace(tzinfo=None) - timedelta(days=1),
        now.replace(tzinfo=None) + timedelta(days=1),
    )
    signed = builder.add_extension(address, critical=False).sign(key, hashes.SHA256())
    pem = serialization.Encoding.PEM
    form = serialization.PrivateFormat.PKCS8
    private = key.private_bytes(pem, form, serialization.NoEncryption())
    path.write_bytes(signed.public_bytes(pem) + private)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(path)
    return context


def test_a_mail_has_all_parts_and_an_agents_words_stay_text():
    with receiving(Smtp) as server:
        send_mail({"server": server.place}, "Ops <a@example.com>, b@example.com", message())
    ((recipients, mail),) = server.received
    assert recipients == ["a@example.com", "b@example.com"] and "Bcc" not in mail
    assert mail["Subject"] == "[critical] shop <&>: start of web failed on n1; web is not running"
    assert mail["Message-ID"] == "<7.c@pcsx.invalid>"
    for words in (recorded(REASON), "web has been down for 60.0 s", "Run: pcsx why web"):
        assert words in mail.get_content()


@pytest.mark.parametrize("password", ["hush", "Grüße"])
def test_a_password_goes_only_to_a_server_that_is_trusted(tmp_path: Path, password: str):
    (tmp_path / "password").write_text(f"{password}\n")
    with receiving(Smtp) as server:
        options = {"server": server.place, "tls": "starttls", "user": "me", "to": "a@example.com"}
        options["password_file"] = str(tmp_path / "password")
        with pytest.raises(DeliveryError, match="does not offer STARTTLS"):
            send_mail(options, "", message())
        server.tls = certificate(tmp_path / "ca.pem")
        with pytest.raises(DeliveryError, match="certificate is not trusted"):
            send_mail(options, "", message())
        options["ca_file"] = str(tmp_path / "ca.pem")
        with pytest.raises(DeliveryError, match="535 wrong password"):
            send_mail(options, "", message())
        server.account = f"me:{password}"
        send_mail(options, "", message())
    assert len(server.received) == 1


def test_a_refused_address_is_a_failure():
    with receiving(Smtp) as server:
        with pytest.raises(DeliveryError, match="550 no such user"):
            send_mail({"server": server.place}, "nobody@example.com", message())
        with pytest.raises(DeliveryError, match="no address is configured"):
            send_mail({"server": server.place}, "", message())


def test_sendmail_gets_addresses_that_are_no_options(tmp_path: Path):
    program = tmp_path / "sendmail"
    with pytest.raises(DeliveryError, match='install it, or set the "server" option'):
        send_mail({"sendmail": str(program)}, "root", message())
    program.write_text(f'#!/bin/sh\necho "$@" >{tmp_path}/words\ncat >{tmp_path}/mail\n')
    program.chmod(0o755)
    send_mail(
        {"sendmail": str(program), "from": "HA <ha@example.com>"}, "-x@example.com", message()
    )
    assert (tmp_path / "words").read_text() == "-i -f ha@example.com -- -x@example.com\n"
    mail = message_from_bytes((tmp_path / "mail").read_bytes(), policy=policy.default)
    assert "What failed:" in mail.get_content()


def posted(form: str, count: int) -> dict:
    with receiving(Hook) as server:
        options = {"secret_url": f"http://{server.place}/hush?sig=1", "format": form, "token": "t"}
        post(options, "", message(count))
    ((path, headers, body),) = server.received
    assert (path, headers["Content-Type"]) == ("/hush?sig=1", "application/json")
    assert headers["Authorization"] == "Bearer t"
    return body


def test_json_has_the_facts_and_the_text():
    body = posted("json", 1)
    assert body["away"] == [{"resource": "web", "node": "", "away_ms": 60_000, "runs": False}]
    assert body["schema"] == "pcsx-incident/1" and recorded(REASON) in body["text"]


@pytest.mark.parametrize("count", [1, 200])
def test_slack_gets_plain_text_within_its_limits(count: int):
    body = posted("slack", count)
    assert body["text"].startswith("shop &lt;&amp;&gt;: ") and body["mrkdwn"] is False
    assert [block["type"] for block in body["blocks"]] == ["header"] + ["section"] * 3
    for block in body["blocks"]:
        assert block["text"]["type"] == "plain_text"
        assert 0 < len(block["text"]["text"]) <= (150 if block["type"] == "header" else 3000)


@pytest.mark.parametrize("count", [1, 200])
def test_teams_gets_a_card_without_markdown_within_its_limit(count: int):
    body = posted("teams", count)
    (attachment,) = body["attachments"]
    assert body["type"] == "message" and len(json.dumps(body)) < 20_000
    assert attachment["contentType"] == "application/vnd.microsoft.card.adaptive"
    runs = [run for block in attachment["content"]["body"] for run in block["inlines"]]
    assert {run["type"] for run in runs} == {"TextRun"}
    assert "What remains to be done" in [run["text"] for run in runs]


@pytest.mark.parametrize(
    ("status", "path", "words"),
    [(302, "hush", "status 302"), (500, "hush", "status 500"), (200, "hush now", "invalid URL")],
)
def test_a_failure_names_the_host_and_not_the_url(status: int, path: str, words: str):
    with receiving(Hook) as server, pytest.raises(DeliveryError, match=words) as caught:
        server.status = status
        post({"secret_url": f"http://me:hush@{server.place}/{path}"}, "", message())
    assert server.place in str(caught.value) and "hush" not in str(caught.value)
    assert len(server.received) <= 1


@pytest.mark.parametrize("separator", "/?#")
@pytest.mark.parametrize("start", ["hush", "1"])
def test_password_that_ends_the_host_is_not_shown(separator: str, start: str):
    url = f"http://localhost:{start}{separator}hush@127.0.0.1:1/"
    with pytest.raises(DeliveryError) as caught:
        post({"secret_url": url}, "", message())
    assert "hush" not in str(caught.value) and "localhost" not in str(caught.value)


@pytest.mark.parametrize(
    ("code", "status"), [(400, REJECTED), (403, REFUSED), (429, DEFERRED), (503, DEFERRED)]
)
def test_http_error_is_permanent_or_temporary(code: int, status: int):
    with receiving(Hook) as server, pytest.raises(DeliveryError) as caught:
        server.status = code
        post({"secret_url": f"http://{server.place}/"}, "", message())
    assert caught.value.status == status


def test_only_the_deferred_address_is_tried_again(monkeypatch, capfd):
    def run_agent(to: str, done: list[str]) -> tuple[int, list[str]]:
        order = {"options": {"server": server.place}, "recipient": to, "message": message()}
        text = json.dumps(order | {"done": done}).encode()
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(text)))
        return alert_agent.main(), capfd.readouterr().out.split()

    monkeypatch.setattr("sys.argv", ["alert_agent", "mail"])
    with receiving(Smtp) as server:
        assert run_agent("a@x, later@x, nobody@x", []) == (DEFERRED, ["a@x", "nobody@x"])
        assert run_agent("a@x, b@x, nobody@x", ["a@x", "nobody@x"]) == (0, [])
        assert run_agent("outside@x", []) == (REFUSED, [])
    assert [recipients for recipients, _ in server.received] == [["a@x"], ["b@x"]]


def test_encoded_word_in_the_title_adds_no_header():
    title = "a =?utf-8?q?b=0D=0AX-Injected:_c?="
    with receiving(Smtp) as server:
        send_mail({"server": server.place}, "a@example.com", message() | {"title": title})
    assert "X-Injected" not in server.received[0][1]


def test_password_outside_ascii_works_with_auth_login():
    with receiving(Smtp) as server:
        server.mechanism = "LOGIN"
        server.account = "me:Grüße"
        send_mail({"server": server.place, "user": "me", "password": "Grüße"}, "a@x", message())
    assert len(server.received) == 1


def test_title_names_the_health_check_and_the_problem_that_remains():
    failure = HistoryEvent("", 1, "failure", "asyncmon", "n1", "web", "HTTP 503", result=(1, 0, 0))
    problem = HistoryEvent(
        "", 2, "cluster", "problem", reason="The failover drill failed: HTTP 503"
    )
    title = incident_message("1", "prod", [failure, problem], {}, [], 3)["title"]
    assert title == "prod: health check of web failed on n1; the failover drill failed"


def send_with_login(mechanisms: str, password: str = "hush") -> int:
    """Return how many mails arrive at a server that offers *mechanisms*."""
    with receiving(Smtp) as server:
        server.mechanism = mechanisms
        server.account = "me:hush"
        send_mail({"server": server.place, "user": "me", "password": password}, "a@x", message())
    return len(server.received)


@pytest.mark.parametrize("mechanisms", ["PLAIN", "LOGIN", "CRAM-MD5", "GSSAPI CRAM-MD5 LOGIN"])
def test_login_works_with_each_mechanism(mechanisms: str):
    assert send_with_login(mechanisms) == 1
    with pytest.raises(DeliveryError, match="535"):
        send_with_login(mechanisms, "wrong")


def test_login_without_md5_uses_another_mechanism(monkeypatch: pytest.MonkeyPatch):
    def refuse(*_: object, **__: object) -> None:
        raise ValueError("[digital envelope routines] unsupported")

    monkeypatch.setattr("hmac.HMAC.__init__", refuse)
    assert send_with_login("CRAM-MD5 PLAIN") == send_with_login("CRAM-MD5 LOGIN") == 1
    with pytest.raises(DeliveryError, match="535"):
        send_with_login("CRAM-MD5 PLAIN", "wrong")
    with pytest.raises(DeliveryError, match=r"it offers CRAM-MD5\); enable PLAIN or LOGIN"):
        send_with_login("CRAM-MD5")


def test_address_that_is_refused_with_552_is_retried():
    with receiving(Smtp) as server, pytest.raises(DeliveryError) as raised:
        send_mail({"server": server.place}, "a@x, surplus@x", message())
    assert (raised.value.status, raised.value.done) == (DEFERRED, ["a@x"])
