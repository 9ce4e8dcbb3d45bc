"""Seeds of trouble around remote nodes; those that once failed among them."""

from __future__ import annotations

import pytest

from tests.sim.remotes.chaos import BundleChaos, NestedChaos, RemoteChaos

pytestmark = pytest.mark.gate

FAILED = (4, 11, 39, 43, 157)


@pytest.mark.parametrize("seed", [1, 2, 3, *FAILED])
@pytest.mark.sample(4)
def test_remote_nodes_serve_again_once_faults_end(seed: int):
    RemoteChaos(seed).run()


@pytest.mark.parametrize("seed", [1, 2, 140])
@pytest.mark.sample(3)
def test_guest_nodes_serve_again_once_faults_end(seed: int):
    RemoteChaos(seed, guest=True).run()


@pytest.mark.parametrize("seed", [1, 10, 135])
@pytest.mark.sample(3)
def test_bundles_serve_again_once_faults_end(seed: int):
    BundleChaos(seed).run()


@pytest.mark.parametrize("seed", [76, 90, 1164])
@pytest.mark.sample(3)
def test_containers_on_remote_nodes_serve_again_once_faults_end(seed: int):
    NestedChaos(seed).run()
