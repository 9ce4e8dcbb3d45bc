"""Turn the pcsx commands that messages recommend into those of pcs or crm.

This only changes how the output is worded; no decision depends on it.
"""

import re
import shutil
from typing import Final, Literal

from pcsx.cib.document import Cib

type AdminTool = Literal["pcs", "crm"]

_NAME: Final = r"([\w:-]+(?:\.[\w:-]+)*)"
_READING: Final = re.compile(r"\bpcsx (?=why|history|status|simulate|cluster check)")
_WITH_LIST: Final = re.compile(
    r"(pcsx node (?:unmaintenance|utilization \S+))((?: [\w.=-]*\w){2,})$", re.MULTILINE
)
"""Commands with several arguments, of which crm takes one at a time."""
_COMMANDS: Final = (
    # pcsx, where @ is a name; pcs, if it differs; crm
    ("cluster start @", "", r"crm cluster start \1"),
    ("cluster verify", "crm_verify -LV", "crm_verify -LV"),
    ("constraint delete", "pcs constraint remove", "crm configure delete"),
    ("constraint location @ prefers @", "", r"crm configure location \1-on-\2 \1 inf: \2"),
    ("maintenance off", "pcs property set maintenance-mode=false", "crm maintenance off"),
    ("node attribute @", "crm_mon -1A", "crm_mon -1A"),
    ("node unmaintenance", "", "crm node ready"),
    ("node unstandby", "", "crm node online"),
    ("node utilization @ @=@", "", r"crm node utilization \1 set \2 \3"),
    ("node utilization", "", "crm configure show type:node"),
    ("property set", "", "crm configure property"),
    ("quorum (?:status|explain)", "pcs quorum status", "crm corosync status quorum"),
    ("resource (cleanup|refresh) @ node=@", "", r"crm resource \1 \2 \3"),
    ("resource (ban|cleanup|refresh|clear|manage|status)", "", r"crm resource \1"),
    (
        "resource move @ @ --keep-constraint",
        r"pcs resource move-with-constraint \1 \2",
        r"crm resource move \1 \2",
    ),
    ("resource disable", "", "crm resource stop"),
    ("(?:resource|stonith) enable", "", "crm resource start"),
    ("resource meta @ @=@", "", r"crm resource meta \1 set \2 \3"),
    ("resource meta @ @=", "", r"crm resource meta \1 delete \2"),
    ("resource op delete @", "", r"""cibadmin --delete --xml-text '<op id="\1"/>'"""),
    ("stonith (?:config|test)(?: @)?", "pcs stonith config", "crm configure show"),
    ("stonith confirm", "", "crm node clearstate"),
    ("stonith create NAME AGENT", "", "crm configure primitive NAME stonith:AGENT params"),
    ("stonith history cleanup @", "", r"stonith_admin --cleanup --history \1"),
    ("stonith history @", r"pcs stonith history show \1", r"stonith_admin --history \1"),
    ("stonith history", "pcs stonith history show", "stonith_admin --history '*'"),
    ("stonith sbd status", "", "systemctl status sbd"),
    ("stonith update @ @=@", "", r"crm resource param \1 set \2 \3"),
    ("stonith watchdog enable", "pcs stonith sbd enable", "crm cluster init sbd -S"),
    # This follows the advice to create a device, when fencing is off.
    (
        "stonith watchdog status",
        "pcs property set stonith-enabled=true",
        "crm configure property stonith-enabled=true",
    ),
    ("ticket revoke @", r"crm_ticket -t \1 --revoke --force", r"crm_ticket -t \1 --revoke --force"),
    ("ticket @ @", r"crm_ticket --ticket \2 --\1", r"crm_ticket --ticket \2 --\1"),
)


def preferred_tool(cib: Cib, *, is_local: bool) -> AdminTool:
    """Return the tool that this node has, or else the one that has named the CIB's operations."""
    if is_local:
        has_pcs, has_crm = (shutil.which(n, path="/usr/sbin:/usr/bin") for n in ("pcs", "crm"))
        if bool(has_pcs) != bool(has_crm):
            return "pcs" if has_pcs else "crm"
    ids = " ".join(operation.get("id", "") for operation in cib.tree.iter("op"))
    return "crm" if "-interval-" not in ids and re.search(r"-monitor-\d", ids) else "pcs"


def reword(text: str, tool: AdminTool, option: str) -> str:
    """Return *text* with the commands of *tool*. Those that only read get the source's *option*."""
    if "pcsx " not in text:
        return text
    if tool == "crm":
        text = _WITH_LIST.sub(lambda m: "; ".join(f"{m[1]} {word}" for word in m[2].split()), text)
    for ours, pcs, crm in _COMMANDS:
        pattern = r"\bpcsx " + ours.replace("@", _NAME)
        if theirs := crm if tool == "crm" else pcs:
            text = re.sub(pattern, theirs, text)
        else:
            text = re.sub(pattern, lambda match: "pcs" + match[0].removeprefix("pcsx"), text)
    return _READING.sub(lambda _: f"pcsx {option} ", text)
