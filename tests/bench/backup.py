"""What backups cost a service: `python -m tests.bench.backup [RUNS] [--megabytes 1000]`.

Needs root, User-mode Linux, restic and rclone. A shop with that much data on its volume takes one
order after another from a client outside the cluster. Each run has new data, which pcsx, restic
alone and tar each read once. For the rate of commits beside 0.7.0, see `tests.bench.data`.

With `--only-pause`, the data is written once, so only the first run has to read it.
"""

import argparse
import shlex
import time
from collections import defaultdict
from itertools import pairwise
from typing import Final

from tests.bench.figures import median
from tests.machines.backup_support import PASSWORD_FILE, VAULT, WAIT, BackedUpShop, backup_cluster

QUIET_S: Final = 10
LIMIT_S: Final = 3600
PAUSE_GOAL_S: Final = 0.25
MOUNT_LARGE_DISK: Final = (
    "mkfs.ext4 -qF -T largefile -E nodiscard,lazy_itable_init=0 /dev/ubdb && "
    "mkdir -p /var/lib/pcsx-volumes && mount /dev/ubdb /var/lib/pcsx-volumes"
)
WRITE_BULK: Final = """
import random, sys
with open("/srv/uploads/bulk", "wb") as file:
    for _ in range(int(sys.argv[1])):
        file.write(random.randbytes(1 << 20))
"""


class BackupBench:
    def __init__(self, shop: BackedUpShop, megabytes: int) -> None:
        self.shop = shop
        self.megabytes = megabytes
        self.active = shop.cluster.place("shop-server")
        self.results: dict[str, list[float]] = defaultdict(list)

    def run(self, line: str, *, check: bool = True) -> None:
        self.shop.cluster.machines.run(self.active, line, check=check, timeout_s=LIMIT_S)

    def renew_data(self) -> None:
        self.run(f"python3 -c {shlex.quote(WRITE_BULK)} {self.megabytes} && sync")
        self.run("echo 3 >/proc/sys/vm/drop_caches; restic version; pcsx --version")
        self.shop.find_standby()

    def observe(self, name: str, line: str, *, check: bool = True) -> None:
        with self.shop.writer(0.005) as writer:
            writer.wait_for_a_success()
            began_s = time.monotonic()
            self.run(line, check=check)
            duration_s = time.monotonic() - began_s
            writer.wait_for_a_success()

        pause_s = writer.longest_gap_s(began_s)
        self.results[f"{name}: duration"].append(duration_s)
        self.results[f"{name}: longest pause"].append(pause_s)
        print(f"{name} took {duration_s:.1f} s, with a pause of {pause_s:.2f} s", flush=True)

        # A snapshot can only cause those at the beginning and at the end.
        for earlier, later in pairwise(writer.successes):
            if later > began_s and later - earlier > PAUSE_GOAL_S:
                print(f"  {later - earlier:.2f} s after {earlier - began_s:.1f} s", flush=True)

    def measure_backup(self) -> None:
        self.observe("nothing", f"sleep {QUIET_S}")
        self.observe("pcsx backup now", "pcsx backup now shop")

    def measure_others(self) -> None:
        self.renew_data()
        restic = f"restic -q -r {VAULT}/shop --password-file {PASSWORD_FILE}"
        self.observe("restic alone", f"{restic} backup /var/lib/shop /srv/uploads")

        archive = "tar -c /var/lib/shop /srv/uploads | cat >/dev/null"
        stop, start = (f"pcsx resource {verb} shop {WAIT}" for verb in ("disable", "enable"))
        self.observe("stop and tar", f"{stop} && {archive} && {start}")

        deploy = self.shop.prepare_deploy("unmigratable", self.active)
        self.observe("failed migration", deploy, check=False)
        self.run("pcsx backup discard shop --yes")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("runs", type=int, nargs="?", default=3)
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--only-pause", action="store_true")
    arguments = parser.parse_args()

    # A migration needs room for a second set of the data.
    sets = 1 if arguments.only_pause else 2
    size_mb = int(arguments.megabytes * sets * 1.15) + 96

    with backup_cluster(f"backups-{arguments.megabytes}", disk=f"{size_mb + 4096}M") as cluster:
        shop = BackedUpShop(cluster, size=f"{size_mb}M")
        if not cluster.machines.kept:
            cluster.machines.everywhere(MOUNT_LARGE_DISK)
            shop.create()
            cluster.run("pcsx backup now shop")  # it creates the repository

        bench = BackupBench(shop, arguments.megabytes)
        for number in range(arguments.runs):
            if number == 0 or not arguments.only_pause:
                bench.renew_data()
            bench.measure_backup()
            if not arguments.only_pause:
                bench.measure_others()

    for name, values in bench.results.items():
        print(f"{name:<34} {median(values):7.2f} s")


if __name__ == "__main__":
    main()
