"""What a standby lacks shows in comparison with the active node, and equal nodes give no alarm."""

import os

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519

from pcsx.daemon.io import service_setup
from pcsx.readiness.reports import collect_remarks
from tests.daemon.io.service_setup_support import WebServer, certificate
from tests.daemon.io.start_checks_support import AGENT, VALIDATES

HAPROXY = ("systemd", "", "haproxy")


@pytest.fixture
def server(tmp_path) -> WebServer:
    return WebServer(tmp_path)


@pytest.mark.parametrize(
    ("damage", "words"),
    [
        (lambda place: (place / "shop.pem").write_bytes(certificate(2001)), "has expired"),
        (lambda place: (place / "www").rmdir(), "document root"),
        (lambda place: (place / "health").chmod(0o644), "its health check program"),
    ],
)
def test_defect_is_a_warning_unless_all_nodes_have_it(server, damage, words):
    sound = server.check()
    damage(server.place)
    damaged = server.check()
    (remark,) = collect_remarks({"a": sound, "b": damaged})
    assert (remark.kind, remark.nodes) == ("risks", ("b",)) and words in remark.why
    assert (
        collect_remarks({"a": damaged, "b": damaged})
        == collect_remarks({"a": sound, "b": sound})
        == []
    )


def test_script_of_a_health_check_must_exist_but_need_not_be_executable(server):
    script = server.place / "health.sh"
    missing = server.check(f"'sh {script} --quick'")
    script.touch()
    (remark,) = collect_remarks({"a": server.check(f"'sh {script} --quick'"), "b": missing})
    assert str(script) in remark.why and remark.nodes == ("b",)


@pytest.mark.parametrize("key", ["mounts", "providers"])
def test_document_root_that_may_move_with_the_service_is_no_defect(server, key):
    needs = {key: (str(server.place / "www"),)}
    active = server.check(**needs)
    (server.place / "www").rmdir()
    reports = {"a": active, "b": server.check(**needs)}
    assert collect_remarks(reports) == []


def test_nginx_agent_that_misses_its_program_is_a_fault(server):
    server.program("resource.d/heartbeat/nginx", AGENT % (VALIDATES, "echo not found >&2; exit 5"))
    assert server.check()["faults"] == {"web": "not found"}


def test_full_run_directory_is_a_fault_of_servers_and_a_doubt_for_others(server, monkeypatch):
    full = os.statvfs_result((4096, 4096, 100, 0, 0, 100, 50, 50, 0, 255))
    monkeypatch.setattr(service_setup.os, "statvfs", lambda _path: full)
    assert "/run file system is full" in server.check()["faults"]["web"]
    server.agent("exit 0")
    assert server.report()["severities"] == {"web": "excused"}


@pytest.mark.parametrize(
    ("setting", "kinds"),
    [
        ("", ["faults"]),
        ("RuntimeDirectory=no-such", []),
        ("ExecStartPre={ path=/bin/sh ; argv[]=/bin/sh x ; ignore_errors=no }", ["unchecked"]),
    ],
)
def test_haproxy_needs_the_directory_of_its_socket(server, setting, kinds):
    config = server.place / "haproxy.cfg"
    program = server.place / "haproxy"
    config.write_text("global\n stats socket /run/no-such/admin.sock mode 660")
    server.program("haproxy", "#!/bin/sh\n")
    start = f"ExecStart={{ path={program} ; argv[]={program} -f {config} ; ignore_errors=no }}"
    server.program("systemctl", f"#!/bin/sh\necho 'LoadState=loaded\n{start}\n{setting}'")
    assert [*server.results(HAPROXY)] == kinds


def key_file(key, passphrase: bytes = b"") -> bytes:
    encryption = (
        serialization.BestAvailableEncryption(passphrase)
        if passphrase
        else serialization.NoEncryption()
    )
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption
    )


def tls_host(certificate_file: str, key: str = "", engine: str = "on") -> str:
    key_line = f"SSLCertificateKeyFile {key}\n" if key else ""
    directives = f"SSLEngine {engine}\nSSLCertificateFile {certificate_file}\n{key_line}"
    return f"<VirtualHost *:443>\n{directives}</VirtualHost>\n"


@pytest.mark.parametrize(
    ("config", "kind", "words"),
    [
        (tls_host("cert", "key") + tls_host("both"), "", ""),
        (tls_host("cert") + "SSLCertificateKeyFile key", "", ""),
        (tls_host("damaged", "key", engine="off"), "", ""),
        (tls_host("moving/cert", "key"), "", ""),
        (tls_host("both") + tls_host("renewed", "key"), "faults", "does not match"),
        (tls_host("cert", "other-type"), "faults", "does not match"),
        (tls_host("damaged", "key"), "faults", "is invalid"),
        (tls_host("cert", "damaged"), "faults", "is invalid"),
        (tls_host("cert", "encrypted"), "unchecked", "was not checked"),
        (tls_host("${SITE}", "key"), "unchecked", "was not checked"),
        (
            tls_host("cert") + "<IfDefine A>\nSSLCertificateKeyFile other-type\n</IfDefine>",
            "unchecked",
            "was not checked",
        ),
    ],
)
def test_apache_needs_certificates_that_match_their_keys(server, config, kind, words):
    key = ec.generate_private_key(ec.SECP256R1())
    place = server.place
    (place / "moving").mkdir()
    for name, content in {
        "cert": certificate(2100, key),
        "key": key_file(key),
        "both": certificate(2100, key) + key_file(key),
        "renewed": certificate(2100),
        "moving/cert": certificate(2100),
        "damaged": certificate(2100, key)[5:],
        "other-type": key_file(ed25519.Ed25519PrivateKey.generate()),
        "encrypted": key_file(key, b"secret"),
        "httpd.conf": config.encode(),
    }.items():
        (place / name).write_bytes(content)
    server.program("httpd", "#!/bin/sh\n")
    command = f"path={place}/httpd ; argv[]={place}/httpd -f {place}/httpd.conf ; ignore_errors=no"
    server.program("systemctl", f"#!/bin/sh\necho 'LoadState=loaded\nExecStart={{ {command} }}'")
    results = server.results(("systemd", "", "httpd"), mounts=(f"{place}/moving",))
    assert [*results] == [kind] * bool(kind) and words in results.get(kind, "")


def test_certificate_that_the_unit_might_generate_is_only_unverified(server):
    place = server.place
    (place / "cert").touch()
    server.program("httpd.conf", tls_host("cert"))
    server.program("httpd", "#!/bin/sh\n")
    command = f"path={place}/httpd ; argv[]={place}/httpd -f {place}/httpd.conf ; ignore_errors=no"
    prepare = "ExecStartPre={ path=/bin/sh ; argv[]=/bin/sh x ; ignore_errors=no }"
    properties = f"LoadState=loaded\nExecStart={{ {command} }}\n{prepare}"
    server.program("systemctl", f"#!/bin/sh\necho '{properties}'")
    assert [*server.results(("systemd", "", "httpd"))] == ["unchecked"]
