"""Shared helpers of the callers' tests."""

from tests.machines.cluster import PATIENT, Cluster
from tests.machines.rig import Machines


def found(cluster: Cluster, name: str, nodes: list[str]) -> None:
    """Make *nodes* one cluster, with limits of time that suit a busy host."""
    addresses = " ".join(f"{node}={cluster.machines.address(node)}" for node in nodes)
    setup = f"pcsx cluster setup {name} {addresses} && pcsx quorum update profile=vm"
    cluster.run(f"{setup} && {PATIENT}", nodes[0])


def is_up(machines: Machines, node: str) -> bool:
    """Return whether the machine takes commands."""
    return machines.run(node, "true", check=False, timeout_s=5).status == 0


def put(cluster: Cluster, path: str, text: str) -> None:
    """Write an executable file on all machines."""
    for node in cluster.machines.nodes:
        (cluster.machines.folder(node) / "file").write_text(text)
    cluster.machines.everywhere(f"install -D -m 755 /host/file {path}")
