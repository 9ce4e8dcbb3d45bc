"""Read `Evidence` from the Pacemaker that is running on this node. All tools are only queried."""

import os
import re
from contextlib import suppress
from pathlib import Path
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.of_pacemaker import is_from_pcsx
from pcsx.cib.pacemaker.upgrade import upgrade_if_old
from pcsx.errors import Failed, NoCluster
from pcsx.sbd.settings import FILES as SBD_CONFIGS
from pcsx.shell.pacemaker import tools
from pcsx.shell.pacemaker.evidence import Evidence, StoredFile
from pcsx.shell.pacemaker.fence_history import FenceEvent, parse_history
from pcsx.shell.pacemaker.report_files import file_on_disk, has_known_name, walk_directory

INPUTS: Final = "/var/lib/pacemaker/pengine"
_RIGHTS_HINT: Final = "Run the command as root, or as a member of the group haclient."


def read_evidence() -> Evidence:
    """Return the evidence of this node; raise `NoCluster` if Pacemaker does not answer."""
    try:
        cib = upgrade_if_old(Cib.from_bytes(tools.call("cibadmin", "--query").encode()))
    except Failed as error:
        hint = f"If Pacemaker has stopped, read its last decisions with: pcsx -f {INPUTS} history"
        reason = str(error).splitlines()[0]
        raise NoCluster(
            f"cannot query Pacemaker ({reason})", _RIGHTS_HINT if os.geteuid() else hint
        ) from error
    if is_from_pcsx(cib):
        raise NoCluster("this cluster is managed by pcsx", "Omit --pacemaker.")

    node = _query("crm_node", "--name").strip() or os.uname().nodename
    corosync_conf = _first_text(tools.COROSYNC_CONF)
    sbd_config = _first_text(*SBD_CONFIGS)
    return Evidence(
        cib,
        origin=f"node {node}",
        corosync_conf=corosync_conf,
        sbd_config=sbd_config,
        list_inputs=_list_inputs,
        node=node,
    )


def _first_text(*paths: str | Path) -> str:
    for path in paths:
        with suppress(OSError):
            return Path(path).read_text("utf-8", "replace")
    return ""


def _list_inputs() -> list[StoredFile]:
    try:
        paths = sorted(walk_directory(INPUTS)) if os.path.lexists(INPUTS) else []
        return [file_on_disk(path) for path in paths if has_known_name(path)]
    except OSError as error:
        raise Failed(f"cannot read {INPUTS}: {error.strerror}", _RIGHTS_HINT) from error


def _query(tool: str, *words: str) -> str:
    """Return the output of a query that is not essential, or "" if it fails."""
    try:
        return tools.call(tool, *words)
    except Failed:
        return ""


def current_votes() -> dict[str, int]:
    """Return Corosync's `Expected votes`, `Total votes` and `Quorum`, if it reports them."""
    pattern = r"(?m)^(Expected votes|Total votes|Quorum): +(\d+)"
    return {name: int(n) for name, n in re.findall(pattern, _query("corosync-quorumtool", "-s"))}


def fence_history() -> list[FenceEvent] | None:
    """Return the fencer's finished attempts, oldest first, or None if it does not answer.

    It forgets them when all nodes stop.
    """
    return parse_history(_query("stonith_admin", "--history=*", "--verbose", "--output-as=xml"))
