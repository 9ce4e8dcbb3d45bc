"""Stands in for `sg_persist` and `mpathpersist`, with a disk whose reservations are in a file.

The file is the device's name with `.json`. It has the key of each machine, and the holder's key.
"""

import argparse
import fcntl
import json
import os
import sys
from pathlib import Path

CONFLICT = 24
"""Status of the real programs if the machine has not registered the key that it uses."""


def main() -> int:
    """Carry out one command of the reservations."""
    parser = argparse.ArgumentParser()
    for names in ("-n", "-i", "-o", "-k", "-r", "-V", "-I --register", "-R --reserve"):
        parser.add_argument(*names.split(), action="store_true")
    parser.add_argument("-A", "--preempt-abort", action="store_true")
    for names in ("-d", "-T --prout-type", "-K --param-rk", "-S --param-sark"):
        parser.add_argument(*names.split())
    given = parser.parse_args()
    me = os.uname().nodename
    if given.V:
        return 0
    with Path(f"{given.d}.json").open("r+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        disk = json.load(file)
        keys = disk["keys"]
        if given.i:
            shown = [f"    0x{key}" for key in keys.values()] if given.k else []
            print("keys:", *shown, sep="\n")
            if given.r and disk["holder"]:
                print(f"    Key=0x{disk['holder']}")
            return 0
        if given.register:
            if me in keys and disk["holder"] == keys[me]:
                disk["holder"] = given.param_sark
            keys[me] = given.param_sark
        elif keys.get(me) != given.param_rk:
            return CONFLICT
        elif given.reserve:
            disk["holder"] = disk["holder"] or given.param_rk
        else:
            disk["keys"] = {name: key for name, key in keys.items() if key != given.param_sark}
            if disk["holder"] == given.param_sark:
                disk["holder"] = given.param_rk
        file.seek(0)
        file.truncate()
        json.dump(disk, file)
    return 0


if __name__ == "__main__":
    sys.exit(main())
