"""Calls libvirt through virsh, with a time limit for every call."""

import contextlib
import os
import re
from typing import Final, NamedTuple

from pcsx.system.programs import run_program

from .conditions import ABSENT
from .convergence import JobStatistics, parse_job
from .parameters import GuestParameters

QUERY_S: Final = 10
"""A libvirt that takes longer to answer a query counts as not responding."""


class VirshResult(NamedTuple):
    """The *output* of a command, or its *error*."""

    output: str = ""
    error: str = ""
    has_timed_out: bool = False


def error_in(stderr: str) -> str:
    """Return libvirt's error messages in *stderr* as one line."""
    lines = [line.removeprefix("error: ").strip() for line in stderr.splitlines()]
    return "; ".join(filter(None, lines)) or "virsh failed without a message"


class Virsh:
    """The connection to libvirt at *uri*, for the guest of *parameters*."""

    def __init__(self, parameters: GuestParameters, uri: str, query_s: float = QUERY_S) -> None:
        self._parameters = parameters
        self._uuid = parameters.uuid
        self._query_s = query_s
        self.command = ("virsh", "--quiet", "--connect", uri)
        self.environment = {**os.environ, "LC_ALL": "C"}
        """virsh translates states, and a healthy guest in an unknown state would be destroyed."""
        self.is_hanging = False
        """Whether the last call timed out."""

    def run(self, *words: str, timeout_s: float = 0, stdin: str = "") -> VirshResult:
        """Run a command. By default it gets the time of a query."""
        # A libvirt that hangs must leave the agent time to look at the process table.
        timeout_s = timeout_s or max(0.5, min(self._query_s, self._parameters.remaining_s / 4))
        self.is_hanging = False

        try:
            ran = run_program(
                (*self.command, *words), stdin=stdin, timeout_s=timeout_s, env=self.environment
            )
        except TimeoutError:
            self.is_hanging = True
            return VirshResult(error=f"no response within {timeout_s:.0f} s", has_timed_out=True)
        except OSError as error:
            return VirshResult(error=f"cannot run virsh ({error.strerror})")

        return (
            VirshResult(error=error_in(ran.stderr)) if ran.returncode else VirshResult(ran.stdout)
        )

    def on_guest(self, verb: str, *options: str) -> VirshResult:
        """Run a command that takes the guest as its first argument."""
        return self.run(verb, self._uuid, *options)

    def state(self, *, is_expected: bool = True) -> tuple[str, str]:
        """Return the guest's state and its reason, as `GuestObservation` has them.

        virsh reports "failed to get domain" for every error of a lookup, also a lost connection.
        So only a complete list is evidence of absence. *is_expected* saves a call if it is right.
        """
        attempts = (False, True, False) if is_expected else (True, False, True)
        for asks_list in attempts:
            if asks_list:
                result = self.run("list", "--uuid")
                if result.error:
                    break
                if self._uuid not in result.output.split():
                    return ABSENT, ""
            else:
                result = self.on_guest("domstate", "--reason")
                if match := re.match(r"(.+?) \((.*)\)", result.output):
                    return match[1], match[2]
                if result.has_timed_out:
                    break
        return "", result.error or "libvirt returned inconsistent results"

    def job(self) -> JobStatistics | None:
        """Return the guest's current job; None if libvirt does not say."""
        result = self.on_guest("domjobinfo", "--rawstats")
        return None if result.error else parse_job(result.output)

    def disk_requests(self) -> int | None:
        """Return how many requests the guest has sent to its disks; None if that is unknown."""
        output = self.on_guest("domstats", "--block").output
        counts = re.findall(r"^\s*block\.\d+\.(?:rd|wr|fl)\.reqs=(\d+)$", output, re.M)
        return sum(map(int, counts)) if counts else None

    def is_out_of_space(self) -> bool:
        """Return whether a lack of space is the only error of the guest's disks."""
        errors = re.findall(r"^\S+: (.+)$", self.on_guest("domblkerror").output, re.M)
        return set(errors) == {"no space"}

    def guest_memory_mib(self) -> int:
        """Return the size of the running guest; 0 if libvirt does not say."""
        return _size_mib(self.on_guest("dominfo").output, "Max memory")

    def host_memory_mib(self) -> int:
        """Return the memory of the host; 0 if it is unknown."""
        if not self.is_hanging and (size := _size_mib(self.run("nodeinfo").output, "Memory size")):
            return size
        with contextlib.suppress(OSError), open("/proc/meminfo") as file:
            return _size_mib(file.read(), "MemTotal")
        return 0


def _size_mib(text: str, label: str) -> int:
    match = re.search(rf"^{label}: +(\d+) (?:KiB|kB)$", text, re.M)
    return -(-int(match[1]) // 1024) if match else 0
