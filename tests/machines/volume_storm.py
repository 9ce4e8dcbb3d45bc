"""Random faults under a writer: `python -m tests.machines.volume_storm --faults 60`.

Each round has six or seven faults in quick succession. Then all is repaired, and the service must
return with two current copies, every row that it has acknowledged and every file that was synced.
The exit status is 0 only if that always holds, DRBD never reports a split brain, and the images are
equal at the end.

A storm can run in parts, each with its own `--seed`. With `PCSX_TEST_KEEP=1`, a part continues on
the machines of the last one. On new machines, the first fault strikes the volume's first copy.

`--sabotage` proves the judge: it breaks the machines' copy of the code, and writes must be lost.
"""

import argparse
import contextlib
import os
import random
import re
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from tests.machines.disk_images import SITE_PACKAGES
from tests.machines.mirrored_shop import DIRECTORY, Shop
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S
from tests.machines.volume_support import volume_cluster
from tests.machines.writes import NumberWriter
from tests.waiting import TimedOut

VOLUME_CODE: Final = f"{SITE_PACKAGES}/pcsx/services/volume"
STORAGE: Final = "/var/lib/pcsx-volumes"
RESYNC_BEGINS: Final = "Began resync"
SIZE: Final = "64M"
FAILURE_TIMEOUT_S: Final = 8
"""That of the profile `vm`. The mirror drops a peer a second or two later."""
FENCING_S: Final = FAILURE_TIMEOUT_S + 6
"""By then, the cluster has rebooted a machine that has lost power, if it can."""
UNUSED_UNITS: Final = (
    "systemd-udev-trigger.service systemd-binfmt.service systemd-user-sessions.service "
    "systemd-random-seed.service modprobe@.service systemd-journal-flush.service dev-mqueue.mount "
    "sys-fs-fuse-connections.mount sys-kernel-config.mount"
)
"""These take half of each boot."""
WRITE_THROUGH: Final = """\
    run("sh", "-c", f"echo write through >/sys/block/{device[5:]}/queue/write_cache")
"""
"""The kernel sends no flush to a loop device that claims to have no cache."""


class Sabotage(NamedTuple):
    """Replaces *old* with *new* in a *file*. The *fault* is the one that shows the damage."""

    file: str
    old: str
    new: str
    fault: str
    needs_reboot: bool = True
    """False if the fault itself restarts the daemon that has to use the new code."""


SABOTAGES: Final = {
    "stale-record": Sabotage(
        file="decisions.py",
        old="view.node not in record.current",
        new="False",
        fault="cut the primary of a broken mirror",
    ),
    "proof": Sabotage(
        file="agent/instance.py",
        old="is_proven=not self.state.get(UNPROVEN)",
        new="is_proven=True",
        fault="restore the standby's files",
        needs_reboot=False,
    ),
    "flushes": Sabotage(
        file="agent/backing.py",
        old="    discard_limit = ",
        new=WRITE_THROUGH + "    discard_limit = ",
        fault="cut all power",
    ),
}


class Invoices:
    """Files that are synced once, and never written again.

    The database soon rewrites its last pages, which can hide that a copy has missed them.
    """

    def __init__(self, shop: Shop) -> None:
        self._machines = shop.machines
        self.digests: dict[str, str] = {}
        """Those of the files whose sync has succeeded, by path."""

    def write(self, node: str, timeout_s: float) -> bool:
        """Write a new file, and return whether *node* has the volume and has synced it in time."""
        path = f"{DIRECTORY}/invoice-{time.time_ns()}"
        line = (
            f"mountpoint -q {DIRECTORY} && head -c 65536 /dev/urandom >{path} && "
            f"sync {path} {DIRECTORY} && md5sum <{path}"
        )
        ran = self._machines.run(node, line, check=False, timeout_s=timeout_s)
        if ran.status == 0:
            self.digests[path] = ran.out.split()[0]
        return ran.status == 0

    def list_lost(self, node: str) -> list[str]:
        """Return the files that are missing or damaged on *node*, which must have the volume."""
        line = f"mountpoint {DIRECTORY} && {{ md5sum {DIRECTORY}/invoice-* || true; }}"
        served = self._machines.run(node, line).out.splitlines()
        return [path for path, digest in self.digests.items() if f"{digest}  {path}" not in served]


class VolumeStorm:
    """The faults, and the judge."""

    def __init__(self, shop: Shop, writer: NumberWriter, seed: int, openers: list[str]) -> None:
        """The first rounds begin with the faults in *openers*."""
        self.shop = shop
        self.machines = shop.cluster.all_machines
        self.writer = writer
        self.counts = Counter[str]()
        self._dice = random.Random(seed)
        self._repairs = contextlib.ExitStack()
        self._primary = ""
        self._standby = ""
        self.invoices = Invoices(shop)
        self._off_since: dict[str, float] = {}
        self.faults: dict[str, Callable[[], None]] = {
            "cut the primary": lambda: self._cut_power(self._primary),
            "cut the standby": lambda: self._cut_power(self._standby),
            "cut any machine": lambda: self._cut_power(self._dice.choice(self.machines.nodes)),
            "isolate the primary": lambda: self._isolate(self._primary),
            "isolate the standby": lambda: self._isolate(self._standby),
            "break the mirror": self._break_mirror,
            "cut the primary of a broken mirror": self._cut_primary_of_broken_mirror,
            "drain the primary": self._drain,
            "cut all power": self.cut_all_power,
        }
        self.first_faults: dict[str, Callable[[], None]] = {
            "roll the standby back": lambda: self._roll_back(self._standby),
            "roll the primary back": lambda: self._roll_back(self._primary),
            "cut all power, roll the primary back": lambda: self._roll_back(
                self._primary, cuts_all=True
            ),
            "cut all power, roll the standby back": lambda: self._roll_back(
                self._standby, cuts_all=True
            ),
            "restore the standby's files": lambda: self._restore_files(self._standby),
            "restore the primary's files": lambda: self._restore_files(self._primary),
            "cut during a resync": self._cut_during_resync,
            "cut during a grow": self._cut_during_grow,
            "cut during a verification": self._cut_during_verification,
        }
        """These need two current copies, so they can only begin a round."""
        if not shop.cluster.has_witness:
            self.first_faults["cut during a relocation"] = self._cut_during_relocation
            self.first_faults["lose the standby until it is replaced"] = self._replace_standby
        self._deck = openers[::-1]

    # Faults

    def _cut_power(self, node: str) -> None:
        self._await_machine(node)
        self.machines.cut_power(node)

    def _isolate(self, node: str) -> None:
        self._await_machine(node)
        self.machines.cut_cable(node)
        time.sleep(self._dice.uniform(2, 2 * FAILURE_TIMEOUT_S))
        self.machines.reconnect_cable(node)

    def _break_mirror(self) -> None:
        self._await_machine(self._standby)
        with self.shop.broken_mirror(self._standby):
            time.sleep(self._dice.uniform(2, 2 * FAILURE_TIMEOUT_S))

    def _cut_primary_of_broken_mirror(self) -> None:
        """Leave only a stale copy, for long enough that the cluster could promote it."""
        self._await_machine(self._standby)
        self._repairs.enter_context(self.shop.broken_mirror(self._standby))
        time.sleep(FAILURE_TIMEOUT_S + 3)
        self._await_machine(self._primary)
        if self._wait_for_a_write(limit_s=15):
            self.invoices.write(self._primary, timeout_s=5)

        with self.machines.unplugged(self._primary):
            self._wait_for_a_write(limit_s=35)
            self._look_for_losses()

    def _replace_standby(self) -> None:
        update = "pcsx resource update shop-volume rebuild_after="
        self._run_anywhere(f"{update}20s")
        self._repairs.callback(self._run_anywhere, update)

        # An earlier fault of the round may keep the spare from taking over.
        with self.machines.unplugged(self._standby), contextlib.suppress(TimedOut):
            time.sleep(20)
            until(self.shop.find_copies, 150, "the spare has a copy", 10)
            self.counts["rebuilt copies"] += 1

    def _roll_back(self, node: str, *, cuts_all: bool = False) -> None:
        """Revert the whole machine to a snapshot that was taken while it was running."""
        self.machines.take_snapshot(node)
        self._write_for_a_while()

        if cuts_all:
            self.machines.cut_all_power()
        with self.machines.unplugged(node):
            self.machines.restore_snapshot(node)

        if cuts_all:
            self._power_on_in_any_order()

        self._serve_from(node)

    def _restore_files(self, node: str) -> None:
        """Put back a backup of the copy's files, or of some, which were saved one after another."""
        names = self._dice.choice(("copy meta.img data.img", "data.img meta.img copy", "data.img"))
        log(f"  the backup has {names}")
        save = f"for name in {names}; do cp -a $name /root/backup; sleep 1; done"
        self.machines.run(
            node, f"rm -rf /root/backup; mkdir /root/backup; cd {STORAGE}/shop-*/ && {save}"
        )
        self._write_for_a_while()

        restore = f"cp -a /root/backup/* {STORAGE}/shop-*/ && sync"
        self.machines.run(node, f"systemctl stop pcsx && {restore} && systemctl start pcsx")
        self._serve_from(node)

    def _write_for_a_while(self) -> None:
        assert self.invoices.write(self._primary, timeout_s=60)

        for _ in range(4):
            self._wait_for_a_write(limit_s=30)
            time.sleep(1)

    def _serve_from(self, node: str) -> None:
        """Have *node* serve its copy, before a later fault can replace that and hide a loss."""
        self.recover()
        self._find_roles()
        if self._standby == node and not self.counts["lost"]:
            self._drain(limit_s=PATIENCE_S)
            self._wait_for_a_write(limit_s=60)
            self._look_for_losses()

        self._check_invoices()
        log(f"  {self._primary} serves {len(self.invoices.digests)} synced files")

    def _check_invoices(self) -> None:
        self._find_roles()
        if lost := self.invoices.list_lost(self._primary):
            log(f"  synced files are lost on {self._primary}: {lost}")
            self.counts["lost"] += len(lost)

    def _cut_during_resync(self) -> None:
        with self._cutting_at(RESYNC_BEGINS):
            self._request(f"pcsx volume rebuild shop {self._standby}")

    def _cut_during_relocation(self) -> None:
        (spare,) = set(self.machines.nodes) - {self._primary, self._standby}
        with self._cutting_at(RESYNC_BEGINS):
            self._request(f"pcsx volume relocate shop {spare}")

    def _cut_during_verification(self) -> None:
        with self._cutting_at("-> Verify"):
            self._request("pcsx volume verify shop")

    def _cut_during_grow(self) -> None:
        # The files grow first, then DRBD, and then the file system.
        step = self._dice.choice((r"loop\d+", r"drbd\d+"))
        with self._cutting_at(f"{step}: detected capacity change"):
            self._request("pcsx volume grow shop +8M")

    def cut_during_first_copy(self) -> None:
        """Give the running service its volume, and strike while the second copy is being built."""
        self.counts["faults"] += 1
        self.counts["cut during the first copy"] += 1
        log("cut during the first copy")

        with ThreadPoolExecutor() as threads, self._cutting_at(RESYNC_BEGINS):
            threads.submit(self.shop.create, f"data={DIRECTORY} size={SIZE} --update", waits=False)

    @contextlib.contextmanager
    def _cutting_at(self, pattern: str) -> Iterator[None]:
        """After the block, cut the power of the first or second machine that logs *pattern*.

        A command on the machine would be too slow to hit what takes only a few seconds.
        """
        consoles = {node: self.machines.folder(node) / "console" for node in self.machines.nodes}
        offsets = {node: console.stat().st_size for node, console in consoles.items()}
        rank = self._dice.choice((0, 1))
        witnesses: list[str] = []

        def is_logged() -> bool:
            for node, console in consoles.items():
                text = console.read_bytes()[offsets[node] :].decode(errors="replace")
                if node not in witnesses and re.search(pattern, text):
                    witnesses.append(node)
            return len(witnesses) > rank

        yield
        until(is_logged, PATIENCE_S, f"the kernel logs {pattern}", 0.1)
        self.machines.cut_power_at_once([witnesses[rank]])
        log(f"  {witnesses[rank]} has lost power")

    def _request(self, line: str) -> None:
        """Have the primary run *line* until it is accepted, without waiting for that."""
        retries = f"for _ in 1 2 3 4 5; do {line} && break; sleep 5; done"
        run = partial(self.machines.run, self._primary, retries, check=False)
        threading.Thread(target=run, daemon=True).start()

    def _drain(self, limit_s: float = 10) -> None:
        """Drain the primary until the standby has taken over, which it may be unable to do."""
        node = self._primary
        self._await_machine(node)
        self._run_anywhere(f"pcsx node standby {node} --force")

        with contextlib.suppress(TimedOut):
            until(lambda: " Primary/" in self.shop.drbd(self._standby), limit_s, "it moves", 1)
        self._run_anywhere(f"pcsx node unstandby {node}")

    def cut_all_power(self) -> None:
        self.machines.cut_all_power()
        self._power_on_in_any_order()

    def _power_on_in_any_order(self) -> None:
        for node in self._dice.sample(self.machines.nodes, len(self.machines.nodes)):
            self.machines.power_on(node)
            time.sleep(self._dice.choice((0, 0, 5)))

    def _await_machine(self, node: str) -> None:
        """Wait until *node* runs pcsx. A fault that struck it any earlier would test nothing."""

        def is_running() -> bool:
            self._power_on_all()
            if not self.machines.is_on(node):
                return False
            is_active = "systemctl is-active pcsx || systemctl is-active pcsx-witness"
            return not self.machines.run(node, is_active, check=False, timeout_s=10).status

        until(is_running, PATIENCE_S, f"{node} runs pcsx", 1)

    def _wait_for_a_write(self, limit_s: float) -> bool:
        count = len(self.writer.successes) + 3
        deadline = time.monotonic() + limit_s
        while len(self.writer.successes) < count and time.monotonic() < deadline:
            time.sleep(0.5)
        return len(self.writer.successes) >= count

    def _run_anywhere(self, line: str) -> None:
        def has_run() -> bool:
            self._power_on_all()
            nodes = self.shop.machines.nodes
            return any(self.machines.run(node, line, check=False).status == 0 for node in nodes)

        until(has_run, PATIENCE_S, line, 2)

    # Rounds

    def draw_faults(self) -> list[str]:
        """Return a round's faults. The first ones go through all kinds before any is repeated."""
        if not self._deck:
            self._deck = self._dice.sample(list(self.first_faults), len(self.first_faults))
        others = self._dice.sample(list(self.faults), self._dice.choice((5, 5, 6)))
        return [self._deck.pop(), *others]

    def run_round(self, faults: list[str]) -> None:
        """Strike with *faults*, repair everything, and judge."""
        with self._repairs:
            for fault in faults:
                self._find_roles()
                if self._wait_for_a_write(limit_s=2):
                    self.invoices.write(self._primary, timeout_s=5)
                    self.counts["faults while serving"] += 1

                log(f"{fault} (primary {self._primary}, standby {self._standby})")
                self.counts[fault] += 1
                self.counts["faults"] += 1
                (self.first_faults | self.faults)[fault]()
                if self.counts["lost"]:
                    break

                # Some faults strike during a recovery, and the others when the service is back.
                time.sleep(1)
                self._wait_for_a_write(limit_s=self._dice.choice((0, 0, 5, 15)))

        if not self.counts["lost"]:
            self.recover()
            self.counts["lost"] = self.shop.count_lost(self.writer)
            self._check_invoices()

    def recover(self) -> None:
        """Wait for two current copies. A cleanup that this needs is counted against pcsx."""
        try:
            self._wait_until_mirrored()
        except TimedOut:
            log("the service has not recovered without help; cleaning up")
            print(self.machines.run(self._primary, "pcsx status", check=False).out, flush=True)
            self.counts["cleanups"] += 1
            self._run_anywhere("pcsx resource cleanup")
            self._wait_until_mirrored()

    def _wait_until_mirrored(self) -> None:
        def is_mirrored() -> bool:
            self._power_on_all()
            if not self.shop.write(time.time_ns()):
                return False
            self._look_for_losses()
            return bool(self.counts["lost"] or self.shop.find_copies())

        until(is_mirrored, PATIENCE_S, "the volume has two current copies", 2)

    def _power_on_all(self) -> None:
        """Switch on the machines that fencing has left off.

        A fence agent that finds its target on again right after its order waits for 40 s.
        """
        now = time.monotonic()
        for node in self.machines.nodes:
            if self.machines.is_on(node):
                self._off_since.pop(node, None)
            elif now - self._off_since.setdefault(node, now) > FENCING_S:
                self.machines.power_on(node)

    def _find_roles(self) -> None:
        """Note the nodes' roles. While no node is the primary, the former ones remain."""
        for node in self.shop.machines.nodes:
            record = self.shop.record(node) if " Primary/" in self.shop.drbd(node) else None
            if record is not None:
                self._primary = node
                self._standby = record.peer_of(node) or self._standby
                return

    def _look_for_losses(self) -> None:
        acknowledged = set(self.writer.acknowledged)
        stored = self.shop.list_numbers()
        if stored is not None:
            self.counts["lost"] = max(self.counts["lost"], len(acknowledged - stored))


def log(text: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {text}", flush=True)


def apply_sabotage(shop: Shop, sabotage: Sabotage) -> None:
    """Change the machines' code. Their daemons use it after a reboot."""
    path = f"{VOLUME_CODE}/{sabotage.file}"
    code = shop.cluster.run(f"cat {path}")
    assert sabotage.old in code, "the sabotage no longer fits the code"
    shop.machines.put(path, code.replace(sabotage.old, sabotage.new))


def run_storm(shop: Shop, arguments: argparse.Namespace) -> bool:
    """Return whether the volume has kept its promise."""
    sabotage = SABOTAGES.get(arguments.sabotage)
    writer = shop.writer()
    storm = VolumeStorm(shop, writer, arguments.seed, arguments.open_with)
    for fault in arguments.without:
        del storm.faults[fault]

    rounds = 0
    with writer:
        if not shop.machines.kept:
            writer.wait_for_a_success()
            storm.cut_during_first_copy()
        storm.recover()

        if sabotage is not None:
            apply_sabotage(shop, sabotage)
            if sabotage.needs_reboot:
                storm.cut_all_power()
                storm.recover()

        while storm.counts["faults"] < arguments.faults and not storm.counts["lost"]:
            rounds += 1
            storm.run_round([sabotage.fault] if sabotage else storm.draw_faults())
            log(
                f"round {rounds}: {storm.counts['faults']} faults, "
                f"{len(writer.acknowledged)} rows, {len(storm.invoices.digests)} files, "
                f"{storm.counts['lost']} lost; load average {os.getloadavg()[0]:.0f}"
            )

    split_brains = shop.list_split_brains()
    log(f"{len(split_brains)} split brains; {dict(storm.counts)}")
    if storm.counts["lost"]:
        return False

    are_equal = shop.are_images_equal()
    log(f"the images are {'equal' if are_equal else 'different'}")
    return are_equal and not (storm.counts["cleanups"] or split_brains)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--faults", type=int, default=60)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument(
        "--open-with",
        nargs="+",
        default=[],
        metavar="FAULT",
        help="what the first rounds begin with",
    )
    parser.add_argument(
        "--without", nargs="+", default=[], metavar="FAULT", help="later faults to leave out"
    )
    parser.add_argument("--witness", action="store_true", help="two nodes and a witness")
    parser.add_argument("--sabotage", choices=SABOTAGES)
    parser.add_argument("--name", default="volume-storm", help="the name of the machines")
    arguments = parser.parse_args()

    with volume_cluster(arguments.name, has_witness=arguments.witness) as cluster:
        cluster.all_machines.everywhere(f"systemctl mask --no-reload {UNUSED_UNITS} && sync")
        shop = Shop(cluster)
        if not cluster.machines.kept:
            shop.create("data=none")

        try:
            sys.exit(0 if run_storm(shop, arguments) else 1)
        finally:
            shop.cluster.keep_journals(Path("/tmp/pcsx-machines") / arguments.name)


if __name__ == "__main__":
    main()
