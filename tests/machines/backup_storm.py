"""Cut the active node's power at random moments: `python -m tests.machines.backup_storm --cuts 30`.

The cuts take turns at a backup, a restore, a deploy that fails, and a rollback with data. The shop
must come back with data that fits its program, from one moment. Each acknowledged order must be
live, unless the operation was meant to set it aside; then it must be kept on the volume.
"""

import argparse
import itertools
import math
import random
import time
from concurrent.futures import ThreadPoolExecutor, wait
from typing import Final

from tests.machines.backup_support import WAIT, BackedUpShop, backup_cluster
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S

OPERATIONS: Final = ("backup", "restore", "deploy", "rollback")
LIMIT_S: Final = 900


class BackupStorm:
    def __init__(self, shop: BackedUpShop, seed: int) -> None:
        self.shop = shop
        self.cluster = shop.cluster
        self.machines = shop.cluster.machines
        self.random = random.Random(seed)
        self.version = 1
        self.durations_s: dict[str, float] = {}

    def prepare(self, operation: str, node: str) -> str:
        """Return the command for *operation* on *node*."""
        self.cluster.run("pcsx backup discard shop --yes")
        if operation == "backup":
            return "pcsx backup now shop"
        if operation == "restore":
            self.cluster.run("pcsx backup now shop")  # so the last cut has left no lock
            return f"pcsx backup restore shop --yes {WAIT}"
        if operation == "deploy":
            return self.shop.prepare_deploy("broken", node)

        self.version += 1
        self.cluster.run(self.shop.prepare_deploy(str(self.version), node), node)
        return f"pcsx app rollback shop --with-data --yes {WAIT}"

    def perform(self, operation: str) -> bool:
        """Return whether the power was cut during *operation*. If not, note its duration."""
        self.shop.find_standby()
        active = self.cluster.place("shop-server")
        node = self.random.choice([node for node in self.machines.nodes if node != active])
        command = self.prepare(operation, node)
        before = self.shop.read()

        with self.shop.writer() as writer, ThreadPoolExecutor(1) as threads:
            writer.wait_for_a_success()
            began_s = time.monotonic()
            ran = threads.submit(self.machines.run, node, command, check=False, timeout_s=LIMIT_S)

            delay_s = self.random.uniform(0.05, 0.95) * self.durations_s.get(operation, math.inf)
            is_cut = not wait([ran], min(delay_s, LIMIT_S)).done
            if is_cut:
                self.machines.cut_power_at_once([active])
                self.await_return(active, node)
            else:
                self.durations_s[operation] = time.monotonic() - began_s
            status = ran.result().status

            until(self.is_concluded, PATIENCE_S, "no revision is on trial", 3)
            self.cluster.run(f"pcsx status wait {PATIENCE_S}", node)
            writer.wait_for_a_success()

        outcome = self.check(operation, before, writer.acknowledged, has_succeeded=not status)
        cut = f"cut at {delay_s:.1f} of" if is_cut else "no cut in"
        duration_s = self.durations_s[operation]
        print(f"{operation}, {cut} {duration_s:.0f} s: status {status}, {outcome}", flush=True)
        return is_cut

    def await_return(self, victim: str, survivor: str) -> None:
        # The cluster powers it on when it fences it.
        until(lambda: self.machines.is_up(victim), PATIENCE_S, f"{victim} is up", 2)
        status = "pcsx status | head -1"
        until(lambda: "3 of 3" in self.cluster.run(status, survivor), PATIENCE_S, "all are up", 3)

    def is_concluded(self) -> bool:
        return not self.cluster.data("pcsx app history shop")[-1]["is_on_trial"]

    def check(self, operation: str, before: dict, new: set[int], *, has_succeeded: bool) -> str:
        state = self.shop.read()
        assert state["schema"][-1] == state["version"] != "broken", state["schema"]

        # A cut or a snapshot can fall between the two writes of one order.
        def find_differences(state: dict) -> set[int]:
            return {*state["orders"]} ^ {*state["logged"]}

        assert len(find_differences(state) - find_differences(before)) <= 3, "the data is mixed"

        missing = {*before["logged"], *new} - {*state["orders"]}
        if operation in ("backup", "deploy") or not missing:
            assert not missing, f"orders are lost: {missing}"
            assert operation in ("backup", "deploy") or not has_succeeded, "nothing was restored"
            return "the data is unchanged"

        logs = "cat /run/pcsx-volumes/*/root/.pcsx/data/*/files/srv/uploads/log | tr -d '\\0'"
        kept = self.cluster.run(logs, self.cluster.place("shop-server")).split()
        assert missing <= {*map(int, kept)}, "the present data was not kept"
        return f"{len(missing)} orders are kept aside"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("operations", nargs="*", default=OPERATIONS)
    parser.add_argument("--cuts", type=int, default=30)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    operations = arguments.operations

    with backup_cluster("backups") as cluster:
        shop = BackedUpShop(cluster)
        if not cluster.machines.kept:
            shop.create()

        storm = BackupStorm(shop, arguments.seed)
        turns = itertools.cycle(operations)
        cuts = 0
        while cuts < arguments.cuts:
            cuts += storm.perform(next(turns))
        cluster.run("pcsx backup now shop --test")


if __name__ == "__main__":
    main()
