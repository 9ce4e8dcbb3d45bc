"""The Redis agent with real servers on loopback, and files in place of a cluster.

`PCSX_TEST_REDIS` selects the server, which may be Valkey. A node's name is its address.
"""

import contextlib
import json
import os
import pwd
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from pcsx.common.health import AgentHealth
from pcsx.services.redis import agent as redis
from pcsx.services.redis.agent.client import LocalClient, NoAnswer, Rejected
from tests.ports import free_port
from tests.waiting import until

PROGRAM = os.environ.get("PCSX_TEST_REDIS") or shutil.which("redis-server") or ""
PASSWORD = "correct-horse"
NEVER = "-INFINITY"

_TOOL = """#!/bin/sh
name=score folder=${0%/*}/../attributes node=$PCSX_NODE
for word; do case $word in --name=*) name=${word#*=} ;; --type=crm_config) node=all ;; esac; done
case $* in *--all*)
    for file in "$folder/$name"@*; do
        [ -s "$file" ] && read -r value <"$file" &&
            printf 'host="%s" value="%s"\\n' "${file#*@}" "$value"
    done
    exit 0
esac
for word; do
    case $word in
    --expect=*)
        [ ! -e "$folder/no-quorum" ] || exit 102
        [ "$(cat "$folder/$name@$node" 2>/dev/null)" = "${word#*=}" ] || exit 103 ;;
    --update=*) printf '%s\\n' "${word#*=}" >"$folder/$name@$node" ;;
    --delete) rm -f "$folder/$name@$node" ;;
    --query) cat "$folder/$name@$node" 2>/dev/null || exit 105 ;;
    esac
done
"""


def eventually(holds: Callable[[], object]) -> None:
    until(holds, 60, "the condition of the caller", 0.1)


class RedisNode:
    """One node of a cluster with the resource `db`."""

    def __init__(self, place: Path, name: str, port: int) -> None:
        self.place = place
        self.name = name
        self.port = str(port)
        self.data, self.config, self.run = (place / f"{name}.{x}" for x in ("data", "conf", "run"))
        self.password = PASSWORD
        self.parameters: dict[str, str] = {}
        """Further parameters of the resource."""
        self._by_hand: list[subprocess.Popen[bytes]] = []
        self.data.mkdir()
        self.configure(
            f"bind {name}",
            f"port {port}",
            f"replica-announce-ip {name}",
            f"dir {self.data}",
            "appendonly yes",
            "appendfsync no",
            f"requirepass {PASSWORD}",
            f"masterauth {PASSWORD}",
            "repl-diskless-sync-delay 0",
            f"logfile {place}/{name}.log",
            f"pidfile {place}/{name}.pid",
        )

    def configure(self, *lines: str) -> None:
        with self.config.open("a") as file:
            file.writelines(f"{line}\n" for line in lines)

    def client(self) -> LocalClient:
        return LocalClient({"bind": [self.name], "requirepass": [self.password]}, self.port)

    def ask(self, *words: str) -> str:
        return self.client().call(*words).strip()

    def info(self, name: str) -> str:
        """Return a field of INFO; nothing if the server does not answer."""
        with contextlib.suppress(NoAnswer, Rejected):
            return self.client().info().get(name, "")
        return ""

    def call(self, action: str, **meta: str) -> subprocess.CompletedProcess[str]:
        """Call the agent, with these *meta* attributes."""
        return self._run(action, meta, {})

    def kill(self) -> subprocess.CompletedProcess[str]:
        """Call the stop that kills."""
        return self._run("stop", {}, {"PCSX_KILL": "1"})

    def _run(
        self, action: str, meta: dict[str, str], variables: dict[str, str]
    ) -> subprocess.CompletedProcess[str]:
        meta = {"timeout": "60000", "interval": "2000" if action == "monitor" else "0"} | meta
        parameters = {
            "config": str(self.config),
            "bin": PROGRAM,
            "port": self.port,
            "user": pwd.getpwuid(os.getuid()).pw_name,
            "primary": meta.pop("primary", ""),
            **self.parameters,
        } | {f"CRM_meta_{name}": value for name, value in meta.items()}
        environment = {
            "OCF_RESOURCE_INSTANCE": "db",
            "PCSX_NODE": self.name,
            "PCSX_RUN_DIR": str(self.run),
            "HA_SBIN_DIR": f"{self.place}/tools",
            "PATH": os.defpath,
        } | {f"OCF_RESKEY_{name}": value for name, value in parameters.items()}
        return subprocess.run(
            [sys.executable, "-I", "-S", f"{Path(redis.__file__).parent}/__main__.py", action],
            env=environment | variables,
            capture_output=True,
            text=True,
            check=False,
        )

    def must(self, *actions: str, **meta: str) -> None:
        for action in actions:
            done = self.call(action, **meta)
            assert done.returncode in (0, 8), (action, done.returncode, done.stderr)

    def attribute(self, name: str) -> str:
        file = self.place / "attributes" / f"{name}@{self.name}"
        return file.read_text().strip() if file.exists() else ""

    def health(self) -> AgentHealth:
        """Run a monitor, which succeeds, and return the health."""
        self.must("monitor")
        fields = json.loads(self.attribute("pcsx-report-db"))
        return AgentHealth.from_line(self.attribute("pcsx-health-db"), fields)

    def is_promotable(self) -> bool:
        """Run a monitor, and return whether the node has a promotion score."""
        self.must("monitor")
        return self.attribute("score") != NEVER

    def history(self) -> dict:
        return json.loads((self.run / "agents/redis-db.history").read_text())

    def pass_time(self, seconds: float) -> None:
        """Make everything that the agent remembers older."""
        aged = {k: v - seconds if k.endswith("_s") else v for k, v in self.history().items()}
        (self.run / "agents/redis-db.history").write_text(json.dumps(aged))

    def start_by_hand(self, *options: str) -> None:
        command = [PROGRAM, self.config, *options]
        self._by_hand.append(subprocess.Popen(command, stdout=subprocess.DEVNULL))
        eventually(lambda: self.info("loading") == "0")

    def pids(self) -> list[int]:
        """Return the processes that work in the data directory."""
        pids = []
        for link in Path("/proc").glob("[0-9]*/cwd"):
            with contextlib.suppress(OSError):
                pids += [int(link.parent.name)] * (link.readlink() == self.data)
        return pids

    def send(self, number: int) -> None:
        for pid in self.pids():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def crash(self) -> None:
        eventually(lambda: self.send(signal.SIGKILL) or not self.pids())
        for child in self._by_hand:
            child.wait()

    def lose_power(self) -> None:
        """End the server, and drop what the node and the cluster hold in memory about it."""
        self.crash()
        shutil.rmtree(self.run, ignore_errors=True)
        for file in self.place.glob(f"attributes/*@{self.name}"):
            file.unlink()

    def cut_link(self) -> None:
        """Keep this replica from connecting to any primary."""
        self.ask("CONFIG", "SET", "masterauth", "wrong")
        self.ask("CLIENT", "KILL", "TYPE", "master")

    def add(self, first: int, last: int) -> None:
        self.ask("SADD", "s", *map(str, range(first, last + 1)))

    def count(self) -> int:
        return int(self.ask("SCARD", "s"))

    def wait_for(self, count: int) -> None:
        eventually(lambda: self.info("loading") == "0" and self.count() == count)


def notify(nodes: list[RedisNode], when: str, task: str, **acting: RedisNode) -> None:
    """Send a notification to *nodes*, in this order."""
    names = {f"notify_{name}_uname": node.name for name, node in acting.items()}
    for node in nodes:
        node.must("notify", notify_type=when, notify_operation=task, **names)


def promote(node: RedisNode, others: list[RedisNode]) -> None:
    notify([*others, node], "pre", "promote", promote=node)
    node.must("promote")
    notify(others, "post", "promote", promote=node)


def bring_up(nodes: list[RedisNode]) -> None:
    """Make the first node the primary of 100 entries, which the others have too."""
    for node in nodes:
        node.must("start")
    promote(nodes[0], nodes[1:])
    nodes[0].add(1, 100)
    settle(nodes, 100)


def settle(nodes: list[RedisNode], count: int) -> None:
    """Wait until all have *count* entries, also on disk, and the replicas are promotable."""
    for node in nodes:
        node.wait_for(count)
        eventually(
            lambda n=node: (
                n.info("aof_rewrite_in_progress") == n.info("aof_rewrite_scheduled") == "0"
            )
        )
        eventually(node.is_promotable)


@pytest.fixture
def nodes() -> Iterator[list[RedisNode]]:
    """Three nodes without servers. Whatever runs on them is killed afterwards."""
    if not PROGRAM:
        pytest.skip("needs redis-server")
    place = Path(tempfile.mkdtemp(prefix="pcsx-redis-"))
    for folder in ("tools", "attributes"):
        (place / folder).mkdir()
    for tool in ("crm_attribute", "attrd_updater"):
        (place / "tools" / tool).write_text(_TOOL)
        (place / "tools" / tool).chmod(0o755)
    port = free_port()
    redis_nodes = [RedisNode(place, f"127.0.0.{number}", port) for number in (2, 3, 4)]
    yield redis_nodes
    for node in redis_nodes:
        node.crash()
    shutil.rmtree(place)
