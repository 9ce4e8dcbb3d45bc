"""A former PostgreSQL primary refuses connections to a virtual IP that it has given up."""

import sys

import pytest

from tests.live.cluster import SERVICE
from tests.live.lab import Lab, until

pytestmark = pytest.mark.live

REFUSE = """
import types
from pcsx.services.postgresql.agent import refusal
refusal.REFUSE_S = 600
refusal.refuse_moved_addresses(types.SimpleNamespace(run_file='/run/{}'.format), '5432')
"""


def test_only_the_port_on_a_moved_address_is_refused_and_only_while_the_job_runs():
    with Lab(2) as lab:
        lab.power_on()
        server, client = lab.machines

        def connect(host: str, port: int) -> str:
            attempt = f"timeout 2 bash -c ': </dev/tcp/{host}/{port}'"
            return {0: "accepted", 1: "refused", 124: "dropped"}[
                client.run(attempt, check=False).status
            ]

        server.run(f"ip address add {SERVICE}/24 dev eth0")
        mac = server.run("ip -brief link show eth0").out.split()[2]
        client.run(f"ip neighbour replace {SERVICE} lladdr {mac} dev eth0")
        server.spawn(f"{sys.executable} -m http.server 5432", "server.log")
        server.run(f'{sys.executable} -c "{REFUSE}"')
        until(lambda: "reject" in server.run("nft list ruleset").out, 60, "the rules exist")
        until(lambda: connect(SERVICE, 5432) == "accepted", 60, "it still serves the address")

        server.run(f"ip address delete {SERVICE}/24 dev eth0")
        until(lambda: connect(SERVICE, 5432) == "refused", 60, "it refuses")
        assert connect(SERVICE, 80) == "dropped"

        server.run("kill -9 $(cat /run/refusal)")
        until(lambda: not server.run("nft list ruleset").out, 60, "the rules are gone")
        assert connect(SERVICE, 5432) == "dropped"
