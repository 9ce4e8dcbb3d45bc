"""The commands record the right server for each node, or none."""

from types import SimpleNamespace

import pytest

from pcsx.cib.edit import nodes, read
from pcsx.errors import Failed, Refused
from pcsx.protocol import GetStatus, ProbeDevices
from pcsx.shell.core.run import Run
from pcsx.shell.services.hetzner.commands import device, membership
from pcsx.shell.services.hetzner.commands.device import HetznerCredentials
from tests.rigs.hetzner.cloud import READ_ONLY_TOKEN, TOKEN
from tests.services.hetzner.cloud_support import EMPTY_CIB


class ClusterRun(Run):
    """A run on n1, whose cluster has the nodes and *addresses*, and commits without a review."""

    def __init__(self, **addresses):
        super().__init__([])
        self.stored = EMPTY_CIB
        members = []
        for name, host in ({"n1": "10.79.0.1"} | addresses).items():
            self.stored = nodes.with_core_node(self.stored, name, name)
            members.append({"name": name, "addresses": [f"{host}:5450"], "online": True})

        replies = {
            GetStatus: {"cluster": {"me": "n1"}, "nodes": members},
            ProbeDevices: {"asked": []},
        }
        self._replies = SimpleNamespace(call=lambda request, **_: replies[type(request)])

    @property
    def source(self):
        return self._replies

    def cib(self):
        return self.stored

    def change(self, edit):
        self.stored = edit(self.stored)

    def settle(self):
        pass

    @property
    def server_ids(self):
        return device.recorded_server_ids(self.stored)


def enable(run, cloud, token=TOKEN):
    device.configure(run, HetznerCredentials(cloud.url, token))
    return run


@pytest.mark.parametrize("address", ["10.79.0.2", "203.0.113.2", "[2001:db8:2::1]"])
def test_server_is_found_by_any_of_its_addresses(cloud, address):
    cloud.faults.page_size = 1
    cloud["n2"].public_ipv6 = "2001:db8:2::/64"
    cloud.add_server("staging", private_ip="10.79.0.2", network=71)
    assert enable(ClusterRun(n2=address), cloud).server_ids == cloud.server_ids


def test_project_with_the_same_private_addresses_is_refused(cloud):
    cloud["n1"].public_ip = "203.0.113.1"
    with pytest.raises(Failed, match="not a server in the token's project"):
        enable(ClusterRun(n2="10.79.0.2"), cloud)


def test_node_outside_the_project_is_refused(cloud):
    with pytest.raises(Refused, match="address of n2"):
        enable(ClusterRun(n2="192.0.2.2"), cloud)


def test_read_only_token_replaces_nothing(cloud):
    run = enable(ClusterRun(n2="10.79.0.2"), cloud)
    with pytest.raises(Failed, match="read-only"):
        enable(run, cloud, READ_ONLY_TOKEN)
    assert read.parameters(run.stored, "hetzner")["api_token"] == TOKEN


def test_restored_server_ids_are_not_kept(cloud):
    run = enable(ClusterRun(), cloud)
    run.stored = nodes.with_core_node(run.stored, "remote", "remote")

    for own, kept in ((cloud["n1"], {"remote": 1002}), (cloud["other"], {})):
        run.stored = device.with_server_ids(run.stored, {"n1": own.id, "remote": 1002})
        assert enable(run, cloud).server_ids == {"n1": cloud["n1"].id} | kept


@pytest.mark.parametrize("is_token_valid", [True, False])
def test_joining_node_does_not_inherit_the_server_of_its_name(cloud, is_token_valid):
    run = enable(ClusterRun(n2="10.79.0.2"), cloud)
    run.stored = device.with_server_ids(run.stored, cloud.server_ids | {"n1": cloud["other"].id})
    cloud.tokens[TOKEN] = is_token_valid

    membership.record_own_server(run)

    assert run.server_ids.get("n1") == (cloud["n1"].id if is_token_valid else None)
    assert run.server_ids["n2"] == cloud["n2"].id


def test_removed_node_is_forgotten(cloud):
    run = enable(ClusterRun(n2="10.79.0.2"), cloud)
    membership.forget_server(run, "n2")
    assert run.server_ids == {"n1": cloud["n1"].id}


def test_tests_cannot_reach_the_real_api(monkeypatch):
    monkeypatch.setenv("HCLOUD_TOKEN", TOKEN)
    credentials = device.ask_for_credentials()
    assert credentials.url == "none" and TOKEN not in repr(credentials)
    with pytest.raises(Failed, match="must have the form"):
        device.survey_project(credentials)
