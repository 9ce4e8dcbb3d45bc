"""Helpers that `test_service_setup.py` shares with other tests."""

from datetime import datetime

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from pcsx.readiness.round_model import Activity, CheckCache
from tests.daemon.io.start_checks_support import AGENT, VALIDATES, Machine

NGINX = ("ocf", "heartbeat", "nginx")


def certificate(last_year: int, key=None) -> bytes:
    key = key or ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([])
    period = (datetime(2000, 1, 1), datetime(last_year, 1, 1))  # noqa: DTZ001
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, *period)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


class WebServer(Machine):
    def __init__(self, place) -> None:
        super().__init__(place)
        self.program("nginx", "#!/bin/sh\n")
        self.program("health", "#!/bin/sh\n")
        self.program("resource.d/heartbeat/nginx", AGENT % (VALIDATES, "exit 2"))
        self.program("nginx.conf", "include sites/*;")
        self.program("sites/shop", f"listen 81; ssl_certificate shop.pem; root {place}/www;")
        (place / "www").mkdir()
        (place / "shop.pem").write_bytes(certificate(2100))

    def check(self, command: str = "health", **more) -> dict:
        self.passed = CheckCache()
        params = (("configfile", str(self.place / "nginx.conf")),)
        checks = (("#check-of-web.1", f"-- {command}"),)
        is_running = Activity(frozenset(["web"]))  # so that no port is tried
        return self.report(NGINX, is_running, params=params, health_checks=checks, **more)
