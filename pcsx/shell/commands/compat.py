"""`pcsx compat`: links by which scripts call pcsx under the names of pcs, crmsh and Pacemaker."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final

from pcsx.errors import Failed
from pcsx.shell import installing
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.tools.table import TOOLS

DIRECTORY: Final = Path("/usr/local/sbin")
NAMES: Final = tuple(sorted({*TOOLS, "pcs"} - {"pacemakerd"}))
FORMER: Final = "/run/pcsx/compat/"
"""Target of some links in former versions. It exists only while a daemon runs."""
ELSEWHERE: Final = ("/usr/sbin", "/usr/bin", "/sbin", "/bin")

command = CommandGroup(
    "compat",
    """Let scripts call pcsx by the names of pcs, crmsh and Pacemaker's tools.

    \b
    Example:
        pcsx compat install
    """,
)


@command.verb("install", usage="[DIRECTORY]")
def install(run: Run, words: list[str]) -> None:
    """Link pcs, crm, crm_mon and the others to pcsx, in /usr/local/sbin or DIRECTORY.

    Other programs there stay. If the real programs are installed, --force is needed, because
    scripts would then call pcsx instead of them.

    \b
    Example:
        pcsx compat install
    """
    directory = Path(words[0]) if words else DIRECTORY
    program = installing.program()
    if (found := _real_programs(program[0])) and not run.force:
        raise Failed(
            f"the real programs are installed: {', '.join(found)}",
            "Remove their packages, or call pcsx by its own name. --force links beside them.",
        )
    if len(program) > 1:
        raise Failed("this pcsx runs from its sources", "Run the installed program: pcsx compat")
    target = Path(program[0])
    run.changed = False
    for name in NAMES:
        link = directory / name
        if _leads_to(link, str(target)):
            continue
        if os.path.lexists(link) and not _is_replaceable(link):
            run.warn(f"{link} is another program, and stays", subject=name)
            continue
        run.changed = True
        if run.acts(f"link {link} to {target}"):
            _link(link, target)


@command.verb("remove", usage="[DIRECTORY]")
def remove(run: Run, words: list[str]) -> None:
    """Remove the links that `pcsx compat install` made.

    \b
    Example:
        pcsx compat remove
    """
    directory = Path(words[0]) if words else DIRECTORY
    run.changed = False
    for name in NAMES:
        link = directory / name
        if _leads_to(link, installing.program()[0]) or _leads_to(link, f"{FORMER}{name}"):
            run.changed = True
            if run.acts(f"remove {link}"):
                link.unlink()


def _leads_to(link: Path, target: str) -> bool:
    return link.is_symlink() and os.readlink(link) == target


def _is_replaceable(link: Path) -> bool:
    """Return whether *link* leads to pcsx at another place, or nowhere."""
    return link.is_symlink() and (
        not link.exists()
        or os.readlink(link).startswith(FORMER)
        or Path(os.path.realpath(link)).name == "pcsx"
    )


def _real_programs(program: str) -> list[str]:
    """Return the names of the original programs that are installed on this machine."""
    paths = [Path(place) / name for name in NAMES for place in ELSEWHERE]
    found = [path for path in paths if path.is_file() and os.path.realpath(path) != program]
    return list(dict.fromkeys(path.name for path in found))


def _link(link: Path, target: Path) -> None:
    draft = link.with_name(f".{link.name}.new")
    try:
        link.parent.mkdir(parents=True, exist_ok=True)
        draft.unlink(missing_ok=True)
        draft.symlink_to(target)
        draft.replace(link)
    except OSError as error:
        raise Failed(f"cannot write {link}: {error.strerror}") from error
