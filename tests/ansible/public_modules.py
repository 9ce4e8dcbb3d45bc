"""Run the public Ansible modules for pcs: `python -m tests.ansible.public_modules WHEEL...`.

A WHEEL is the PyPI package `ansible`, as `pip download --no-deps ansible==12.3.0` gets it. Each
call runs four times, on daemons on loopback: in check mode, for real, again, and in check mode.
Printed is the result of each run, and the one that a cluster of Pacemaker gives if it differs.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
import time
import zipfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

from pcsx.shell.commands.compat import NAMES
from tests.loopback.conftest import Daemons

HOME = "ansible_collections/community/general/"
RESOURCE, STONITH, CLUSTER, INFO = (
    f"pacemaker_{name}" for name in ("resource", "stonith", "cluster", "info")
)
SIDE_BY_SIDE = 4
SAME = "ok ok ok ok"
NEW = "ok changed ok ok"
BAD = "ok failed failed ok"
NOT_CHECKED = "changed changed changed changed"
"""What the modules of Ansible 2.3 to 10 report for what they cannot compare."""


class Call(NamedTuple):
    """A task: what it is about, its module and options, and what its four runs come to."""

    about: str
    module: str
    options: dict[str, Any]
    wanted: str
    at: str = "n1"
    since_13: str = ""
    """What the runs come to with the modules since 13, if that is something else."""
    versions: range = range(11, 1000)
    """The releases of community.general that have this state."""


def make(name: str, agent: str = "Dummy", provider: str | None = "pacemaker", **more: Any) -> dict:
    """Return the options that create a resource."""
    kind = {"resource_name": agent}
    if provider:
        kind |= {"resource_standard": "ocf", "resource_provider": provider}
    options = {"name": name, "resource_type": kind, "resource_option": [], "wait": 60}
    return options | more


def part(action: str, *options: str) -> dict[str, Any]:
    """Return the option that puts a resource into a group or a clone."""
    return {"resource_argument": {"argument_action": action, "argument_option": list(options)}}


def fence(name: str, *options: str, **more: Any) -> dict[str, Any]:
    """Return the options that create a fence device."""
    return {
        "name": name,
        "state": "present",
        "stonith_type": "fence_pcsx_demo",
        "stonith_options": list(options),
        "wait": 60,
    } | more


def things(switches: str) -> list[list[Call]]:
    """Return the calls about resources and fence devices, one list for each chain.

    The calls of a chain need each other, in this order; the chains do not.
    """
    works = (f"state_dir={switches}", "pcmk_host_list=n1,n2,n3")
    every = [{"operation_action": "monitor", "operation_option": ["interval=20"]}]
    watched = [{"operation_action": "monitor", "operation_options": ["interval=60s"]}]
    return [
        [
            Call("short name", RESOURCE, make("a1", "attribute", None), NEW),
            Call("cleanup", RESOURCE, {"state": "cleanup", "name": "a1"}, SAME),
            Call("operation", RESOURCE, make("a5", resource_operation=every), NEW),
        ],
        [
            Call("full name", RESOURCE, make("a2"), NEW),
            Call("other option", RESOURCE, make("a2", resource_option=["op_sleep=0"]), SAME),
            Call("disabled", RESOURCE, {"state": "disabled", "name": "a2"}, NEW),
            Call("enabled", RESOURCE, {"state": "enabled", "name": "a2"}, NEW),
            Call("absent", RESOURCE, {"state": "absent", "name": "a2"}, NEW),
        ],
        [
            Call("meta", RESOURCE, make("a3", resource_meta=["priority=2"]), NEW),
            Call("cloned", RESOURCE, {"state": "cloned", "name": "a3"}, NEW),
        ],
        [
            Call(
                "two meta",
                RESOURCE,
                make("a4", resource_meta=["priority=2", "resource-stickiness=5"]),
                NEW,
            ),
            Call(
                "cloned by id",
                RESOURCE,
                {
                    "state": "cloned",
                    "name": "a4",
                    "resource_clone_ids": ["a4-copies"],
                    "resource_clone_meta": ["clone-max=2"],
                },
                NEW,
            ),
        ],
        [
            Call("group", RESOURCE, make("g1", **part("group", "g")), NEW),
            Call("second member", RESOURCE, make("g2", **part("group", "g")), NEW),
            Call("absent member", RESOURCE, {"state": "absent", "name": "g1"}, NEW),
            Call("absent group", RESOURCE, {"state": "absent", "name": "g"}, NEW),
        ],
        [
            Call("clone", RESOURCE, make("c1", **part("clone", "interleave=true")), NEW),
            Call("absent clone", RESOURCE, {"state": "absent", "name": "c1"}, NEW),
            Call(
                "clone by id",
                RESOURCE,
                make("c2", resource_clone_ids=["c2-copies"], resource_clone_meta=["clone-max=2"]),
                NEW,
            ),
        ],
        [
            Call(
                "promotable",
                RESOURCE,
                make("p1", "Stateful", **part("promotable", "notify=true")),
                NEW,
            ),
            Call(
                "master, pcs's older word",
                RESOURCE,
                make("p2", "Stateful", **part("master", "notify=true")),
                NEW,
            ),
        ],
        [
            Call("cleanup of nothing", RESOURCE, {"state": "cleanup", "name": "nothing"}, BAD),
            Call("enabled, but missing", RESOURCE, {"state": "enabled", "name": "nothing"}, BAD),
            Call("unknown agent", RESOURCE, make("u1", "NoSuchAgent"), BAD),
            Call("unknown parameter", RESOURCE, make("u2", resource_option=["ipp=1"]), BAD),
            Call("parameter missing", STONITH, fence("f0"), BAD),
        ],
        [
            Call("fence device", STONITH, fence("f1", *works), NEW),
            Call(
                "operation and meta",
                STONITH,
                fence("f2", *works, stonith_operations=watched, stonith_metas=["priority=1"]),
                NEW,
            ),
            Call("disabled", STONITH, {"state": "disabled", "name": "f2"}, NEW),
            Call("enabled", STONITH, {"state": "enabled", "name": "f2"}, NEW),
            Call("absent", STONITH, {"state": "absent", "name": "f2"}, NEW),
        ],
        [
            Call("validated", STONITH, fence("f3", *works, agent_validation=True), NEW),
            Call("absent", STONITH, {"state": "absent", "name": "f3"}, NEW),
        ],
    ]


WHOLE = [
    Call("everything", INFO, {}, SAME),
    Call("cleanup of all", RESOURCE, {"state": "cleanup"}, SAME),
    Call("maintenance", CLUSTER, {"state": "maintenance"}, NEW),
    Call("online ends maintenance", CLUSTER, {"state": "online"}, NEW,
         since_13="changed changed ok ok"),
    Call("maintenance", CLUSTER, {"state": "maintenance"}, NEW, versions=range(14, 1000)),
    Call("unmaintenance", CLUSTER, {"state": "unmaintenance"}, NEW, versions=range(14, 1000)),
    Call("cleanup", CLUSTER, {"state": "cleanup"}, SAME, versions=range(11, 14)),
    Call("online already", CLUSTER, {"state": "online", "name": "n3"}, SAME),
    Call("offline", CLUSTER, {"state": "offline", "name": "n3"}, NEW),
    # Since 13, the module takes another node for online unless its state is unclean.
    Call("online", CLUSTER, {"state": "online", "name": "n3"}, NEW, since_13=SAME),
    Call("online there", CLUSTER, {"state": "online", "name": "n3"}, SAME, "n3", NEW),
    # The module compares the status, which names the DC. n3 has just returned, and is not the DC.
    Call("restart", CLUSTER, {"state": "restart", "name": "n3"}, SAME),
    Call("offline itself", CLUSTER, {"state": "offline", "name": "n2"}, NEW, "n2"),
    Call("online itself", CLUSTER, {"state": "online", "name": "n2"}, NEW, "n2"),
    Call("all offline", CLUSTER, {"state": "offline"}, NEW),
    Call("all online", CLUSTER, {"state": "online"}, NEW),
]  # fmt: skip
"""The calls about the whole cluster, in this order, for the modules since community.general 11."""

OLDER = [
    Call("online already", CLUSTER, {"state": "online"}, SAME),
    Call("all nodes online", CLUSTER, {"state": "online", "node": "all"}, SAME),
    Call("a node online", CLUSTER, {"state": "online", "node": "n3"}, SAME),
    Call("cleanup", CLUSTER, {"state": "cleanup"}, NOT_CHECKED),
    Call("offline", CLUSTER, {"state": "offline"}, "changed changed ok ok"),
    Call("online", CLUSTER, {"state": "online"}, "changed changed ok ok"),
    Call("restart", CLUSTER, {"state": "restart"}, NOT_CHECKED),
]
"""The calls for the one module of Ansible 2.3 to 10."""


def link_names(place: Path) -> Path:
    """Return a directory with this checkout's pcsx under the names of the programs it replaces."""
    program = place / "bin/pcsx"
    program.parent.mkdir()
    program.write_text(
        f"#!/bin/sh\nexec {sys.executable} -c 'import sys; sys.argv = sys.argv[1:]\n"
        'from pcsx.__main__ import main; sys.exit(main())\' "$0" "$@"\n'
    )
    program.chmod(0o755)
    for name in NAMES:
        (place / "bin" / name).symlink_to(program)
    return program.parent


class Runner:
    """The modules of a wheel, and a cluster with pcs's names on the path."""

    def __init__(self, daemons: Daemons, place: Path, wheel: str) -> None:
        self.daemons = daemons
        self.place = place
        self.switches = str(daemons.nodes.switches)
        with zipfile.ZipFile(wheel) as archive:
            names = [
                name for name in archive.namelist() if name.startswith(f"{HOME}plugins/module")
            ]
            archive.extractall(place, [*names, f"{HOME}MANIFEST.json"])
        manifest = json.loads((place / HOME / "MANIFEST.json").read_text())
        self.version = int(manifest["collection_info"]["version"].partition(".")[0])
        self.is_older = not (place / HOME / f"plugins/modules/{RESOURCE}.py").exists()
        link_names(place)

    def run(self, call: Call, *, check: bool) -> tuple[str, str]:
        """Return `ok`, `changed` or `failed`, and the message of a failure."""
        options = {
            **call.options,
            "_ansible_check_mode": check,
            "_ansible_remote_tmp": str(self.place),
        }
        ran = subprocess.run(
            ["/usr/bin/python3", "-m", f"{HOME}plugins/modules/{call.module}".replace("/", ".")],
            input=json.dumps({"ANSIBLE_MODULE_ARGS": options}),
            capture_output=True,
            text=True,
            check=False,
            env={
                **os.environ,
                "PYTHONDONTWRITEBYTECODE": "",
                "PATH": f"{self.place}/bin:/usr/sbin:/usr/bin:/sbin:/bin",
                "PCSX_SOCKET": self.daemons[call.at].socket,
                "PYTHONPATH": f"{self.place}:{Path(__file__).parents[2]}",
            },
        )
        try:
            answer = json.loads(ran.stdout.splitlines()[-1])
        except IndexError, ValueError:
            return "crashed", ran.stdout + ran.stderr
        if answer.get("failed"):
            return "failed", answer["msg"]
        return "changed" if answer.get("changed") else "ok", ""

    def report(self, call: Call) -> str:
        """Run the call four times and print a line; return the line if a result is wrong."""
        began = time.monotonic()
        ran = []
        for check in (True, False, False, True):
            ran.append(self.run(call, check=check))
            if not check and ran[-1][0] == "changed":  # not all modules wait for what they began
                self.daemons.run("n1", "status", "wait", "60")
        found = " ".join(state for state, _ in ran)
        wanted = (self.version >= 13 and call.since_13) or call.wanted
        texts = {" / ".join(text.split("\n"))[:300] for _, text in ran if text}
        line = f"{call.module} {call.about}: {found}"
        if found != wanted:
            line += f"; WANTED {wanted}"
        line = "\n    ".join([f"{line} ({time.monotonic() - began:.0f} s)", *texts])
        print(line, flush=True)
        return line if found != wanted else ""

    def report_all(self, *about: str) -> list[str]:
        """Report all calls, or those *about* these words; return the lines of wrong results."""

        def each(calls: list[Call]) -> list[str]:
            wanted = [call for call in calls if not about or call.about in about]
            known = [call for call in wanted if self.is_older or self.version in call.versions]
            return [line for call in known if (line := self.report(call))]

        if self.is_older:
            return each(OLDER)
        with ThreadPoolExecutor(SIDE_BY_SIDE) as pool:
            wrong = [line for found in pool.map(each, things(self.switches)) for line in found]
        return wrong + each(WHOLE)


def run_wheel(wheel: str, *about: str) -> list[str]:
    """Run the modules of *wheel* on a new cluster; return the lines of wrong results."""
    daemons = Daemons(3)
    try:
        daemons.start()
        assert daemons.run("n1", "cluster", "setup", "lab", *daemons.words()).returncode == 0
        daemons.until_online("n2", 3)
        daemons.run("n1", "property", "set", "stonith-enabled=false")
        with tempfile.TemporaryDirectory() as place:
            return Runner(daemons, Path(place), wheel).report_all(*about)
    finally:
        daemons.nodes.clear()


def main(*words: str) -> int:
    """Run the modules of the wheels, or the calls about the other words; return the exit status."""
    wheels = [word for word in words if word.endswith(".whl")]
    wrong = [
        line
        for wheel in wheels
        for line in run_wheel(wheel, *(word for word in words if word not in wheels))
    ]
    print(f"{len(wrong)} calls have a wrong result", *wrong, sep="\n")
    return bool(wrong)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # and leave no daemon
    sys.exit(main(*sys.argv[1:]))
