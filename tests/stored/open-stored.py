#!/usr/bin/env python3
"""Start pcsx on what an earlier release stored, and compare: open-stored.py [PCSX] [N...]

format-N.tar.xz is the state of three nodes after a power cut, with the earlier output of
`status --json`, `cluster cib`, `history` and `ticket show`. The exit status is 0 if each format
opens whole: the same configuration, history and tickets, all nodes online, and the services run.
It needs no root, uses loopback only, and takes some 15 s for each format.
"""

import os
import re
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path
from xml.etree import ElementTree

HERE = Path(__file__).resolve().parent


def configuration(text):
    """The configuration as text without the order of attributes or blanks."""
    tree = ElementTree.fromstring(text).find("configuration")
    for element in tree.iter():
        element.text = element.tail = None
    return ElementTree.canonicalize(ElementTree.tostring(tree))


def opened(program, number):
    base = Path(f"/tmp/pcsx-stored-{number}")
    shutil.rmtree(base, ignore_errors=True)
    subprocess.run(["tar", "-C", "/tmp", "-xJf", HERE / f"format-{number}.tar.xz"], check=True)
    demo = next(base.glob("pcsx-demo-*"))
    net = re.search(r"ip=(127\.\d+\.\d+)\.200", (base / "history.txt").read_text())[1]
    daemons = []
    faults = []
    os.environ.pop("PCSX_SOCKET", None)
    try:
        for i, node in enumerate(("n1", "n2", "n3"), 1):
            (demo / node / "run").mkdir(exist_ok=True)
            with open(demo / node / "log", "ab") as log:
                daemons.append(
                    subprocess.Popen(
                        [
                            program,
                            "daemon",
                            "--config",
                            "/dev/null",
                            "--name",
                            node,
                            "--state-dir",
                            demo / node / "state",
                            "--address",
                            f"{net}.{i}",
                            "--port",
                            "5450",
                            "--bootstrap-key",
                            demo / "bootstrap.key",
                            "--discovery",
                            "no",
                        ],
                        env={**os.environ, "PCSX_RUN_DIR": str(demo / node / "run")},
                        stdin=subprocess.DEVNULL,
                        stdout=log,
                        stderr=log,
                        start_new_session=True,
                    )
                )
        os.environ["PCSX_SOCKET"] = str(demo / "n1/run/pcsx.sock")

        def output_of(*words):
            done = subprocess.run([program, *words], capture_output=True, text=True)
            return (
                done.stdout if done.returncode == 0 else f"status {done.returncode}: {done.stderr}"
            )

        deadline = time.monotonic() + 60
        while time.monotonic() < deadline:
            text = output_of("status")
            if (
                "3 of 3 nodes online" in text
                and re.search(r"web\s.*Started", text)
                and "Promoted: [" in text
            ):
                break
            time.sleep(1)
        else:
            faults.append(f"not all runs after 60 s:\n{text}")
        try:
            if configuration(output_of("cluster", "cib")) != configuration(
                (base / "cib.xml").read_text()
            ):
                faults.append("the configuration differs")
        except (ElementTree.ParseError, AttributeError) as error:
            faults.append(f"the configuration cannot be read: {error}")
        now = output_of("history").split()
        if missing := [
            word for word in (base / "history.txt").read_text().split() if word not in now
        ]:
            faults.append(f"the history lacks {missing[:5]}")
        tickets = output_of("ticket", "show")
        if any(f"{name}Ticket: granted" not in tickets for name in ("east", "west")):
            faults.append(f"the tickets differ: {tickets}")
    finally:
        for daemon in daemons:
            daemon.terminate()
        for daemon in daemons:
            try:
                daemon.wait(20)
            except subprocess.TimeoutExpired:
                os.killpg(daemon.pid, signal.SIGKILL)
    shutil.rmtree(base, ignore_errors=True)
    return faults


def main():
    program = sys.argv[1] if len(sys.argv) > 1 else "pcsx"
    numbers = sys.argv[2:] or sorted(
        re.search(r"\d+", p.name)[0] for p in HERE.glob("format-*.tar.xz")
    )
    bad = False
    for number in numbers:
        faults = opened(shutil.which(program) or program, number)
        print(f"format {number}: {'; '.join(faults) or 'opens whole'}")
        bad |= bool(faults)
    sys.exit(bad)


if __name__ == "__main__":
    main()
