"""What backups cost a service: `python -m tests.bench.backup [RUNS] [--megabytes 1000]`.

Needs root, User-mode Linux, restic and rclone. A shop with that much data on its volume takes one
order after another from a client outside the cluster. Each run has new data, which pcsx, restic
alone and tar each read once. For the rate of commits beside 0.7.0, see `tests.bench.data`.
"""

from __future__ import annotations

import argparse
import time
from collections import defaultdict

from tests.bench.figures import median
from tests.machines.backup_support import PASSWORD_FILE, VAULT, WAIT, BackedUpShop, backup_cluster

QUIET_S = 10
LIMIT_S = 3600


def measure(shop: BackedUpShop, megabytes: int) -> dict[str, float]:
    active = shop.cluster.place("shop-server")
    figures = {}

    def run(line: str, *, check: bool = True) -> None:
        shop.cluster.machines.run(active, line, check=check, timeout_s=LIMIT_S)

    def renew_data() -> None:
        run(f"head -c {megabytes}M /dev/urandom >/srv/uploads/bulk && sync")
        run("echo 3 >/proc/sys/vm/drop_caches; restic version; pcsx --version")

    def observe(name: str, line: str, *, check: bool = True) -> None:
        with shop.writer(0.005) as writer:
            writer.wait_for_a_success()
            began_s = time.monotonic()
            run(line, check=check)
            figures[f"{name}: duration"] = time.monotonic() - began_s
            writer.wait_for_a_success()
        figures[f"{name}: longest pause"] = writer.longest_gap_s(began_s)

    renew_data()
    observe("nothing", f"sleep {QUIET_S}")
    observe("pcsx backup now", "pcsx backup now shop")

    renew_data()
    restic = f"restic -q -r {VAULT}/shop --password-file {PASSWORD_FILE}"
    observe("restic alone", f"{restic} backup /var/lib/shop /srv/uploads")

    archive = "tar -c /var/lib/shop /srv/uploads | cat >/dev/null"
    switch = f"pcsx resource {{}} shop {WAIT}"
    observe("stop and tar", f"{switch.format('disable')} && {archive} && {switch.format('enable')}")

    observe("failed migration", shop.prepare_deploy("unmigratable", active), check=False)
    run("pcsx backup discard shop --yes")
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("runs", type=int, nargs="?", default=3)
    parser.add_argument("--megabytes", type=int, default=1000)
    arguments = parser.parse_args()

    results = defaultdict(list)
    with backup_cluster("backups") as cluster:
        shop = BackedUpShop(cluster, size=f"{arguments.megabytes * 5 // 2 + 96}M")
        if not cluster.machines.kept:
            shop.create()
        cluster.run("pcsx backup now shop")  # it creates the repository

        for _ in range(arguments.runs):
            for name, seconds in measure(shop, arguments.megabytes).items():
                results[name].append(seconds)

    for name, values in results.items():
        print(f"{name:<34} {median(values):7.2f} s")


if __name__ == "__main__":
    main()
