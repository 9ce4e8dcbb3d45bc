"""The commands of README.md and of the manual, as an administrator would copy them."""

import re
from pathlib import Path
from typing import Final

from tests.machines.rig import NET

ROOT: Final = Path(__file__).parents[2]
TEXT: Final = (ROOT / "README.md").read_text()
BLOCKS: Final = re.findall(r"^```\w*\n(.*?)^```", TEXT, re.S | re.M)
_INLINE: Final = re.findall(r"`([^`\n]+)`", (ROOT / "docs/configure/discovery.md").read_text())


def _here(line: str) -> str:
    """Return a command for these machines: their own addresses, and root without sudo."""
    return line.partition("  #")[0].strip().removeprefix("sudo ").replace("192.0.2.", f"{NET}.")


def command(part: str) -> str:
    """Return the first command for installation or unattended setup that has *part* in it."""
    lines = [line for _, line in page("start/install")] + _INLINE
    found = [line for line in lines if part in line]
    assert found, f"the manual has no command with {part!r}"
    return _here(found[0])


def page(name: str) -> list[tuple[str, str]]:
    """Return all commands of a page of the manual, in order, each with the machines that run it.

    These are `each`, or the `others` beside the first, or nothing for the first alone.
    """
    text = (ROOT / "docs" / f"{name}.md").read_text()
    return [
        (where, _here(line))
        for where, block in re.findall(r"^```sh ?\w* ?(\w*)\n(.*?)^```", text, re.S | re.M)
        for line in block.splitlines()
    ]


def bmc_tutorial() -> list[tuple[str, str]]:
    """Return the commands of the first cluster in its variant with BMCs and nginx."""
    return [
        (where, line)
        for where, line in page("start/first-cluster")
        if not line.startswith(("pcsx app ", "pcsx apply ", "pcsx backup "))
    ]


def cluster_commands() -> list[str]:
    """Return the commands that create that cluster and its resources, in order."""
    creating = ("pcsx cluster setup", "pcsx stonith create", "pcsx resource create")
    return [line for _, line in bmc_tutorial() if line.startswith(creating)]
