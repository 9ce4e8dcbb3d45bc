"""What the agent reports to pcsx and reads from it. A daemon that does not answer is no failure."""

import contextlib
import os
import re
import time
from typing import Final

from pcsx.common.health import AgentHealth
from pcsx.system.programs import try_program

from .parameters import GuestParameters

_RECENT_S: Final = 300
_TIMEOUT_S: Final = 10
_UNSENT: Final = "?"


def state_directory() -> str:
    """Return the directory with the agent's files, which last until the host reboots."""
    return f"{os.environ.get('PCSX_RUN_DIR') or os.environ.get('HA_RSCTMP', '/run')}/agents"


class NodeAttributes:
    """The attributes of this node that concern one guest."""

    def __init__(self, parameters: GuestParameters) -> None:
        self._parameters = parameters
        self._resource = parameters.resource
        self.state_prefix = f"{state_directory()}/vm-{self._resource}"
        """The beginning of the paths of the files about this guest."""
        with contextlib.suppress(OSError):  # a full disk must not fail a monitor or a stop
            os.makedirs(state_directory(), exist_ok=True)

    def _run_tool(self, name: str, *words: str, stdin: str = "") -> str | None:
        program = os.path.join(os.environ.get("HA_SBIN_DIR", ""), name)
        timeout_s = min(_TIMEOUT_S, self._parameters.remaining_s / 4)
        return try_program((program, *words), stdin=stdin, timeout_s=timeout_s)

    def _publish(self, key: str, value: str, *words: str) -> None:
        """Send *value*. An empty one deletes what was last sent under *key*, if anything."""
        path = f"{self.state_prefix}.{key}"
        # A value is sent even if it is unchanged, because the daemon may have lost it.
        if not value and not self._last_sent(key):
            return
        is_sent = (
            self._run_tool("attrd_updater", *words, f"--update={value}" if value else "--delete")
            is not None
        )
        with contextlib.suppress(OSError), open(path, "w", encoding="utf-8") as file:
            file.write(value if is_sent else _UNSENT)

    def has_unsent_memory(self) -> bool:
        """Return whether the daemon did not take the last report of a size."""
        return _UNSENT in (self._last_sent("memory"), self._last_sent("host-memory"))

    def _last_sent(self, key: str) -> str:
        with (
            contextlib.suppress(OSError),
            open(f"{self.state_prefix}.{key}", encoding="utf-8") as file,
        ):
            return file.read()
        return ""

    def report_health(self, health: AgentHealth) -> None:
        """Show *health* beside the guest in the status; an empty one removes it."""
        line, fields = health.attribute_values()
        for key, value in (("report", fields), ("health", line)):
            name = f"--name=pcsx-{key}-{self._resource}"
            self._publish(key, value, "--private", name)

    def hold_checks(self, is_held: bool) -> None:
        """Suspend the guest's health checks, or let them start again with their grace period."""
        name = f"--name=pcsx-hold-checks-{self._resource}"
        self._publish("hold", "true" if is_held else "", name)

    def report_guest_memory(self, size_mib: int) -> None:
        """Publish the guest's size. A restarted daemon has lost it, so each probe repeats it."""
        if size_mib:
            name = f"--name=pcsx-memory-{self._resource}"
            self._publish("memory", str(size_mib), name)

    def report_host_memory(self, size_mib: int) -> None:
        """Publish the memory that this host offers to guests."""
        if size_mib:
            self._publish("host-memory", str(size_mib), "--name=pcsx-memory")

    def online_peers(self) -> list[str] | None:
        """Return the other nodes that are online, or None if the daemon does not respond."""
        names = self._run_tool("crm_node", "--partition")
        if names is None:
            return None
        return [name for name in names.split() if name != os.environ.get("PCSX_NODE")]

    def request_probes(self) -> bool:
        """Ask the cluster to probe the guest on all nodes. Return whether it has accepted."""
        words = ("--refresh", "--force", f"--resource={self._resource}")
        return self._run_tool("crm_resource", *words) is not None

    def read_definition_pair(self) -> str:
        """Return the CIB's `<nvpair>` with the guest's definition; an empty string on failure."""
        path = f"//primitive[@id='{self._resource}']/instance_attributes/nvpair[@name='definition']"
        return self._run_tool("cibadmin", "--query", f"--xpath={path}") or ""

    def modify_configuration(self, xml: str) -> bool:
        """Update an element of the CIB. It can hold passwords, so it stays off the command line."""
        words = ("--modify", "--scope=resources", "--xml-pipe")
        return self._run_tool("cibadmin", *words, stdin=xml) is not None

    def mark_running(self) -> None:
        """Record that the guest has started or arrived, so that earlier failures do not count."""
        with contextlib.suppress(OSError), open(f"{self.state_prefix}.running", "w"):
            pass

    def has_failed_health_check(self) -> bool:
        """Return whether a health check has just reported this run of the guest as failed.

        The check's own attribute is deleted before the stop, so this reads the operation history.
        """
        node = os.environ.get("PCSX_NODE", "")
        since_s = time.time() - _RECENT_S
        with contextlib.suppress(OSError):
            since_s = max(since_s, os.stat(f"{self.state_prefix}.running").st_mtime)
        path = f"//node_state[@uname='{node}']//lrm_resource[@id='{self._resource}']"
        history = self._run_tool("cibadmin", "--query", f"--xpath={path}") or ""
        reports = re.findall(r'<lrm_rsc_op [^>]*operation="asyncmon"[^>]*>', history)
        times = re.findall(r'last-rc-change="(\d+)"', " ".join(reports))
        return any(int(failed_s) >= since_s for failed_s in times)
