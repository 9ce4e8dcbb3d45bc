"""With stock agents and servers, no realistic fault of a standby counts as checked or tested."""

import shutil
from typing import NamedTuple

import pytest

from tests.live import systemd
from tests.live.cluster import NGINX, Cluster
from tests.live.lab import NET, Lab, Machine, until

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(
        not (systemd.is_there() and shutil.which("apache2") and shutil.which("haproxy")),
        reason="needs systemd, apache2 and haproxy: .ci/install-live",
    ),
]

HAPROXY = f"""global
    chroot /var/lib/haproxy
    user haproxy
defaults
    mode http
    timeout connect 1s
    timeout client 1s
    timeout server 1s
frontend front
    bind {NET}.201:8081
    monitor-uri /up
"""
APP = """[Unit]
Requires=helper.service
[Service]
User=app
WorkingDirectory=/srv/app
EnvironmentFile=/etc/app.env
ExecStart=/usr/local/bin/app --config=/etc/app.yaml
"""
FILES = {
    "/etc/haproxy/haproxy.cfg": HAPROXY,
    "/etc/nginx/own.conf": NGINX.replace("listen 80", "listen 8080"),
    "/etc/systemd/system/app.service": APP,
    "/etc/systemd/system/helper.service": "[Service]\nExecStart=/bin/sleep infinity\n",
    "/etc/app.env": "MODE=live\n",
    "/etc/app.yaml": "",
}
PREPARE = """set -e
mkdir -p /srv/disk /srv/data /srv/app /etc/pcsx/ready
useradd --system app
printf '#!/bin/sh\\nexec sleep infinity\\n' >/usr/local/bin/app; chmod +x /usr/local/bin/app
ip link add eth1 type veth peer name cable; ip link set eth1 up; ip link set cable up
ip route add 10.78.0.100 dev eth0  # a service is tested only once the other node has reached it
systemctl disable apache2 haproxy nginx; systemctl daemon-reload
"""
RESOURCES = (
    "fs ocf:heartbeat:Filesystem device=/srv/disk directory=/srv/data fstype=none options=bind "
    "--group website",
    "vip ocf:heartbeat:IPaddr2 ip=10.78.0.100 cidr_netmask=24 nic=eth1 --group website",
    "apache ocf:heartbeat:apache --group website",
    "nginx ocf:heartbeat:nginx configfile=/etc/nginx/own.conf op monitor interval=10s",
    f"front-vip ocf:heartbeat:IPaddr2 ip={NET}.201 cidr_netmask=24 --group proxy",
    "haproxy systemd:haproxy --group proxy",
    "app systemd:app",
)
SERVICES = ("website", "nginx", "proxy", "app")


class Fault(NamedTuple):
    service: str
    cause: str
    repair: str
    words: str
    """A part of the reason in the status."""


def hidden(service: str, path: str, words: str) -> Fault:
    reload = "; systemctl daemon-reload" * path.endswith(".service")
    return Fault(service, f"mv {path} /srv/kept{reload}", f"mv /srv/kept {path}{reload}", words)


def edited(service: str, path: str, script: str, words: str) -> Fault:
    return Fault(service, f"sed -i.kept '{script}' {path}", f"mv {path}.kept {path}", words)


def taken(service: str, port: int) -> Fault:
    listen = f"import socket, time; s = socket.create_server(('', {port})); time.sleep(600)"
    cause = (
        f'systemd-run --unit=other python3 -c "{listen}"; '
        f"until ss -ltn | grep -q ':{port} '; do sleep 0.1; done"
    )
    return Fault(service, cause, "systemctl stop other", f"port {port} is in use")


APACHE_SITE = "/etc/apache2/sites-available/000-default.conf"
NGINX_CONF = "/etc/nginx/own.conf"
HAPROXY_CFG = "/etc/haproxy/haproxy.cfg"
FAULTS = (
    edited("website", APACHE_SITE, "1i Bogus on", "Invalid command 'Bogus'"),
    hidden("website", "/usr/lib/apache2/modules/mod_alias.so", "mod_alias.so"),
    hidden("website", "/var/log/apache2", "/var/log/apache2"),
    hidden("website", "/usr/sbin/apache2", "not"),
    edited(
        "website",
        "/etc/apache2/ports.conf",
        f"1i Listen {NET}.1:81",
        "is not assigned to this node",
    ),
    taken("website", 80),
    hidden("website", "/srv/disk", "its source /srv/disk does not exist"),
    Fault("website", "rmdir /srv/data; touch /srv/data", "rm /srv/data", "is not a directory"),
    Fault("website", "ip link set cable down", "ip link set cable up", "eth1 has no carrier"),
    Fault(
        "website",
        "ip link set eth1 down; ip link set eth1 name ens4",
        "ip link set ens4 name eth1; ip link set eth1 up",
        "eth1 does not exist",
    ),
    hidden("website", "/usr/lib/ocf/resource.d/heartbeat/Filesystem", "is not installed"),
    edited("nginx", NGINX_CONF, "s/events/evnts/", 'unknown directive "evnts"'),
    edited(
        "nginx",
        NGINX_CONF,
        "s,access_log off,ssl_certificate /etc/no.pem; ssl_certificate_key /etc/no.key,",
        "no.pem",
    ),
    hidden("nginx", NGINX_CONF, NGINX_CONF),
    taken("nginx", 8080),
    Fault(
        "nginx",
        "printf '#!/bin/sh\\nsleep 60' >/etc/pcsx/ready/nginx; chmod +x /etc/pcsx/ready/nginx",
        "rm /etc/pcsx/ready/nginx",
        "did not finish",
    ),
    edited("proxy", HAPROXY_CFG, "s/monitor-uri/monitor-url/", "unknown keyword"),
    edited("proxy", HAPROXY_CFG, "s/user haproxy/user nobody-here/", "nobody-here"),
    hidden("proxy", "/var/lib/haproxy", "/var/lib/haproxy does not exist"),
    taken("proxy", 8081),
    Fault("proxy", "systemctl mask haproxy", "systemctl unmask haproxy", "masked"),
    hidden("app", "/etc/systemd/system/app.service", "app.service is not installed"),
    hidden("app", "/etc/systemd/system/helper.service", "requires helper.service"),
    Fault("app", "chmod -x /usr/local/bin/app", "chmod +x /usr/local/bin/app", "not executable"),
    Fault("app", "userdel app", "useradd --system app", "its user app does not exist"),
    hidden("app", "/srv/app", "/srv/app does not exist"),
    hidden("app", "/etc/app.env", "/etc/app.env is installed when the service starts"),
    hidden("app", "/etc/app.yaml", "/etc/app.yaml is installed when the service starts"),
)


def answers(cluster: Cluster) -> dict[str, dict]:
    """Return the row of each service's only standby."""
    services = cluster.status().get("reserve", {}).get("services", ())
    return {
        service["service"]: service["standbys"][0] for service in services if service["standbys"]
    }


def wait_for(cluster: Cluster, answer: str) -> None:
    def has_answer() -> bool:
        return [row["answer"] for row in answers(cluster).values()] == [answer] * len(SERVICES)

    try:
        until(has_answer, 90, f"all services are {answer}", 1)
    finally:
        print(cluster.pcsx("status --full", check=False).out)
    assert not cluster.status()["problems"]


def move_all(cluster: Cluster, away_from: Machine) -> None:
    cluster.pcsx(f"node standby {away_from.name} --wait=120")
    cluster.pcsx(f"node unstandby {away_from.name} --wait=120")


def test_no_fault_of_a_standby_is_checked_or_tested():
    with Lab(2, systemd.SystemdMachine) as lab:
        active, standby = lab.machines
        cluster = Cluster(lab)
        cluster.form("vm")
        for machine in lab.machines:
            for path, text in FILES.items():
                machine.put(path, text.encode())
            machine.run(PREPARE)
        cluster.pcsx("stonith create power fence_dummy pcmk_host_list=n1,n2 --wait=60")
        cluster.pcsx(f"node standby {standby.name} --wait=60")
        for words in RESOURCES:
            cluster.pcsx(f"resource create {words}")
        cluster.pcsx(f"resource check add haproxy http://{NET}.201:8081/up")
        cluster.settle()
        cluster.pcsx(
            "resource restart haproxy"
        )  # a start counts as a test only with the same checks
        cluster.pcsx(f"node unstandby {standby.name} --wait=60")
        cluster.pcsx("cluster check", check=False)
        wait_for(cluster, "checked")
        move_all(cluster, active)
        wait_for(cluster, "tested")
        move_all(cluster, standby)
        wait_for(cluster, "tested")

        missed = []
        for fault in FAULTS:
            standby.run(fault.cause)
            cluster.pcsx("cluster check", check=False)
            until(lambda: cluster.status()["reserve"]["services"], 60, "the forecast is there")
            row = answers(cluster)[fault.service]
            if row["answer"] in ("checked", "tested") or fault.words not in row["why"]:
                missed.append((fault.cause, row))
            standby.run(fault.repair)
        assert not missed
        cluster.pcsx("cluster check", check=False)
        status = cluster.status()
        assert not status["problems"] and status["reserve"]["answer"] == "checked"
