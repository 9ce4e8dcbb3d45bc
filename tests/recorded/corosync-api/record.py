#!/usr/bin/env python3
"""Records what Corosync's tools print on real machines, normalised, and compares with it later.

record.py record CASE NODE     run the commands on NODE of the rig, write CASE/*.txt
record.py compare CASE NODE    run them again on that node, and print the differences
"""

import difflib
import os
import re
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
RIG = HERE.parents[1] / "rigs/machines/machines.py"

COMMANDS = {
    "quorumtool-s": "corosync-quorumtool -s",
    "quorumtool-s-p": "corosync-quorumtool -s -p",
    "quorumtool-l": "corosync-quorumtool -l",
    "quorumtool-i": "corosync-quorumtool -i",
    "cfgtool-s": "corosync-cfgtool -s",
    "cfgtool-s-b": "corosync-cfgtool -s -b",
    "cfgtool-s-i": "corosync-cfgtool -s -i 0",
    "cfgtool-n": "corosync-cfgtool -n",
    "cfgtool-a": "corosync-cfgtool -a 2",
    "cmapctl": "corosync-cmapctl",
    "cmapctl-get": "corosync-cmapctl -g totem.cluster_name nodelist.node.1.nodeid",
    "cmapctl-get-none": "corosync-cmapctl -g no.such.key",
    "cmapctl-cluster-name": "corosync-cmapctl totem.cluster_name",
    "cmapctl-nodelist": "corosync-cmapctl nodelist",
    "cmapctl-track": "f=$(mktemp);"
    """ shown() { timeout 60 sh -c "until grep -q '$1' $f; do sleep 0.1; done"; };"""
    " (shown finish; corosync-cmapctl -s t.a u8 7;"
    " corosync-cmapctl -s t.a u8 8; corosync-cmapctl -s t.b str x;"
    " corosync-cmapctl -d t.a; corosync-cmapctl -D t.; shown 'delete> t.b'; echo q)"
    " | stdbuf -oL corosync-cmapctl -T t. >$f && cat $f",
    "cpgtool": "corosync-cpgtool",
    "cpgtool-n": "corosync-cpgtool -n",
    "cpgtool-e": "corosync-cpgtool -e -d ' '",
    "dlm_tool-status": "dlm_tool status",
    "dlm_tool-ls": "dlm_tool ls",
}

NORMAL = [
    (r"(?m)^(Date: +).*$", r"\1DATE"),
    (r"(?m)^(Ring ID: +\d+)\.\w+$", r"\1.SEQ"),
    (r"(?m)^(Ring ID: +)\w+/(\w+)$", r"\1SEQ/\2"),
    (r"(?m)^(runtime\.services\.\S+\.[rt]x \(u64\) = )\d+$", r"\1N"),
    (r"(?m)^(runtime\.members\.\d+\.join_count \(u32\) = )\d+$", r"\1N"),
    (r"(?m)^(resources\.\S+ \((?:u64|dbl|i32)\) = )[\d.]+$", r"\1N"),
    (r"(?m)^(runtime\.votequorum\.ev_barrier \(u32\) = )\d+$", r"\1N"),
    (r"(?m)^(\s+)\d+(\s+\d+ \([\d.]+\))$", r"\1PID\2"),
    (r"(?m)^(dlm:\S*) \d+ (\d+)", r"\1 PID \2"),
    (r"ring seq \d+ \d+", "ring seq SEQ SEQ"),
    (r"daemon now \d+ fence_pid \d+", "daemon now T fence_pid PID"),
    (r"(add|rem|fail|fence|at) [1-9]\d*", r"\1 T"),
    (r" at 0 [1-9]\d*", " at 0 T"),
    (r" at T [1-9]\d*", " at T T"),
    (r"seq \d+,\d+", "seq N,N"),
]


def run(node, line):
    """Return what the command prints on the node, normalised, with its exit status."""
    done = subprocess.run(
        [RIG, "run", node, line], stdout=subprocess.PIPE, text=True, env=os.environ
    )
    text = done.stdout
    for pattern, plain in NORMAL:
        text = re.sub(pattern, plain, text)
    end = "" if text.endswith("\n") or not text else "\n"
    return f"$ {line}\n{text}{end}# status {done.returncode}\n"


def main():
    verb, case, node = sys.argv[1:4]
    folder = HERE / case
    folder.mkdir(exist_ok=True)
    differ = 0
    for name, line in COMMANDS.items():
        text = run(node, line)
        path = folder / f"{name}.txt"
        if verb == "record":
            path.write_text(text)
        elif text != (want := path.read_text()):
            differ += 1
            sys.stdout.writelines(
                difflib.unified_diff(
                    want.splitlines(True),
                    text.splitlines(True),
                    f"{case}/{name} (Corosync)",
                    f"{case}/{name} (now)",
                )
            )
    sys.exit(bool(differ))


if __name__ == "__main__":
    main()
