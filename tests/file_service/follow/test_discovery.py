"""Which files follow a resource."""

import os

import pytest

from pcsx.file_service.follow import discovery
from pcsx.file_service.follow.discovery import FileSearch, can_follow
from pcsx.readiness.machine.config_sources import list_named_paths
from pcsx.readiness.round_model import FileCoverage


@pytest.mark.parametrize(
    ("line", "paths"),
    [
        ("tls /etc/ssl/shop/a.crt /srv/a.key", ["/etc/ssl/shop/a.crt", "/srv/a.key"]),
        ("include /etc/nginx/conf.d/*.conf;", ["/etc/nginx/conf.d/*.conf"]),
        ("EnvironmentFile=-/etc/default/shop", ["/etc/default/shop"]),
        ('crt "/etc/haproxy/certs/"', ["/etc/haproxy/certs"]),
        ("# key /etc/shop/unused.key", []),
        ("url https://example.org/etc/a.conf ${HOME}/a/b.conf", []),
        ("/var/lib/shop/orders.json /srv/www/index.html /etc/shop/cache.db /var/log/a.conf", []),
        ("/etc/shadow /etc/resolv.conf /etc/ssh/sshd_config /etc/pcsx/a.key /usr/lib/a.conf", []),
        ("/etc/ssl/certs /etc/ssl/certs/ca-certificates.crt /etc/shop/../shadow", []),
        ("/etc/shop.token /etc/timezone /var/lib/shop/state.yaml", ["/etc/shop.token"]),
        ("/run/secrets/a.key /opt/pcsx-releases/shop/1/a.conf", []),
    ],
)
def test_only_keys_and_settings_are_taken_from_a_file(line, paths):
    assert list_named_paths(line.encode()) == paths


def search(place, **options) -> list[str]:
    files = FileSearch(FileCoverage((f"{place}/etc",), **options)).files
    return sorted(os.path.relpath(path, place) for path in files)


@pytest.fixture
def place(tmp_path):
    for name in ("etc", "live", "archive"):
        (tmp_path / name).mkdir(mode=0o755)
    (tmp_path / "etc/main.conf").write_text(f"certificate {tmp_path}/live/*.pem")
    (tmp_path / "live/cert.pem").symlink_to("../archive/cert2.pem")
    for name in ("cert1.pem", "cert2.pem"):
        (tmp_path / "archive" / name).write_text(name)
    return tmp_path


def test_named_link_and_its_target_are_found_but_no_data(place):
    os.mkfifo(place / "etc/pipe")
    (place / "etc/loop").symlink_to(place / "etc")
    (place / "etc/server.log").write_text("a")
    (place / "etc/plugin").write_text("\x7fELF")
    (place / "etc/dump").write_bytes(bytes(discovery.UNNAMED_BYTES_MAX + 1))
    assert search(place) == ["archive/cert2.pem", "etc/main.conf", "live/cert.pem"]


def test_ignored_files_and_volumes_are_left_out(place):
    assert search(place, ignored=("*.pem",)) == ["etc/main.conf"]
    assert search(place, moving=(f"{place}/live",)) == ["etc/main.conf"]


def test_link_to_a_directory_does_not_lead_into_the_machines_files(place):
    (place / "etc/system").symlink_to("/etc")
    assert can_follow(f"{place}/etc/system/shop.conf", FileCoverage())
    assert not can_follow(f"{place}/etc/system/shadow", FileCoverage())


def test_files_beyond_the_limit_are_reported(place, monkeypatch):
    monkeypatch.setattr(discovery, "FILES_MAX", 1)
    (failure,) = FileSearch(FileCoverage((f"{place}/etc",))).failures
    assert "cert.pem is beyond the limit" in failure


def test_certificate_brings_what_certbot_needs_to_renew_it(place):
    top = place / "letsencrypt"
    files = {
        "renewal/shop.conf": "[renewalparams]\naccount = a1\n",
        "accounts/acme.example.org/directory/a1/private_key.json": "{}",
        "renewal-hooks/deploy/reload": "systemctl reload nginx",
        "live/shop/cert.pem": None,
        "live/shop/fullchain.pem": None,
        "archive/shop/cert2.pem": "",
        "archive/shop/fullchain2.pem": "",
    }
    unrelated = {"renewal/mail.conf": "", "accounts/acme.example.org/directory/b2/meta.json": ""}
    for name, content in (files | unrelated).items():
        (top / name).parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        if content is None:
            (top / name).symlink_to(f"../../archive/shop/{(top / name).stem}2.pem")
        else:
            (top / name).write_text(content)

    (place / "etc/main.conf").write_text(f"certificate {top}/live/shop/fullchain.pem")
    assert search(place) == ["etc/main.conf", *sorted(f"letsencrypt/{name}" for name in files)]
