"""What a recipe says about local data before its program has run."""

import pytest

from pcsx.readiness.machine.facts import MachineFacts
from pcsx.services.recipes.likely_data import find_state_directories, warn_of_likely_data

DIRECTORIES = {f"/var/lib/{name}" for name in ("mosquitto", "redis", "nginx", "db", "nfs-data")}


def ask(question, about):
    state = "StateDirectory=shop shop/cache" if about == "unit-places shop" else ""
    return {
        "path": {"kind": "directory" if about in DIRECTORIES else "", "real": about},
        "query": {"status": 0, "out": state, "err": ""},
        "lines": ["/dev/sda / ext4 rw", "nas:/data /var/lib/nfs-data nfs4 rw"],
    }[question]


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ({"unit": "shop.service"}, ["/var/lib/shop"]),
        ({"unit": "mosquitto"}, ["/var/lib/mosquitto"]),
        ({"command": "/usr/bin/redis-server --port 1"}, ["/var/lib/redis"]),
        ({"command": "/opt/serve --data=/var/lib/db"}, ["/var/lib/db"]),
        ({"command": "/opt/serve", "directory": "/var/lib/db"}, ["/var/lib/db"]),
        ({"command": "/opt/serve /var/lib/nfs-data /var/lib/missing"}, []),
        ({"unit": "nginx"}, []),
    ],
)
def test_state_directories_are_known_beforehand(values, expected):
    assert find_state_directories(values, MachineFacts("n1", ask)) == expected


def test_warning_names_the_fix_and_the_harm_of_a_second_copy():
    values = {"id": "shop", "requires": "nothing"}
    text = warn_of_likely_data(values, ["/var/lib/db", "/var/lib/db"]).text
    assert "data=/var/lib/db --update" in text and "two copies" in text
    assert warn_of_likely_data(values, []) is None
