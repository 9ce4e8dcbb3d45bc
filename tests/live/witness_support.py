"""Form a two-node cluster with a witness in a lab of three machines."""

from collections.abc import Iterator
from contextlib import contextmanager

from tests.live.cluster import PCSX, Cluster
from tests.live.lab import Lab, Machine, until

STATE_DIR = "/var/lib/pcsx/witness"


def witness_command(machine: Machine, verb: str) -> str:
    return f"{PCSX} witness {verb} --address {machine.address} --state-dir {STATE_DIR}"


@contextmanager
def pair_with_witness() -> Iterator[tuple[Cluster, Machine]]:
    """Run two nodes with a fence device and a web server, and return them and their witness."""
    with Lab(3) as lab:
        cluster = Cluster(lab)
        lab.power_on()
        *nodes, witness = lab.machines

        # `Cluster` takes every machine of the lab for a node.
        lab.machines = nodes
        try:
            cluster.form(power=False)
            cluster.fencing()

            witness.spawn(witness_command(witness, "run"), "witness.log")
            until(witness.path(f"{STATE_DIR}/identity.key").exists, 20, "it runs")
            token = witness.run(witness_command(witness, "token")).out.strip()
            cluster.pcsx(f"quorum witness add {token}")

            cluster.web()
            yield cluster, witness
        finally:
            lab.machines = [*nodes, witness]
