"""Runs a service's page of the manual on machines, from its text.

A page's blocks begin with `sh machines`, or `sh machines each`; a third word may also name nodes,
as `n2` or `n2_n3`. A command is one line, a line that goes on after a backslash, or a here-document
that ends with `EOF`.
"""

import contextlib
import re
import threading
import time
from collections.abc import Callable, Iterator
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

from tests.machines import readme
from tests.machines.cluster import Cluster
from tests.machines.rig import NET, Machines, until

PATIENCE_S: Final = 180
_BLOCK: Final = re.compile(r"^```sh machines ?(\w*)\n(.*?)^```", re.S | re.M)
_COMMAND: Final = re.compile(
    r"^[^\n]*<<'?EOF'?[^\n]*\n.*?^EOF$|^(?:[^\n]*\\\n)*[^\n]+", re.S | re.M
)
_INSTALLED: Final = """files=$(dpkg -L "$@") || exit
for unit in $(echo "$files" | grep -o '/systemd/system/[^/@]*[.]service$' | cut -d/ -f4); do
    if grep -qs multi-user "/var/lib/systemd/deb-systemd-helper-enabled/$unit.dsh-also"; then
        systemctl enable --now "$unit" || :
    fi
done"""


@contextlib.contextmanager
def fenced_cluster(
    package: Path,
    name: str,
    count: int = 3,
    prepare: Callable[[Machines], None] = lambda _: None,
    **options: Any,
) -> Iterator[Cluster]:
    """Yield the README's cluster without its web service; *options* are those of `Machines`.

    *prepare* gets the machines before pcsx is installed.
    """
    with Machines(count, name, **options) as machines:
        cluster = Cluster(machines)
        if not machines.kept:
            prepare(machines)
            cluster.install(package)
            cluster.share_key()
            cluster.start()
            for command in readme.cluster_commands():
                if command.startswith(("pcsx cluster setup", "pcsx stonith")):
                    cluster.run(command)
            cluster.wait_for_bmcs()
        yield cluster


def section(page: str, heading: str) -> list[tuple[str, str]]:
    """Return the commands below *heading*, up to the next heading, each with its machines."""
    text = (readme.ROOT / "docs" / f"{page}.md").read_text().replace("192.0.2.", f"{NET}.")
    part = re.search(rf"^##+ {re.escape(heading)}\n(.*?)(?=^##+ |\Z)", text, re.S | re.M)
    assert part, f"{page} has no heading {heading!r}"
    blocks = _BLOCK.findall(part[1])
    assert blocks, f"{page} has no commands below {heading!r}"
    return [(where, line) for where, block in blocks for line in _COMMAND.findall(block)]


def follow(cluster: Cluster, commands: list[tuple[str, str]]) -> str:
    """Run *commands* of `section` as root, with their `sudo`; return the output of all.

    The machines reach no mirror. So `apt install` only proves that the image has the packages, and
    enables and starts their units, as Debian does.
    """
    machines = cluster.machines
    output = ""
    for where, line in commands:
        named = {"": machines.nodes[:1], "each": machines.nodes, "others": machines.nodes[1:]}
        packages = re.fullmatch(r"sudo apt install ([^#]*).*", line)
        ran = machines.everywhere(
            _as_installed(packages[1]) if packages else line, named.get(where) or where.split("_")
        )
        output += "".join(each.out for each in ran)
    return output


def _as_installed(words: str) -> str:
    packages = " ".join(word for word in words.split() if not word.startswith("-"))
    return f"set -- {packages}\n{_INSTALLED}"


class Visitor:
    """A client that calls *attempt* without end, in a thread. A true result is a success."""

    def __init__(self, attempt: Callable[[], object], pause_s: float = 0.1) -> None:
        self.successes: list[float] = []
        """The time of each success."""
        self._attempt = attempt
        self._pause_s = pause_s
        self._ends, self._thread = threading.Event(), threading.Thread(target=self._visit)

    def __enter__(self) -> Visitor:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ends.set()
        self._thread.join()

    def _visit(self) -> None:
        while not self._ends.wait(self._pause_s):
            with contextlib.suppress(OSError):
                if self._attempt():
                    self.successes.append(time.monotonic())

    def wait_for_a_success(self) -> None:
        """Wait until an attempt that begins from now on succeeds."""
        count = len(self.successes) + 1
        until(lambda: len(self.successes) > count, PATIENCE_S, "the service answers", 0.05)

    def longest_gap_s(self, since: float) -> float:
        """Return the longest time without a success that ended after *since*."""
        return max(later - earlier for earlier, later in pairwise(self.successes) if later > since)


def standby_warnings(cluster: Cluster) -> str:
    """Repeat the readiness checks on all nodes, and return their warnings."""
    cluster.run("pcsx cluster check || :")
    problems = cluster.status()["reserve"]["problems"]
    return "\n".join(p["text"] for p in problems if p["next"] == "pcsx cluster check")
