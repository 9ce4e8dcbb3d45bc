"""Real certbot and nginx, with Pebble as the lab's own CA. Each test builds on the one before."""

import json
import shutil
from collections.abc import Iterator

import pytest

from tests.live.cluster import PCSX, SERVICE, Cluster
from tests.live.lab import Lab, Machine, Ran, until
from tests.live.systemd import SystemdMachine

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(
        not all(map(shutil.which, ("certbot", "pebble", "nginx"))),
        reason="needs certbot, pebble and nginx",
    ),
]

LIVE = "/etc/letsencrypt/live/shop.test"
SITE = "/etc/nginx/sites-available/default"
PLAIN = "server { listen 80; root /var/www/html; }"
SECURE = f"""server {{
    listen 443 ssl;
    ssl_certificate {LIVE}/fullchain.pem;
    ssl_certificate_key {LIVE}/privkey.pem;
}}"""
PEBBLE = {
    "listenAddress": ":14000",
    "certificate": "/rig/ca.pem",
    "privateKey": "/rig/ca.key",
    "httpPort": 80,
}
FORCED = "renew --force-renewal --no-random-sleep-on-renew"


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    """nginx can run on n1 and n2. The CA is on n3."""
    with Lab(3, SystemdMachine) as lab:
        cluster = Cluster(lab)
        for machine in lab.machines:
            machine.put(SITE, PLAIN.encode())
        cluster.form("wan")
        start_ca(lab)

        cluster.pcsx("property set stonith-enabled=false")
        cluster.pcsx(f"recipe app web unit=nginx ip={SERVICE} port=80 nodes=n1,n2 --wait")
        yield cluster


def start_ca(lab: Lab) -> None:
    ca = lab["n3"]
    ca.put("/rig/pebble.json", json.dumps({"pebble": PEBBLE}).encode())
    ca.run(
        "openssl req -x509 -newkey rsa:2048 -nodes -keyout /rig/ca.key -out /rig/ca.pem "
        f"-subj /CN=pebble -addext subjectAltName=IP:{ca.address}"
    )
    for machine in lab.machines:
        machine.put("/root/ca.pem", ca.path("/rig/ca.pem").read_bytes())

    ca.run(f"systemd-run pebble-challtestsrv -defaultIPv4 {SERVICE} -defaultIPv6 '' -http01 ''")
    ca.run(
        "systemd-run -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 "
        "pebble -config /rig/pebble.json -dnsserver 127.0.0.1:8053"
    )
    until(lambda: ":14000" in ca.run("ss -ltn").out, 30, "the CA is listening")


def certbot(cluster: Cluster, words: str, *, check: bool = True) -> Ran:
    server = f"--server https://{cluster.lab['n3'].address}:14000/dir"
    # Debian's certbot fails with the newer libraries that pip may have installed.
    variables = "PYTHONPATH=/usr/lib/python3/dist-packages REQUESTS_CA_BUNDLE=/root/ca.pem"
    line = f"{variables} certbot {words} --non-interactive {server}"
    return find_active(cluster).run(line, check=check)


def list_running(cluster: Cluster) -> list[Machine]:
    machines = (machine for machine in cluster.lab.machines if machine.is_on)
    return [machine for machine in machines if machine.run("pidof nginx", check=False).status == 0]


def find_active(cluster: Cluster) -> Machine:
    until(lambda: list_running(cluster), 90, "nginx is running")
    (active,) = list_running(cluster)
    return active


def read_serial(machine: Machine) -> str:
    return machine.run(f"openssl x509 -noout -serial -in {LIVE}/cert.pem").out


def expect_served(cluster: Cluster, serial: str) -> None:
    line = f"timeout 3 openssl s_client -connect {SERVICE}:443 | openssl x509 -noout -serial"
    until(lambda: cluster.lab["n3"].run(line, check=False).out == serial, 90, "the certificate")


def test_first_certificate_follows_a_move_and_can_be_renewed_there(cluster: Cluster):
    account = "--agree-tos --register-unsafely-without-email"
    reload = "--deploy-hook 'systemctl reload nginx'"
    certbot(cluster, f"certonly --webroot -w /var/www/html -d shop.test {account} {reload}")
    first = find_active(cluster)
    first.put(SITE, f"{PLAIN}\n{SECURE}".encode())
    first.run("systemctl reload nginx")
    issued = read_serial(first)

    cluster.pcsx(f"resource move web {'n2' if first.name == 'n1' else 'n1'} --wait")
    cluster.pcsx("resource clear web")
    assert find_active(cluster) is not first
    expect_served(cluster, issued)

    certbot(cluster, FORCED)
    renewed = read_serial(find_active(cluster))
    assert renewed != issued
    expect_served(cluster, renewed)


@pytest.mark.parametrize("has_port", [False, True])
def test_hooks_that_stop_and_start_nginx_leave_one_copy(cluster: Cluster, has_port: bool):
    """Either nginx or certbot's own server is the first to bind the port again."""
    active = find_active(cluster)
    if has_port:
        hold = "timeout 15 python3 -m http.server 80"
        paused = f"{PCSX} resource unmanage web-server; systemctl stop nginx"
        active.run(f"{paused}; {hold} & sleep 2; {PCSX} resource manage web-server; wait")
        active.run("systemctl start nginx", check=False)
    else:
        hooks = "--pre-hook 'systemctl stop nginx' --post-hook 'systemctl start nginx'"
        certbot(cluster, f"{FORCED} --standalone {hooks}", check=False)

    expect_served(cluster, read_serial(active))
    assert find_active(cluster).holds(SERVICE)
    cluster.pcsx("resource cleanup --wait")


def test_renewed_certificate_survives_a_power_failure(cluster: Cluster):
    certbot(cluster, f"{FORCED} --webroot -w /var/www/html --pre-hook true --post-hook true")
    active = find_active(cluster)
    renewed = read_serial(active)
    listing = "resource copy-config web --list"
    until(lambda: "fullchain.pem  (staged" in cluster.pcsx(listing).out, 60, "it is staged")

    active.power_off()
    expect_served(cluster, renewed)
