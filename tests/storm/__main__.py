"""A black-box test of real pcsx daemons: rounds of faults, healing and judgement. See README.md."""

import argparse
import os
import random
import shutil
import sys
import tempfile
import threading
import traceback
from collections.abc import Callable
from pathlib import Path

from tests.storm.dba import VERSIONS, install_programs
from tests.storm.galera import GaleraStorm
from tests.storm.lab import isolate, now, sh, spawn
from tests.storm.postgresql import DatabaseStorm
from tests.storm.redis import RedisStorm
from tests.storm.rounds import Rounds
from tests.storm.services import ServicesStorm

SERVICES: dict[str, Callable[[argparse.Namespace, Path], Rounds]] = {
    "galera": GaleraStorm,
    "postgresql": DatabaseStorm,
    "redis": RedisStorm,
}
"""The real services that an option of the same name puts in place of the recording ones."""


def options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.storm", description=__doc__)
    add = parser.add_argument
    add("--nodes", type=int, choices=(2, 3, 5), default=3)
    add("--witness", action="store_true", help="with a witness on a machine of its own")
    add("--seed", type=int, default=random.randrange(10**6), help="by default, a new one")
    add("--minutes", type=float, default=5, help="no round begins after this time")
    add("--profile", choices=("fast", "standard", "vm"), default="standard")
    add("--fence-seconds", type=float, help="time of the device; else two nodes draw 0, 3 or 8")
    add("--bound", type=float, default=180, help="seconds from healing until all must run again")
    add("--fillers", type=int, default=0, help="more services; from 100 on, plans are prepared")
    add("--ext4", action="store_true", help="disks that lose unsynced writes (needs loop devices)")
    services = parser.add_mutually_exclusive_group()
    for name in SERVICES:
        text = f"{name} in place of the services, and clients that write"
        services.add_argument(
            f"--{name}", dest="service", action="store_const", const=name, help=text
        )
    add("--pg-version", choices=VERSIONS, default=VERSIONS[0], help="for --postgresql")
    add("--trial-every", type=int, default=3, help="rounds from trial to trial")
    add("--sabotage", choices=("fence", "disk", "order", "lock", "async"), help="must be caught")
    add("--keep", type=Path, default=Path(tempfile.gettempdir()), help="where logs go")
    return parser.parse_args()


def main() -> int:
    given = options()
    if given.service == "postgresql":  # while the network can still be reached
        given.programs = install_programs(given.pg_version)
    given.keep.mkdir(parents=True, exist_ok=True)
    isolate()
    place = Path(tempfile.mkdtemp(prefix=f"storm-{given.seed}-", dir=given.keep)).resolve()
    storm = SERVICES.get(given.service, ServicesStorm)(given, place)
    began = now()
    print(f"seed {given.seed}, logs in {place}", flush=True)
    threading.excepthook = lambda caught: storm.fail(
        f"the test itself: {''.join(traceback.format_exception(caught.exc_value))}"
    )
    spawn(storm.run).join()
    for node in storm.lab.machines:
        node.power("end", mains=False)
    storm.write_story()
    for mount in filter(
        Path.is_mount, [*place.glob("*/*/*"), *place.glob("*/*"), *place.glob("*")]
    ):
        sh("umount", "-l", mount)
    if storm.failures or os.environ.get("STORM_KEEP"):
        print(f"logs are kept in {place}; begin with the file story")
    else:
        shutil.rmtree(place)
    print(dict(storm.faults.counts))
    print("FAILED" if storm.failures else "ok", storm.summary((now() - began) / 60), flush=True)
    return 1 if storm.failures else 0


if __name__ == "__main__":
    sys.exit(main())
