"""Five volumes keep their data through ten drains, and the removal and return of a node.

The tests share one cluster, and run in order.
"""

import json
from collections.abc import Iterator
from typing import Final

import pytest

from tests.machines.mirrored_shop import DIRECTORY, Shop
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S
from tests.machines.volume_support import volume_cluster
from tests.machines.writes import NumberWriter

pytestmark = pytest.mark.live

OTHERS: Final = ("mail", "notes", "photos", "wiki")
DRAINS: Final = 10


class Volumes:
    """The shop's volume, and four more, which get a line of text after each step."""

    def __init__(self, shop: Shop) -> None:
        self.shop = shop
        self.lines: list[str] = []

    def create(self) -> None:
        for name in OTHERS:
            recipe = f"pcsx recipe app {name} 'command=/bin/sleep infinity'"
            self.shop.cluster.run(f"{recipe} data=/var/lib/{name} size=32M")

            # The monitors of five volumes would take all of a machine's one processor.
            self.shop.cluster.run(
                f"pcsx resource update {name}-volume op monitor interval=30s role=Promoted "
                "timeout=120s op monitor interval=31s timeout=120s"
            )

    def await_copies(self, asked: str) -> dict[str, tuple[str, str]]:
        """Wait until each volume has two current copies; return its primary and its standby."""
        copies = {}

        def are_mirrored() -> bool:
            copies.clear()
            status = json.loads(self.shop.cluster.run("pcsx volume status --json", asked))
            for row in status["data"]["volumes"]:
                current = (
                    node for node in row["nodes"] if node["is_current"] and node["is_running"]
                )
                roles = {node["role"]: node["node"] for node in current}
                if roles.keys() == {"primary", "standby"}:
                    copies[row["services"][0]] = (roles["primary"], roles["standby"])
            return len(copies) == len(OTHERS) + 1

        until(are_mirrored, 2 * PATIENCE_S, "each volume has two current copies", 3)
        return copies

    def check_and_append(self, line: str, asked: str) -> dict[str, tuple[str, str]]:
        """Check that each volume has all earlier lines, and append *line*. Return the copies."""
        copies = self.await_copies(asked)
        self.lines.append(line)
        for name in OTHERS:
            file = f"/var/lib/{name}/lines"
            append = f"echo {line} >>{file} && sync {file} && cat {file}"
            assert self.shop.cluster.run(append, copies[name][0]).split() == self.lines
        return copies

    def count_full_resyncs(self) -> int:
        consoles = (
            self.shop.machines.folder(node) / "console" for node in self.shop.machines.nodes
        )
        return sum(path.read_text(errors="replace").count("by rule 20") for path in consoles)


@pytest.fixture(scope="module")
def volumes() -> Iterator[Volumes]:
    with volume_cluster("many-volumes") as cluster:
        volumes = Volumes(Shop(cluster))
        if not cluster.machines.kept:
            volumes.shop.create(f"data={DIRECTORY} size=32M")
            volumes.create()
        yield volumes


@pytest.fixture
def writer(volumes: Volumes) -> Iterator[NumberWriter]:
    with volumes.shop.writer(pause_s=0.5) as writer:
        writer.wait_for_a_success()
        yield writer

    assert volumes.shop.count_lost(writer) == 0
    assert volumes.shop.list_split_brains() == []


def test_ten_drains_lose_nothing_and_copy_only_what_has_changed(
    volumes: Volumes, writer: NumberWriter
):
    copies = volumes.check_and_append("created", "n1")
    full_resyncs = volumes.count_full_resyncs()
    assert full_resyncs

    for number in range(DRAINS):
        primary, standby = copies["shop"]
        volumes.shop.cluster.run(f"pcsx node drain {primary} --wait={PATIENCE_S}", standby)
        volumes.shop.cluster.run(f"pcsx node unstandby {primary}", standby)

        copies = volumes.check_and_append(f"drain-{number}", standby)
        assert copies["shop"][0] == standby

    assert volumes.count_full_resyncs() == full_resyncs


def test_node_with_copies_is_removed_and_returns(volumes: Volumes, writer: NumberWriter):
    cluster = volumes.shop.cluster
    primary, leaver = volumes.check_and_append("before", "n1")["shop"]

    cluster.run(f"pcsx cluster node remove {leaver}", primary)
    copies = volumes.check_and_append("removed", primary)
    assert all(leaver not in nodes for nodes in copies.values())

    token = json.loads(cluster.run("pcsx cluster node add --json", primary))["data"]["token"]
    cluster.run("systemctl enable --now pcsx", leaver)
    cluster.run(f"pcsx cluster join {token} {volumes.shop.machines.address(leaver)}", leaver)

    relocate = f"pcsx volume relocate shop {leaver} --wait={PATIENCE_S}"
    until(
        lambda: not volumes.shop.machines.run(primary, relocate, check=False).status,
        PATIENCE_S,
        relocate,
        5,
    )

    # Its files are from before the removal, so it must not serve them.
    cluster.run(f"pcsx resource move shop {leaver} --wait={PATIENCE_S}", primary)
    assert volumes.check_and_append("returned", primary)["shop"][0] == leaver
    writer.wait_for_a_success()
    assert volumes.shop.are_images_equal()
