"""The agent's way to pcsx: the record, the nodes' addresses, the promotion score and health."""

from __future__ import annotations

import os
import re
import subprocess
import time
from functools import cached_property
from typing import Final

from .parameters import ActionFailed, Parameters, as_caller, read, remove, write
from .rules import DatabaseRecord, record_of

REPEAT_S: Final = 30
"""Score and health are sent again after this time, even if they have not changed."""
_NOT_SET: Final = 105


class Cluster:
    """The cluster, as one call of the agent sees it."""

    def __init__(self, parameters: Parameters) -> None:
        self._resource, self._node = parameters.resource, parameters.node
        self._property = ("--type=crm_config", "--set-name=pcsx-postgresql")
        self.force = f"{self._resource}-force"
        """The node attribute by which an administrator accepts the loss of commits."""
        self.forget = f"pcsx property unset {self._resource}-record"
        """The command by which an administrator gives the recorded database up."""
        directory = os.environ.get("PCSX_RUN_DIR") or os.environ.get("HA_RSCTMP", "/run")
        self._started = f"{directory}/agents/postgresql-{self._resource}"

    def _tool(self, name: str, *words: str) -> str:
        """Run one of Pacemaker's tools; return its output, empty for a value that is not set."""
        program = os.path.join(os.environ.get("HA_SBIN_DIR", ""), name)
        with as_caller():
            done = subprocess.run([program, *words], capture_output=True, text=True, check=False)
        if done.returncode not in (0, _NOT_SET):
            raise ActionFailed(done.stderr.strip() or f"{name} ended with {done.returncode}")
        return done.stdout.strip()

    def record(self) -> DatabaseRecord | None:
        """Return the record as this node knows it, or None."""
        words = (f"--name={self._resource}-record", "--query", "--quiet")
        return record_of(self._tool("crm_attribute", *self._property, *words))

    def newest_record(self) -> DatabaseRecord | None:
        """Return the record as it is committed. A write makes this node catch up with the log."""
        value = f"--update={self._node} {time.time():.3f}"
        self._tool("crm_attribute", *self._property, f"--name={self._resource}-read-by", value)
        return self.record()

    def store(self, record: DatabaseRecord) -> None:
        """Commit *record*; raise `ActionFailed` without quorum."""
        words = (f"--name={self._resource}-record", f"--update={record.text()}")
        self._tool("crm_attribute", *self._property, *words)

    @cached_property
    def addresses(self) -> dict[str, str]:
        """Return the address of each other node, by its name."""
        keys = self._tool("corosync-cmapctl", "nodelist")
        names = dict(re.findall(r"^nodelist\.node\.(\d+)\.name \(str\) = (.+)$", keys, re.M))
        hosts = re.findall(r"^nodelist\.node\.(\d+)\.ring0_addr \(str\) = (.+)$", keys, re.M)
        return {names[id]: host for id, host in hosts if names[id] != self._node}

    def is_forced(self) -> bool:
        """Return whether an administrator wants this node promoted, whatever is lost."""
        words = (f"--node={self._node}", f"--name={self.force}", "--query", "--quiet")
        return self._tool("crm_attribute", *words).lower() in ("yes", "true", "1")

    def end_force(self) -> None:
        """Remove the administrator's word, which counts for one promotion."""
        self._tool("crm_attribute", f"--node={self._node}", f"--name={self.force}", "--delete")

    def is_started(self) -> bool:
        """Return whether the resource was started in this boot of the machine."""
        with as_caller():
            return os.path.exists(self._started)

    def report(self, score: int | None, health: str, *, anew: bool = False) -> None:
        """Mark the resource as started, and send its promotion score and its line of health."""
        with as_caller():
            sent, _, sent_score = read(self._started).partition("\n")
            if not sent or anew or abs(time.time() - os.stat(self._started).st_mtime) > REPEAT_S:
                sent = sent_score = ""
                os.makedirs(os.path.dirname(self._started), exist_ok=True)
                write(self._started, "")
        health = " ".join(health.split())
        if (sent, sent_score) == (health, str(score)):
            return
        try:
            if sent_score != str(score):
                self._send_score(score)
            self._send_health(health)
        except ActionFailed:
            return  # the database runs all the same, and the next monitor tries again
        with as_caller():
            write(self._started, f"{health}\n{score}")

    def report_stop(self) -> None:
        """Mark the resource as stopped, and remove score and health if the daemon answers."""
        with as_caller():
            remove(self._started)
        try:
            self._send_score(None)
            self._send_health("")
        except ActionFailed:
            return

    def publish(self, name: str, value: str) -> None:
        """Set a private attribute of this node; an empty *value* deletes it."""
        change = f"--update={value}" if value else "--delete"
        self._tool("attrd_updater", "--private", f"--name={name}", change)

    def published(self, name: str) -> str:
        """Return the attribute *name* of all nodes, as `attrd_updater` prints it."""
        return self._tool("attrd_updater", "--query", "--all", f"--name={name}")

    def _send_score(self, score: int | None) -> None:
        value = "--delete" if score is None else f"--update={score}"
        self._tool("crm_attribute", f"--promotion={self._resource}", "--lifetime=reboot", value)

    def _send_health(self, health: str) -> None:
        value = f"--update={health}" if health else "--delete"
        self._tool("attrd_updater", "--private", f"--name=pcsx-health-{self._resource}", value)
