"""The recipe refuses a program whose data it can see, unless `data=` decides about that."""

from fnmatch import fnmatch

import pytest

from pcsx.errors import Severity
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.services.app.build import AppSpec
from pcsx.shell.services.app.survey_data import check_data_choice, find_data_directories
from tests.services.recipes.recipes_support import begin_survey

STATE = "mosquitto redis nginx unbound haproxy mysql postgresql db nfs-data"
DIRECTORIES = {"/srv/wiki", "/opt/proxy", *(f"/var/lib/{name}" for name in STATE.split())}
FILES = ["/srv/wiki/data/wiki.sqlite3", "/opt/proxy/proxy.yaml"]
UNITS = {
    "unit-places shop": "StateDirectory=shop shop/cache",
    "unit-places mariadb": "User=mysql",
    "unit-places pgbouncer": "User=postgresql",
    "unit-commands wiki": "WorkingDirectory=/srv/wiki",
    "unit-commands store": "ExecStart={ argv[]=/opt/store -d /var/lib/db ; ignore_errors=no }",
}


def ask(question, about):
    return {
        "path": {"kind": "directory" if about in DIRECTORIES else "", "real": about},
        "paths": [path for path in FILES if fnmatch(path, about)],
        "query": {"status": 0, "out": UNITS.get(about, ""), "err": ""},
        "lines": ["/dev/sda / ext4 rw", "nas:/data /var/lib/nfs-data nfs4 rw"],
    }[question]


def job(command):
    return {"schedule": "@daily", "command": command}


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ({"unit": "shop.service"}, ["/var/lib/shop"]),
        ({"unit": "mosquitto"}, ["/var/lib/mosquitto"]),
        ({"unit": "mariadb"}, ["/var/lib/mysql"]),
        ({"unit": "wiki"}, ["/srv/wiki/data"]),
        ({"unit": "store"}, ["/var/lib/db"]),
        ({"command": "/usr/bin/redis-server --port 1"}, ["/var/lib/redis"]),
        ({"command": "/opt/serve --data=/var/lib/db"}, ["/var/lib/db"]),
        ({"command": "/opt/serve", "directory": "/var/lib/db"}, ["/var/lib/db"]),
        ({"command": "/opt/serve shop.db", "directory": "/srv/shop"}, ["/srv/shop"]),
        (job("tar -czf /backup/$(date +%F).tgz /srv/wiki"), ["/backup"]),
        (job("pg_dump shop >'/srv/dumps/shop.sql' 2>>/var/log/dump.log"), ["/srv/dumps"]),
        ({"command": "/opt/serve /var/lib/nfs-data /var/lib/missing /etc/postfix/map.db"}, []),
        ({"command": "./proxy", "directory": "/opt/proxy"}, []),
        ({"command": "nginx -g 'daemon off;'"}, []),
        ({"unit": "haproxy"}, []),
        ({"unit": "unbound"}, []),
        ({"unit": "pgbouncer"}, []),
        (job("scp /srv/wiki/x vault:/backup/x-$(date +%F) >/dev/null"), []),
        (job("dump >/var/lib/nfs-data/x"), []),
    ],
)
def test_data_is_known_beforehand(values, expected):
    assert find_data_directories(AppSpec(id="x", **values), MachineFacts("n1", ask)) == expected


def refusals(resources="", node_count=2, **values):
    nodes = [MachineFacts(f"n{number}", ask) for number in range(node_count)]
    site = begin_survey("app", *nodes, resources=resources).site
    return list(check_data_choice(AppSpec(id="mq", unit="mosquitto", **values), site))


def test_refusal_names_both_choices_and_cannot_be_forced():
    (refusal,) = refusals()
    assert refusal.severity is Severity.ERROR and not refusal.force
    assert "data=/var/lib/mosquitto." in refusal.hint and "data=none" in refusal.hint


def test_choice_single_node_and_existing_service_are_not_refused():
    server = '<primitive id="mq-server" class="systemd" type="mosquitto"/>'
    assert refusals(data=("none",)) == refusals(node_count=1) == refusals(server) == []
