"""The demonstration: form a cluster, run a service, kill its node, watch the others take over.

Only the power cut is simulated. Daemons, keys, votes, fencing and agents are real.
"""

import json
import os
import re
import time
from datetime import datetime
from shlex import quote, split
from typing import Any, Final

from pcsx.client import Client
from pcsx.common.lean import dataclass
from pcsx.common.status_model import StatusReply
from pcsx.errors import Failed, NoCluster, PcsxError, TimedOut
from pcsx.protocol import ClusterSetup, GetStatus, SetupNode
from pcsx.replies import ProgressMessage
from pcsx.shell.demo.nodes import DemoNode, Nodes
from pcsx.shell.demo.page import DemoPage
from pcsx.shell.demo.probe import Probe
from pcsx.shell.demo.timeline import Timeline
from pcsx.system.interpreter import python_command
from pcsx.system.programs import run_program

STEADY_S: Final = 2.0
"""Seconds that the cluster runs undisturbed before the node is killed."""
LIMIT_S: Final = 60.0
OPEN_TIMEOUT_S: Final = 120.0
"""How long to wait for the user to open the web UI, in seconds."""
_LOG_LINE: Final = re.compile(r"(\d\d):(\d\d):(\d\d\.\d+) \w+\[(\S+)\] (.*)")
"""A line of a daemon's log that has a code (`Note.code`): time, code and text."""


@dataclass()
class DemoOptions:
    """The options of the demonstration."""

    nodes: int = 3
    profile: str = "standard"
    as_json: bool = False
    on_page: bool = False
    """Also serve the web UI, and wait until it is opened."""


class DemoRun:
    """One run of the demo; `close` kills all its processes and removes all its files."""

    def __init__(self, options: DemoOptions) -> None:
        self.options = options
        self.timeline = Timeline(as_json=options.as_json)
        self.nodes = Nodes.new(options.nodes)
        self.nodes.daemon_variables["PCSX_LOG_CODES"] = "1"
        self.probe = Probe(self.nodes.service)
        self.page: DemoPage | None = None
        self._results: dict[str, object] = {}

    def run(self) -> dict[str, object]:
        """Run the demonstration and return the figures of its summary; raises `PcsxError`."""
        self._form_cluster()
        self._create_resources()
        if self.options.on_page:
            self._open_page()
        self._kill_and_await_recovery()
        self._await_rejoin()
        self.probe.end()
        self._results["outage_s"] = round(self.probe.longest_gap(), 3)
        self._results["total_s"] = round(time.monotonic() - self.timeline.began, 2)
        self.timeline.summary(self._results, self._summary_lines())
        return self._results

    def close(self, *, keep_logs: bool = False) -> None:
        """Kill all processes and remove all files; *keep_logs* keeps the daemons' logs."""
        self.probe.end()
        if self.page is not None:
            self.page.close()
        self.nodes.clear(keep_logs=keep_logs)

    # --- the stages -------------------------------------------------------------------------------

    def _form_cluster(self) -> None:
        names = " ".join(node.name for node in self.nodes.nodes)
        began = time.monotonic()
        for node in self.nodes.nodes:
            self.nodes.start(node)
        self.timeline.print(
            "daemons",
            f"started daemons for {names} on loopback; they are waiting to join a cluster",
        )

        founder = self.nodes.nodes[0]
        for node in self.nodes.nodes:
            self._wait_until(lambda node=node: os.path.exists(node.socket), f"{node.name}'s daemon")
        request = ClusterSetup(
            name="demo",
            nodes=tuple(SetupNode(node.name, (node.address,)) for node in self.nodes.nodes),
            profile=self.options.profile,
            timeout_ms=30_000,
        )
        with Client(founder.socket) as client:
            client.call(request, self._print_setup_progress, timeout_s=40)

        self._wait_until(lambda: self._count_online() == self.options.nodes, "all nodes online")
        self._results["formation_s"] = round(time.monotonic() - began, 2)
        self.timeline.print("formed", f"{names} are online and have quorum")

    def _print_setup_progress(self, line: ProgressMessage) -> None:
        self.timeline.print("setup", f"  setup: {line.get('text', '')}")

    def _create_resources(self) -> None:
        host, port = self.nodes.service
        for words in (
            f"stonith create power fence_pcsx_demo state_dir={quote(str(self.nodes.switches))}",
            f"resource create web ocf:pcsx:http ip={host} port={port} op monitor interval=2s "
            "--group service",
            "resource create note ocf:pcsx:dummy --group service",
            "resource create sentry ocf:pcsx:dummy op monitor interval=5s clone --wait=30",
        ):
            self.timeline.print("command", f"$ pcsx {words}")
            self._run_pcsx(split(words))
        self.probe.start()
        self._wait_until(lambda: bool(self.probe.answers), "the first response from the service")
        where = self._node_running("web")
        self.timeline.print(
            "service",
            f"group service (web, note) is running on {where}, and sentry is running on all "
            f"nodes; a client is requesting http://{host}:{port}/ every 10 ms",
            node=where,
        )

    def _open_page(self) -> None:
        """Serve the web UI from a node that will survive, and wait until it is opened."""
        victim = self._node_running("web")
        self.page = DemoPage(next(n.socket for n in self.nodes.nodes if n.name != victim))
        text = f"open this link in a browser; {victim} will then be killed: {self.page.link}"
        self.timeline.print("page", text, link=self.page.link)
        if not self.page.wait_until_opened(OPEN_TIMEOUT_S):
            self.timeline.print("unseen", "the web UI was not opened; continuing without it")

    def _kill_and_await_recovery(self) -> None:
        self._sleep(STEADY_S)
        victim = self.nodes.named(self._node_running("web"))
        for node in self.nodes.nodes:
            node.new_lines()

        killed_at = time.monotonic()
        self.nodes.strike(victim)
        self.timeline.print("kill", f"sent SIGKILL to all processes on {victim.name}", at=killed_at)

        stage_times: dict[str, float] = {}
        deadline = killed_at + LIMIT_S
        while time.monotonic() < deadline and not (
            "fenced" in stage_times
            and "started" in stage_times
            and self.probe.first_after(killed_at + 0.05)
        ):
            self._report_stages(victim, killed_at, stage_times)
            self._sleep(0.01)
        self._report_stages(victim, killed_at, stage_times)

        answered = self.probe.first_after(stage_times.get("started", killed_at + 0.05) - 0.5)
        if answered is None or "fenced" not in stage_times:
            raise Failed(
                f"the cluster did not recover from the loss of {victim.name} within {LIMIT_S:.0f} s"
            )

        self.timeline.print("answer", "the client is getting responses again", at=answered)
        self._results |= {
            "detected_s": _seconds_since(stage_times.get("silence"), killed_at),
            "view_s": _seconds_since(stage_times.get("view"), killed_at),
            "fenced_s": _seconds_since(stage_times.get("fenced"), killed_at),
            "started_s": _seconds_since(stage_times.get("started"), killed_at),
            "recovered_s": _seconds_since(answered, killed_at),
            "victim": victim.name,
            "survivor": self._node_running("web"),
        }

    def _report_stages(
        self, victim: DemoNode, killed_at: float, stage_times: dict[str, float]
    ) -> None:
        """Read the surviving nodes' logs, and report each stage of the recovery once."""
        for node in self.nodes.nodes:
            if node is victim:
                continue
            for line in node.new_lines():
                parsed = _parse_stage(line, victim.name)
                if parsed is None:
                    continue
                stage, description = parsed
                if stage in stage_times:
                    continue

                moment = max(killed_at, _parse_log_time(line))
                stage_times[stage] = moment
                text = f"{node.name}: {description} ({moment - killed_at:.2f} s after the kill)"
                self.timeline.print(stage, text, at=moment)

    def _await_rejoin(self) -> None:
        victim = str(self._results["victim"])
        began = time.monotonic()
        while not self.nodes.revive():
            if time.monotonic() - began > LIMIT_S:
                raise TimedOut(f"powering on {victim}", LIMIT_S)
            self._sleep(0.02)
        self.timeline.print(
            "power", f"{victim} has been powered on again, and its daemon is starting"
        )
        self._wait_until(
            lambda: self._count_online() == self.options.nodes, f"waiting for {victim} to rejoin"
        )
        self._results["rejoined_s"] = round(time.monotonic() - began, 2)
        self.timeline.print(
            "rejoined", f"{victim} is back, and all {self.options.nodes} nodes are online"
        )

    # --- commands and status ----------------------------------------------------------------------

    def _run_pcsx(self, words: list[str]) -> str:
        node = next(node for node in self.nodes.nodes if not node.dead)
        # The run directory marks the command as a process of the node. After an interrupt during
        # its startup, that is the only way to find it and kill it with the node.
        node_environment = {"PCSX_SOCKET": node.socket, "PCSX_RUN_DIR": str(node.run_dir)}
        process = run_program(
            [*python_command(), "-m", "pcsx", *words],
            env={**os.environ, **node_environment},
            timeout_s=LIMIT_S,
        )
        if process.returncode:
            raise Failed(
                f"pcsx {' '.join(words)}: {process.stderr.strip() or process.stdout.strip()}"
            )
        return process.stdout

    def _status(self) -> StatusReply:
        for node in self.nodes.nodes:
            if node.dead:
                continue
            try:
                with Client(node.socket, timeout_s=5) as client:
                    return client.call(GetStatus())
            except NoCluster, TimedOut:
                continue
        raise NoCluster("none of the demo's daemons are responding")

    def _count_online(self) -> int:
        try:
            status = self._status()
        except PcsxError:
            return 0
        if not status["cluster"]["quorate"]:
            return 0
        return sum(bool(node["online"]) for node in status["nodes"])

    def _node_running(self, resource: str) -> str:
        """Return the node that runs *resource*, according to the cluster's status."""
        status = json.loads(self._run_pcsx(["status", "--json"]))
        pending = list(status["data"]["resources"])
        while pending:
            entry = pending.pop()
            pending += entry.get("children", ())
            if entry["id"] == resource and entry.get("nodes"):
                return str(entry["nodes"][0])
        raise Failed(f"{resource} is not running on any node")

    def _wait_until(self, condition: Any, what: str) -> None:
        began = time.monotonic()
        while not condition():
            if time.monotonic() - began > LIMIT_S:
                raise TimedOut(what, LIMIT_S)
            for node in self.nodes.nodes:
                if node.daemon is not None and node.daemon.poll() is not None and not node.dead:
                    last = node.log.read_text(errors="replace").strip().splitlines()[-1:]
                    raise Failed(f"the daemon on {node.name} exited: {' '.join(last)}")
            self._sleep(0.02)

    def _sleep(self, seconds: float) -> None:
        deadline = time.monotonic() + seconds
        while True:
            self.timeline.show(self._live_line)
            left = deadline - time.monotonic()
            if left <= 0:
                return
            time.sleep(min(left, 0.05))

    def _live_line(self) -> str:
        nodes = " ".join(f"{node.name} {'✗' if node.dead else '●'}" for node in self.nodes.nodes)
        answers = self.probe.answers
        if not answers:
            return f"           {nodes}"
        ago = time.monotonic() - answers[-1]
        state = "responding" if ago < 0.1 else f"no response for {ago:.1f} s"
        return f"           {nodes}   client: {len(answers)} responses, {state}"

    def _summary_lines(self) -> list[str]:
        facts = self._results
        return [
            f"cluster formed     {facts['formation_s']:.2f} s",
            f"failure detected   {facts['detected_s']:.2f} s after the kill",
            f"fenced             {facts['fenced_s']:.2f} s",
            f"service restored   {facts['recovered_s']:.2f} s, on {facts['survivor']}",
            f"longest outage     {facts['outage_s']:.2f} s",
            f"{facts['victim']} rejoined        {facts['rejoined_s']:.2f} s",
        ]


def _seconds_since(moment: float | None, killed_at: float) -> float | None:
    return None if moment is None else round(moment - killed_at, 3)


def _parse_stage(line: str, victim: str) -> tuple[str, str] | None:
    """Return event and description if *line* of a daemon's log is a stage of the recovery."""
    match = _LOG_LINE.match(line)
    if match is None:
        return None
    code = match[4]
    text = match[5]
    stages = {
        "gathering": ("silence", f"{victim} missed too many heartbeats and is considered lost"),
        "view": ("view", f"new {text}"),
        "fencing": ("fencing", f"decided by a quorum: {text}"),
        "fencing:done": ("fenced", f"{victim} is fenced"),
        "start:web": ("started", "web has started"),
    }
    return stages.get(code)


def _parse_log_time(line: str) -> float:
    """Return the time of the log line *line*, on the clock of `time.monotonic`."""
    match = _LOG_LINE.match(line)
    assert match is not None
    now = datetime.now().astimezone()
    seconds = float(match[3])
    then = now.replace(
        hour=int(match[1]),
        minute=int(match[2]),
        second=int(seconds),
        microsecond=int((seconds % 1) * 1_000_000),
    )
    return time.monotonic() - max(0.0, (now - then).total_seconds())
