"""How calm a mirror is: `python -m tests.bench.mirror TASK`. Needs root and User-mode Linux.

- `returns` drains and reboots nodes, and measures how long both copies take to be current again.
- `stalls` pauses the standby's machine for less than the cluster's failure timeout.
- `verifications` compares the copies again and again under writers, and counts the false alarms.
"""

import argparse
import json
import os
import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from statistics import median
from typing import Final

from tests.machines.mirrored_shop import DIRECTORY, Shop, shop_cluster
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S

STALLS_S: Final = (2, 3, 4, 5, 6, 6)
"""The profile `vm` tolerates 8 s."""
FICKLE_WRITER: Final = f"""#!/usr/bin/python3
# Changes its buffers while they are being written, as a virtual machine's disk cache does.
import mmap, os, threading, time

direct = os.open("{DIRECTORY}/direct", os.O_RDWR | os.O_CREAT | os.O_DIRECT)
buffer = mmap.mmap(-1, 4096)
cached = os.open("{DIRECTORY}/mapped", os.O_RDWR | os.O_CREAT)
os.ftruncate(cached, 4096)
mapped = mmap.mmap(cached, 4096)

while True:
    write = threading.Thread(target=os.pwrite, args=(direct, buffer, 0))
    write.start()
    while write.is_alive():
        buffer[:8] = mapped[:8] = os.urandom(8)
        time.sleep(0.0005)
    time.sleep(1)
"""
AWAIT_SCORE: Final = """#!/usr/bin/python3
# Exits once a failover to a node is possible. A process for each query would slow the machine down.
import os, sys, time
from pcsx.services.ocf.tools import call_tool

os.environ["HA_SBIN_DIR"] = "/run/pcsx/compat"
query = (f"--node={sys.argv[1]}", "--promotion=shop-volume", "--lifetime=reboot", "--query")
while not call_tool("crm_attribute", *query, "--quiet").isdecimal():
    time.sleep(0.2)
"""


def read_console(shop: Shop, node: str) -> str:
    return (shop.machines.folder(node) / "console").read_text(errors="replace")


def measure_return(shop: Shop, node: str, bring_back: Callable[[], object]) -> tuple[float, float]:
    """Return the time from the volume's start on *node* until it is current, and clients' pause."""
    other = next(name for name in shop.machines.nodes if "Primary/" in shop.drbd(name))
    starts = read_console(shop, node).count("shop-volume start ok")

    with shop.writer(pause_s=0.1) as writer, ThreadPoolExecutor() as threads:
        writer.wait_for_a_success()
        score = threads.submit(shop.cluster.run, f"await-score {node}", other)
        began = time.monotonic()
        threads.submit(bring_back)
        until(
            lambda: read_console(shop, node).count("shop-volume start ok") > starts,
            PATIENCE_S,
            "the volume starts",
            0.05,
        )
        started = time.monotonic()
        assert not score.done(), score.result()
        score.result()
        catch_up_s = time.monotonic() - started
        time.sleep(3)

    return catch_up_s, writer.longest_gap_s(began)


def measure_returns(shop: Shop, runs: int) -> bool:
    def drain() -> tuple[float, float]:
        primary, standby = shop.wait_until_mirrored()
        shop.cluster.run(f"pcsx node standby {primary} --wait={PATIENCE_S}", standby)
        unstandby = f"pcsx node unstandby {primary}"
        return measure_return(shop, primary, lambda: shop.cluster.run(unstandby, standby))

    def reboot() -> tuple[float, float]:
        _, standby = shop.wait_until_mirrored()
        shop.cluster.run("systemctl stop pcsx && sync", standby)
        shop.machines.cut_power(standby)
        return measure_return(shop, standby, lambda: shop.machines.power_on(standby))

    shop.machines.put("/usr/local/bin/await-score", AWAIT_SCORE)
    is_quick = True
    for event in (drain, reboot):
        catch_ups_s, pauses_s = zip(*(event() for _ in range(runs)), strict=True)
        print(
            f"after a {event.__name__}: current in {median(catch_ups_s):.1f} s "
            f"({', '.join(f'{seconds:.1f}' for seconds in catch_ups_s)}; goal: 5), "
            f"longest pause of a client {max(pauses_s):.1f} s, "
            f"load average {os.getloadavg()[0]:.1f}",
            flush=True,
        )
        is_quick &= median(catch_ups_s) <= 5
    return is_quick


def count_drops(shop: Shop) -> bool:
    drops = 0
    for stall_s in STALLS_S:
        primary, standby = shop.wait_until_mirrored()
        losses = read_console(shop, primary).count("PingAck did not arrive")

        kernel = int((shop.machines.folder(standby) / "pid").read_text())
        os.kill(kernel, signal.SIGSTOP)
        time.sleep(stall_s)
        os.kill(kernel, signal.SIGCONT)

        time.sleep(5)
        drops += read_console(shop, primary).count("PingAck did not arrive") > losses

    print(f"DRBD dropped its standby in {drops} of {len(STALLS_S)} stalls of {STALLS_S} s")
    return not drops


def count_false_alarms(shop: Shop, minutes: float) -> bool:
    primary, _ = shop.wait_until_mirrored()
    shop.machines.put("/usr/local/bin/fickle-writer", FICKLE_WRITER)
    shop.cluster.run("systemd-run --unit=fickle-writer fickle-writer", primary)
    shop.cluster.run("pcsx resource update shop-volume verify_every=1s")

    def read_verification() -> dict:
        status = json.loads(shop.cluster.run("pcsx volume status --json", primary))
        return status["data"]["volumes"][0]["verification"]

    def count_in_log(text: str) -> int:
        return int(shop.cluster.run(f"journalctl -k | grep -c '{text}' || true", primary))

    earlier = read_verification()["at"]
    marks = count_in_log("Out of sync")
    results = {}
    end = time.monotonic() + 60 * minutes
    with shop.writer(pause_s=0.5) as writer:
        while time.monotonic() < end:
            time.sleep(60)
            if (verification := read_verification())["at"] != earlier:
                results[verification["at"]] = verification["differences"]

    shop.cluster.run(
        "systemctl stop fickle-writer; pcsx resource update shop-volume verify_every=", primary
    )
    alarms = sum(map(bool, results.values()))
    print(
        f"{len(results)} verifications, {alarms} false alarms; DRBD marked blocks "
        f"{count_in_log('Out of sync') - marks} times; {shop.count_lost(writer)} of "
        f"{len(writer.acknowledged)} writes lost"
    )
    return bool(results) and not alarms


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.mirror", description=__doc__)
    parser.add_argument("task", choices=("returns", "stalls", "verifications"))
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--minutes", type=float, default=60)
    parser.add_argument("--name", default="bench-mirror", help="the name of the machines")
    options = parser.parse_args()

    with shop_cluster(options.name) as shop:
        tasks = {
            "returns": lambda: measure_returns(shop, options.runs),
            "stalls": lambda: count_drops(shop),
            "verifications": lambda: count_false_alarms(shop, options.minutes),
        }
        raise SystemExit(0 if tasks[options.task]() else 1)


if __name__ == "__main__":
    main()
