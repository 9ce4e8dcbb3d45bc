"""What `data=` costs: `python -m tests.bench.data`. Needs root and User-mode Linux.

Three machines with their own kernel run a SQLite program, first without `data=` and then with it.
Their disks flush to the host's disk. They have one processor each, and no AES instructions.
"""

import argparse
import os
import time
from concurrent.futures import ThreadPoolExecutor
from statistics import median
from typing import Final, NamedTuple

from tabulate import tabulate

from tests.machines.mirrored_shop import DIRECTORY, Shop
from tests.machines.plain_drbd import COMMIT_RATES, Backing, PlainDrbd
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S
from tests.machines.volume_support import volume_cluster
from tests.released.tree import RELEASED_VERSION

SIZE_MIB: Final = 256
PRIMARY: Final = 0
STANDBY: Final = 1
HEADERS: Final = ("", "median", "goal")
QUIET_S: Final = 10
"""The pause before a measurement, in which the checks that follow a start come to an end."""
MINOR: Final = "$(grep -oP 'minor \\K[0-9]+' /run/pcsx-volumes/shop-*/drbd.conf)"
PARTITION: Final = """#!/usr/bin/python3
# Splits the empty disk in two. The machines have no program for that.
import struct, subprocess

entries = b"".join(struct.pack("<4xB3xII", 0x83, start, 400_000) for start in (2048, 524_288))
with open("/dev/ubdb", "wb") as disk:
    disk.write(bytes(446) + entries.ljust(64, b"\\0") + b"\\x55\\xaa")
subprocess.run(["partx", "--update", "/dev/ubdb"], check=True)
"""


class Row(NamedTuple):
    title: str
    median: float
    goal: str = ""


def measure_memory_mb(shop: Shop, runs: int) -> dict[str, float]:
    """Return what each node uses, in its kernel and its processes, without reclaimable caches."""

    def sample(node: str) -> float:
        shown = shop.cluster.run("sync; echo 3 >/proc/sys/vm/drop_caches; cat /proc/meminfo", node)
        kib = {line.split(":")[0]: int(line.split()[1]) for line in shown.splitlines()}
        caches = kib["Buffers"] + kib["Cached"] - kib["Shmem"] + kib["SReclaimable"]
        time.sleep(2)
        return (kib["MemTotal"] - kib["MemFree"] - caches) * 1024 / 1e6

    def measure(node: str) -> float:
        return median(sample(node) for _ in range(runs))

    time.sleep(QUIET_S)
    with ThreadPoolExecutor() as threads:
        nodes = shop.machines.nodes
        return dict(zip(nodes, threads.map(measure, nodes), strict=True))


def measure_module_mb(shop: Shop, runs: int) -> float:
    """Return what DRBD's module needs. `drbd-utils` loads it at boot, with or without a volume."""
    shop.machines.everywhere("rmmod drbd")
    unloaded = measure_memory_mb(shop, runs)
    shop.machines.everywhere("modprobe drbd")
    loaded = measure_memory_mb(shop, runs)
    return median(loaded[node] - unloaded[node] for node in loaded)


def measure_pause_s(shop: Shop, victim: str) -> float:
    """Return the longest time without a write after *victim* has lost power."""
    time.sleep(QUIET_S)
    is_dc = shop.cluster.dc() == victim
    with shop.writer(pause_s=0.05) as writer:
        writer.wait_for_a_success()
        with shop.machines.unplugged(victim):
            cut_at = time.monotonic()
            writer.wait_for_a_success()

    pause_s = writer.longest_gap_s(cut_at)
    print(f"{victim} lost (DC: {is_dc}): {pause_s:.1f} s, {describe_load()}", flush=True)

    shop.machines.boot(victim)
    until(lambda: len(shop.cluster.online()) == 3, PATIENCE_S, f"{victim} is back", 3)
    return pause_s


def measure_commits(shop: Shop, runs: int) -> dict[str, list[float]]:
    """Return the commit rates of volumes and of DRBD without pcsx, all from n1 to n2."""
    machines = shop.machines
    machines.put("/usr/local/bin/partition", PARTITION)
    machines.everywhere("partition")
    machines.put("/usr/local/bin/commit-rates", COMMIT_RATES)

    raw = PlainDrbd(machines, 0, Backing.RAW_DISK, device="/dev/ubdb1")
    loop = PlainDrbd(machines, 1, Backing.DIRECT_LOOP, size="128M")
    raw.create()
    loop.create()
    shop.cluster.run(
        "pcsx recipe app idle 'command=/bin/sleep infinity' data=/var/lib/idle "
        f"device=/dev/ubdb2 source=n1 --wait={PATIENCE_S}"
    )

    # The mirrors must use the same two machines, and either other node may have become a standby.
    for service in ("shop", "idle"):
        machines.run(
            "n2",
            f"grep -qs 'minor' /run/pcsx-volumes/{service}-*/drbd.conf || "
            f"pcsx volume relocate {service} n2",
        )

    def are_all_mirrored() -> bool:
        return shop.cluster.run("cat /proc/drbd", "n2").count("Secondary/Primary ds:UpToDate/") == 4

    until(are_all_mirrored, PATIENCE_S, "n2 has a current copy of each mirror", 3)
    time.sleep(QUIET_S)

    directories = {
        "unmirrored": "/var/lib",
        "raw": raw.directory,
        "loop": loop.directory,
        "file": DIRECTORY,
        "device": "/var/lib/idle",
    }
    line = f"commit-rates 15 {' '.join(directories.values())}"
    rates = [list(map(float, shop.cluster.run(line, "n1").split())) for _ in range(runs)]
    print(f"commits per second {list(directories)}: {rates}, {describe_load()}", flush=True)

    raw.remove()
    loop.remove()
    shop.cluster.run(f"pcsx resource delete idle idle-data --force --wait={PATIENCE_S}")
    return dict(zip(directories, map(list, zip(*rates, strict=True)), strict=True))


def measure_verification_share(shop: Shop, runs: int) -> float:
    """Return the commit rate during a verification, as a share of the rate without one."""
    primary, _ = shop.wait_until_mirrored()
    shop.machines.put("/usr/local/bin/commit-rates", COMMIT_RATES)

    def measure() -> float:
        return float(shop.cluster.run(f"commit-rates 2 {DIRECTORY}", primary))

    # The agent sets the rate. Short turns then keep other load on the host out of the figure.
    shop.cluster.run("pcsx volume verify shop")
    until(lambda: shop.drbd(primary).startswith("VerifyS"), PATIENCE_S, "it is verifying", 1)
    shop.cluster.run("pcsx property set maintenance-mode=true")

    shares = []
    for _ in range(5 * runs):
        during = measure()
        shop.cluster.run(f"drbdsetup verify {MINOR} --stop=0", primary)
        until(lambda: shop.drbd(primary).startswith("Connected"), PATIENCE_S, "it has stopped", 0.2)

        shares.append(during / measure())
        shop.cluster.run(f"drbdsetup verify {MINOR} --start=0", primary)

    shop.cluster.run("pcsx property unset maintenance-mode")
    shop.cluster.run(f"drbdsetup verify {MINOR} --stop=0", primary)
    print(
        f"during a verification: {[round(share, 2) for share in shares]}, {describe_load()}",
        flush=True,
    )
    return median(shares)


def measure_resync_mb_s(shop: Shop) -> float:
    primary, _ = shop.wait_until_mirrored()
    with shop.writer(pause_s=0.05):
        began = time.monotonic()
        shop.cluster.run(
            f"drbdsetup invalidate-remote {MINOR} && drbdsetup wait-sync {MINOR}", primary
        )
        rate = SIZE_MIB * 2**20 / 1e6 / (time.monotonic() - began)

    assert shop.drbd(primary).endswith("UpToDate/UpToDate")
    print(f"resync: {rate:.1f} MB/s, {describe_load()}", flush=True)
    return rate


def describe_load() -> str:
    return f"load average {os.getloadavg()[0]:.1f}"


def compare_with_release(shop: Shop, runs: int) -> list[Row]:
    """Let the last release create a volume, and this version another on the same two machines."""
    cluster = shop.cluster
    options = f"size={SIZE_MIB}M source=n1 nodes=n1,n2"
    shop.create(f"data={DIRECTORY} {options}")
    shop.wait_until_mirrored()

    # Without monitors, it stays as that release has set it up.
    cluster.run("pcsx resource meta shop-data maintenance=true")
    cluster.upgrade()
    recipe = f"pcsx recipe app new 'command=/bin/sleep infinity' data=/var/lib/new {options}"
    cluster.run(f"{recipe} --wait={PATIENCE_S}")

    shop.machines.put("/usr/local/bin/commit-rates", COMMIT_RATES)
    time.sleep(QUIET_S)
    line = f"commit-rates 10 {DIRECTORY} /var/lib/new"
    rates = [list(map(float, cluster.run(line, "n1").split())) for _ in range(runs)]
    print(f"commits per second: {rates}, {describe_load()}", flush=True)

    return [
        Row(f"commits per second, {RELEASED_VERSION}", median(old for old, _ in rates)),
        Row("  share of that, this version", median(new / old for old, new in rates), "at least 1"),
    ]


def measure_speed(shop: Shop, runs: int) -> list[Row]:
    commits = measure_commits(shop, runs)
    verification_share = measure_verification_share(shop, runs)
    resync_mb_s = median(measure_resync_mb_s(shop) for _ in range(runs))

    def share(name: str) -> float:
        return median(rate / raw for rate, raw in zip(commits[name], commits["raw"], strict=True))

    return [
        Row("commits per second, DRBD by hand on raw disks", median(commits["raw"])),
        Row("  multiple of that, without a mirror", share("unmirrored")),
        Row("  share of that, DRBD by hand on a loop device", share("loop")),
        Row("  share of that, volume in a file", share("file"), "at least 0.8"),
        Row("  share of that, volume with device=", share("device"), "at least 0.8"),
        Row("share of a volume's rate during a verification", verification_share, "at least 0.7"),
        Row("resync under a writer, MB/s", resync_mb_s, "at least 10"),
    ]


def measure_downtime(shop: Shop, runs: int, plain_failover_s: float, goal_s: int) -> list[Row]:
    def lose(copy: int) -> float:
        return median(measure_pause_s(shop, shop.wait_until_mirrored()[copy]) for _ in range(runs))

    standby_pause_s = lose(STANDBY)
    failover_s = lose(PRIMARY)

    return [
        Row("pause after losing the standby, s", standby_pause_s, "at most 6"),
        Row("failover without data=, s", plain_failover_s),
        Row("  longer with data=, s", failover_s - plain_failover_s, f"at most {goal_s}"),
    ]


def add_volume(shop: Shop) -> None:
    shop.create(f"data={DIRECTORY} size={SIZE_MIB}M source=n1 --update")
    shop.wait_until_mirrored()


def add_volume_and_measure_memory(shop: Shop, runs: int) -> list[Row]:
    module_mb = measure_module_mb(shop, runs)
    before = measure_memory_mb(shop, runs)

    add_volume(shop)
    after = measure_memory_mb(shop, runs)

    return [
        Row("more memory, MB", max(after[node] - before[node] for node in after), "at most 15"),
        Row("  and for DRBD's module, MB", module_mb),
    ]


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.data", description=__doc__)
    parser.add_argument("runs", type=int, nargs="?", default=3)
    parser.add_argument("--only-downtime", action="store_true")
    parser.add_argument("--only-speed", action="store_true")
    parser.add_argument("--beside-release", action="store_true", help="only commits, of both")
    parser.add_argument("--watchdog", action="store_true", help="fence with softdog, not with BMCs")
    options = parser.parse_args()
    runs = options.runs

    release = RELEASED_VERSION if options.beside_release else ""
    with volume_cluster(
        "bench-data", profile="standard", has_write_cache=False, pcsx_release=release
    ) as cluster:
        if options.watchdog:
            cluster.fence_with_watchdogs()

        shop = Shop(cluster)
        if release:
            print(tabulate(compare_with_release(shop, runs), HEADERS, floatfmt=".2f"))
            return

        if options.only_speed:
            shop.create(f"data={DIRECTORY} size={SIZE_MIB}M source=n1")
            print(tabulate(measure_speed(shop, runs), HEADERS, floatfmt=".2f"))
            return

        shop.create("data=none")
        plain_failover_s = median(
            measure_pause_s(shop, cluster.place("shop-server")) for _ in range(runs)
        )
        cluster.run(f"pcsx resource move shop n1 --wait={PATIENCE_S}; pcsx resource clear shop")

        rows: list[Row] = []
        if options.only_downtime:
            add_volume(shop)
        else:
            rows += add_volume_and_measure_memory(shop, runs)
            rows += measure_speed(shop, runs)
        rows += measure_downtime(shop, runs, plain_failover_s, goal_s=2 if options.watchdog else 3)

    print(tabulate(rows, HEADERS, floatfmt=".2f"))


if __name__ == "__main__":
    main()
