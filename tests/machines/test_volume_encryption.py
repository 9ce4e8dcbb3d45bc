"""The mirror's traffic is encrypted and authenticated, or dropped. The tests share one cluster."""

import re
import shlex
from collections.abc import Iterator

import pytest

from tests.machines.mirrored_shop import BLOCK_MIRROR, MIRROR_PORT, ROW, Shop, shop_cluster
from tests.machines.plain_drbd import NODES, Backing, PlainDrbd
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S

pytestmark = pytest.mark.live

FOREIGN_IPSEC = """
ip xfrm policy update src 192.0.2.1 dst 192.0.2.2 dir out tmpl proto esp reqid 7
ip xfrm state deleteall reqid 7
ip xfrm state add src 192.0.2.1 dst 192.0.2.2 proto esp spi 0x700 reqid 7 enc cipher_null ''
"""
LIST_FOREIGN = "ip xfrm policy list src 192.0.2.1; ip xfrm state list src 192.0.2.1"
CAPTURE_A_WRITE = """
tcpdump -i eth0 -c 40 -w - port 7701 >/host/packets &
while kill -0 $! 2>/dev/null; do
    yes private-text | head -c 9000 | dd of={directory}/file conv=fsync status=none
done
wait $!
"""


@pytest.fixture(scope="module")
def shop() -> Iterator[Shop]:
    with shop_cluster("volumes") as shop:
        yield shop


def capture(shop: Shop, node: str, peer: str) -> bytes:
    """Return all packets between two nodes during three seconds of writes."""
    line = f"timeout 3 tcpdump -i eth0 -U -w - host {peer} >/host/packets; test $? = 124"
    with shop.writer() as writer:
        shop.cluster.run(line, node)
    assert writer.acknowledged
    return (shop.machines.folder(node) / "packets").read_bytes()


def list_keys(shop: Shop, node: str) -> set[str]:
    return set(re.findall(r"gcm\(aes\)\) 0x(\w+)", shop.cluster.run("ip xfrm state", node)))


def count_drops(shop: Shop, node: str, reason: str) -> int:
    return int(shop.cluster.run(f"grep -w {reason} /proc/net/xfrm_stat", node).split()[1])


def count_disconnections(shop: Shop, node: str) -> int:
    return (shop.machines.folder(node) / "console").read_bytes().count(b"Connection closed")


def wait_for_new_keys(shop: Shop, nodes: tuple[str, str], old_keys: set[str]) -> None:
    def has_new_keys() -> bool:
        keys, peer_keys = (list_keys(shop, node) for node in nodes)
        return keys == peer_keys and len(keys) == 2 and not keys & old_keys

    until(has_new_keys, PATIENCE_S, "both ends have new keys", 2)


def test_clear_text_is_dropped_even_from_the_peer(shop: Shop):
    primary, standby = shop.wait_until_mirrored()
    with pytest.raises(TimeoutError):
        shop.machines.connect(shop.machines.address(primary), MIRROR_PORT, 2)

    drops = count_drops(shop, primary, "XfrmInTmplMismatch")
    address = shop.machines.address
    selector = f"src {address(standby)} dst {address(primary)} proto tcp"
    connect = f"import socket; socket.create_connection(('{primary}', {MIRROR_PORT}), 2)"
    shown = shop.cluster.run(
        f"ip xfrm policy delete {selector} dport {MIRROR_PORT} dir out; "
        f"! python3 -c {shlex.quote(connect)}",
        standby,
    )
    assert "timed out" in shown
    assert count_drops(shop, primary, "XfrmInTmplMismatch") > drops


def test_replayed_packet_is_dropped(shop: Shop):
    primary, standby = shop.wait_until_mirrored()
    drops = count_drops(shop, primary, "XfrmInStateSeqError")

    # The file's and the packet's headers, Ethernet, IP and UDP come before the ESP packet.
    shop.cluster.run(
        f"tcpdump -i eth0 -c 1 -w /tmp/packet udp port {MIRROR_PORT} and dst {primary} && "
        f"tail -c +83 /tmp/packet >/dev/udp/{primary}/{MIRROR_PORT}",
        standby,
    )
    assert count_drops(shop, primary, "XfrmInStateSeqError") > drops


def test_no_key_is_in_processes_logs_or_the_cluster_state(shop: Shop):
    primary, _ = shop.wait_until_mirrored()
    keys = list_keys(shop, primary)
    assert len(keys) == 2

    shown = shop.cluster.run(
        "ps axeww; journalctl; pcsx cluster cib; pcsx status --json; "
        "cat /run/pcsx/attributes /run/pcsx-volumes/.links/*",
        primary,
    )
    assert "pcsx-mirror-" in shown
    assert not [key for key in keys if key[:16] in shown]


def test_rotation_and_restart_of_the_daemon_do_not_interrupt_the_mirror(shop: Shop):
    primary, standby = shop.wait_until_mirrored()
    disconnections = count_disconnections(shop, primary)
    with shop.writer() as writer:
        old_keys = list_keys(shop, primary)
        shop.cluster.run("pcsx cluster authkey rotate")
        wait_for_new_keys(shop, (primary, standby), old_keys)

        keys = list_keys(shop, primary)
        shop.cluster.run("pcsx property set maintenance-mode=true --wait")
        for node in (standby, primary):
            shop.cluster.run("systemctl restart pcsx", node)
            until(lambda: len(shop.cluster.online()) == 3, PATIENCE_S, f"{node} is back", 3)
        shop.cluster.run("pcsx property set maintenance-mode=false --wait")
        shop.wait_until_green(primary)
        writer.wait_for_a_success()

    assert list_keys(shop, primary) == keys
    assert count_disconnections(shop, primary) == disconnections


@pytest.mark.parametrize("damage", ["state flush", "policy flush"])
def test_flushed_link_comes_back(shop: Shop, damage: str):
    primary, standby = shop.wait_until_mirrored()
    old_keys = list_keys(shop, primary)
    policies = shop.cluster.run("ip xfrm policy | grep -c tcp", standby)

    with shop.writer() as writer:
        shop.cluster.run(f"ip xfrm {damage}", standby)
        if damage == "state flush":
            wait_for_new_keys(shop, (primary, standby), old_keys)
        writer.wait_for_a_success()
        shop.wait_until_mirrored()

    assert 4 <= int(shop.cluster.run("ip xfrm policy | grep -c tcp", standby)) <= int(policies)
    assert shop.count_lost(writer) == 0


def test_blocked_udp_port_is_reported(shop: Shop):
    primary, standby = shop.wait_until_mirrored()
    disconnections = count_disconnections(shop, primary)

    def is_reported() -> bool:
        status = " ".join(shop.cluster.run("pcsx status", primary).split())
        return f"cannot reach {standby} (UDP and TCP port {MIRROR_PORT})" in status

    with shop.broken_mirror(standby):
        until(is_reported, PATIENCE_S, "the status names the port", 5)
    assert count_disconnections(shop, primary) > disconnections


def test_rows_are_readable_only_without_encryption_and_foreign_ipsec_stays(shop: Shop):
    primary, standby = shop.wait_until_mirrored()
    shop.machines.everywhere(FOREIGN_IPSEC)
    foreign = shop.cluster.run(LIST_FOREIGN, primary)
    assert foreign.count("reqid 7") == 2

    packets = capture(shop, standby, primary)
    assert len(packets) > 10 * 4096
    assert ROW.encode() not in packets

    def set_encryption(value: str) -> tuple[str, str]:
        shop.cluster.run(f"pcsx resource update shop-volume encryption={value} --wait={PATIENCE_S}")
        return shop.wait_until_mirrored()

    try:
        primary, standby = set_encryption("none")
        assert ROW.encode() in capture(shop, standby, primary)
        assert not list_keys(shop, primary)
    finally:
        primary, standby = set_encryption("ipsec")

    assert ROW.encode() not in capture(shop, standby, primary)
    assert [ran.out for ran in shop.machines.everywhere(LIST_FOREIGN)] == [foreign] * 3


def test_mirror_of_the_administrator_is_encrypted_without_a_disconnection(shop: Shop):
    mirror = PlainDrbd(shop.machines, minor=1, backing=Backing.BUFFERED_LOOP, size="32M")
    mirror.create()
    block = BLOCK_MIRROR.replace(f"dport {MIRROR_PORT}", "protocol 17 0xff match ip dport 7701", 1)

    def is_readable() -> bool:
        shop.cluster.run(CAPTURE_A_WRITE.format(directory=mirror.directory), "n1")
        return b"private-text" in (shop.machines.folder("n1") / "packets").read_bytes()

    def is_reported() -> bool:
        return "check UDP port 7701" in " ".join(shop.cluster.run("pcsx status").split())

    disconnections = count_disconnections(shop, "n1")
    shop.machines.run("n2", block, check=False)
    shop.cluster.run(
        "pcsx configure <<'EOF'\n"
        f"primitive keys ocf:pcsx:drbd-ipsec params drbd_resource={mirror.name} "
        "op start timeout=60s op monitor interval=5s timeout=60s\n"
        "clone encryption keys\n"
        "location not-on-n3 encryption resource-discovery=never -inf: n3\n"
        "commit\nEOF"
    )
    until(is_reported, PATIENCE_S, "the status names the blocked port", 3)
    assert is_readable()

    shop.cluster.run("tc qdisc del dev eth0 ingress", "n2")
    until(lambda: not is_reported(), PATIENCE_S, "the mirror is encrypted", 3)
    assert not is_readable()
    assert count_disconnections(shop, "n1") == disconnections

    # As after a reboot, one end has new keys before DRBD connects.
    shop.cluster.run(f"drbdadm disconnect {mirror.name}", "n2")
    shop.cluster.run(f"pcsx resource restart encryption n2 --wait={PATIENCE_S}")
    shop.machines.everywhere(f"drbdadm adjust {mirror.name}", NODES)
    until(lambda: mirror.connection() == "Connected", PATIENCE_S, "DRBD connects", 1)
    assert not is_readable()

    shop.cluster.run(f"pcsx resource delete encryption --wait={PATIENCE_S}")
    assert is_readable()
    mirror.remove()
