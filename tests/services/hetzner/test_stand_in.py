"""Other people's clients work against the stand-in, so it is not only our reading of the API."""

import os
import shutil
import subprocess

import pytest

from tests.rigs.hetzner.cloud import NETWORK_ID, READ_ONLY_TOKEN, TOKEN

STOCK_AGENT = os.environ.get("PCSX_TEST_FENCE_HETZNER") or shutil.which("fence_hetzner_cloud")


@pytest.fixture
def hcloud():
    return pytest.importorskip("hcloud")


def connect(hcloud, cloud, token=TOKEN):
    assert cloud.url.startswith("http://127.0.0.1:")
    return hcloud.Client(token, api_endpoint=cloud.url, poll_interval=0.01)


def test_official_client_reads_switches_and_moves(cloud, hcloud):
    cloud.faults.page_size = 2
    cloud.add_floating_ip("203.0.113.100")
    client = connect(hcloud, cloud)

    _, first, second = client.servers.get_all()
    assert (first.public_net.ipv4.ip, second.private_net[0].ip) == ("127.0.0.1", "10.79.0.2")
    network = client.networks.get_by_id(NETWORK_ID)
    assert network.subnets[0].ip_range == cloud.subnet

    second.power_off().wait_until_finished(max_retries=5000)
    assert client.servers.get_by_id(second.id).status == "off"
    assert [action.command for action in second.get_actions()] == ["stop_server"]

    client.floating_ips.get_all()[0].assign(first).wait_until_finished(max_retries=5000)
    assert client.floating_ips.get_all()[0].server.id == first.id

    first.change_alias_ips(network, ["10.79.0.100"]).wait_until_finished(max_retries=5000)
    assert first.update().private_net[0].alias_ips == ["10.79.0.100"]


def test_official_client_understands_the_errors(cloud, hcloud):
    server = connect(hcloud, cloud, READ_ONLY_TOKEN).servers.get_by_name("n2")
    with pytest.raises(hcloud.APIException, match="token_readonly"):
        server.update()

    cloud.faults.failing = "stop_server"
    server = connect(hcloud, cloud).servers.get_by_name("n2")
    with pytest.raises(hcloud.actions.ActionFailedException):
        server.power_off().wait_until_finished(max_retries=5000)

    cloud.faults.is_locked = True
    with pytest.raises(hcloud.APIException, match="locked"):
        server.power_off()


@pytest.mark.skipif(not STOCK_AGENT, reason="needs fence-agents 4.17, or PCSX_TEST_FENCE_HETZNER")
def test_stock_fence_agent_switches_a_server(cloud):
    def call(action):
        assert cloud.url.startswith("http://127.0.0.1:")
        options = (
            f"api_url={cloud.url}\napi_token={TOKEN}\npower_wait=0\nplug=n2\naction={action}\n"
        )
        return subprocess.run([STOCK_AGENT], input=options, text=True, env={}).returncode

    assert [call(action) for action in ("status", "off", "status", "on")] == [0, 0, 2, 0]
    assert cloud.count_actions() == {"stop_server": 1, "start_server": 1}
