"""Runs of every recipe, and a program that makes them with any release of pcsx.

`python recipe_cases.py DIRECTORY` writes a CIB for each case. It imports nothing else of the tests.
"""

import contextlib
import io
import os
import shlex
import sys
from pathlib import Path

lazy from pcsx import cli

NODES = "".join(f'<node id="{number}" uname="n{number}"/>' for number in range(1, 5))
DUMMIES = "".join(
    f'<primitive id="{id}" class="ocf" provider="pcsx" type="dummy"/>' for id in ("www", "wiki")
)
START = (
    '<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" '
    f'admin_epoch="0"><configuration><crm_config/><nodes>{NODES}</nodes>'
    f"<resources>{DUMMIES}</resources><constraints/></configuration><status/></cib>"
)
GUEST = (
    "<domain type='kvm'><name>x</name><uuid>5b0c8a52-1111-4222-8333-444455556666</uuid>"
    "<memory unit='GiB'>64</memory><devices/></domain>"
)

_REDIS = "redis x config=/etc/redis.conf program=/bin/redis port=6379 user=redis"
_DRBD = "drbd-db x resource=r0 device=/dev/drbd0 directory=/srv/crm ip=192.0.2.83"
_STACK = "app x compose=/srv/x/compose.yaml engine=docker project=x"
_JOB = "app x timezone=Europe/Berlin"

# Whatever a recipe would detect on this machine is given.
CASES = {
    "command": "app x command='/opt/serve --workers 4' user=shop ip=192.0.2.9 port=8080",
    "command-bare": "app x command=/opt/serve",
    "command-full": "app x command=./serve directory=/srv env_file=/etc/x.env stop_timeout=1min "
    "ip=192.0.2.9 prefix=24 nic=eth1 port=81 url=/health nodes=n1,n2 requires=nothing data=none",
    "https": "app x command=/opt/serve ip=192.0.2.9 url=https://shop.example:8443/up?a=1",
    "unit-udp": "app x unit=wg-quick@wg0 ip=192.0.2.9 port=51820/udp",
    "routed": "app x unit=wiki ip=203.0.113.9,2001:db8::9/64 via='/bin/move a' via_token=t port=80",
    "name": "app x command=/opt/serve port=8080 via='ocf:heartbeat:awsvip awscli=/usr/bin/aws'",
    "volume": "app x command=/opt/serve ip=192.0.2.9 data=/var/lib/x,/etc/x source=n2 size=3G "
    "nodes=n1,n2",
    "volume-device": "app x unit=mariadb data=/var/lib/mysql source=n1 device=/dev/vdb "
    "encryption=none",
    "job": f"{_JOB} schedule='30 2 * * *' command='a >/dev/null && b' with=www drain_timeout=1h",
    "timer": f"{_JOB} unit=no-such.timer",
    "stack": f"{_STACK} profiles=a,b images=web=shop:2 ip=192.0.2.9 port=53/udp data=none",
    "virtual-ip": "virtual-ip x ip=192.0.2.9,192.0.2.10 prefix=24 nic=lo via=/bin/m nodes=n1,n2",
    "web": "web x ip=192.0.2.80 configfile=/etc/a.conf port=80 statusurl=http://a/s nodes=n1,n2",
    "web-unchecked": "web x via=none configfile=/etc/a.conf port=",
    "haproxy": "haproxy x ip=2001:db8::85 port=80 uri=/up",
    "filesystem": "filesystem x device=UUID=0a-1b directory=/srv fstype=ext4",
    "nfs": "nfs x ip=192.0.2.82 device=/dev/sdb directory=/srv/f export=a clients=* fsid=0",
    "drbd": f"{_DRBD} unit=postgresql@17-main port=5433 nodes=n1,n2",
    "drbd-plain": f"{_DRBD} unit=other port=99 encryption=none",
    "postgresql": "postgresql x ip=192.0.2.81",
    "postgresql-full": "postgresql x ip=192.0.2.81 first=n2 nodes=n1,n2 mode=strict data=/srv/d "
    "config=/etc/p.conf port=5433 user=pg bindir=/opt/pg ignore_databases=a,b read_ip=192.0.2.82 "
    "max_lag=20s via=/bin/m read_via=/bin/r nic=eth0",
    "postgresql-no-ip": "postgresql x via=none",
    "pgsql": "pgsql x ip=192.0.2.81 nodes=n1,n2,n3 repuser=r pgdata=/srv/d bindir=/opt/pg",
    "gfs2": "gfs2 x device=/dev/sdb directory=/srv/data",
    "gfs2-lvm": "gfs2 x vg=shared lv=data directory=/srv/data nodes=n1,n2",
    "galera": "galera x nodes=n1,n2,n3 ip=192.0.2.82,192.0.2.83 data=/srv/d socket=/run/s",
    "redis": f"{_REDIS} ip=192.0.2.85 read_ip=192.0.2.86",
    "redis-stock": f"{_REDIS} ip=192.0.2.85 agent=heartbeat encryption=none",
    "vm": "vm x config=GUEST",
    "vm-stock": "vm x config=/etc/no-such.xml",
    "active-passive": "active-passive services=www nodes=n1,n2",
    "active-active": "active-active service=www addresses=192.0.2.81,192.0.2.82",
    "n+1": "n+1 services=www,wiki",
    "n+m": "n+m services=www,wiki nodes=n1,n2,n3,n4",
    "n-to-1": "n-to-1 services=www,wiki nodes=n1,n2 spare=n4",
    "n-to-n": "n-to-n services=www,wiki nodes=n1,n2,n3",
}


def list_words(case: str, directory: Path) -> list[str]:
    """Return the command of *case*."""
    guest = directory / "guest.xml"
    guest.write_text(GUEST)

    line = CASES[case].replace("GUEST", str(guest))
    return ["recipe", "run", *shlex.split(line), "--force"]


def main(directory: Path) -> None:
    os.environ["PCSX_STATE"] = str(directory / "state")
    for case in CASES:
        path = directory / f"{case}.xml"
        path.write_text(START)
        words = list_words(case, directory)
        with contextlib.redirect_stdout(io.StringIO()):
            assert cli.run(["-f", str(path), *words]) == 0, case


if __name__ == "__main__":
    main(Path(sys.argv[1]))
