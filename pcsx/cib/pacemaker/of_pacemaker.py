"""Recognise a CIB that Pacemaker has written, and prepare it for predictions about Pacemaker."""

import re
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib, Version
from pcsx.cib.state.status import AS_PACEMAKER
from pcsx.errors import Failed
from pcsx.text.redact import redacted, without_values
from pcsx.values import count_of, parse_bool
lazy from pcsx.cib.properties.cluster_options import cluster_options
lazy from pcsx.cib.security.secrets import secrets_of

NO_STATUS: Final = "this CIB has no status section, so the state of the cluster is unknown"
NO_STATUS_HINT: Final = "To save a CIB with its status, run on a node: cibadmin -Q > FILE"
_PROPERTY: Final = "configuration/crm_config//nvpair[@name='{}']"
_RENAMED_FENCING: Final = (3, 0, 2)
"""The release that accepts `fencing-*` for the options `stonith-*`."""
_PER_OPERATION_COUNTS: Final = (3, 0, 13)
_DAYS_OR_WEEKS: Final = re.compile(r"\s*\d+\s*[dw]\w*\s*", re.IGNORECASE)


def is_from_pcsx(cib: Cib) -> bool:
    """Return whether *cib* is that of a pcsx cluster, which alone sets `cluster-uuid`."""
    return cib.tree.find(_PROPERTY.format("cluster-uuid")) is not None


def pacemaker_version(cib: Cib) -> str:
    """Return the version of the Pacemaker that has written *cib*, or "" if none is known to."""
    pair = cib.tree.find(_PROPERTY.format("dc-version"))
    if pair is None or is_from_pcsx(cib):
        return ""
    return re.split("[-+]", pair.get("value", ""))[0]


def has_status(cib: Cib) -> bool:
    """Return whether *cib* records the state of any node. Pacemaker's cib.xml does not."""
    return cib.tree.find("status/node_state") is not None


def rank_copy(cib: Cib) -> tuple[bool, bool, Version]:
    """Rank one of several copies. That of a node that was cut off or has rebooted knows least."""
    return has_status(cib), bool(parse_bool(cib.tree.get("have-quorum", ""))), cib.version


def require_status(cib: Cib) -> None:
    """Raise `Failed` if *cib* has only a configuration."""
    if not has_status(cib):
        raise Failed(NO_STATUS, NO_STATUS_HINT)


def private_parameters(cib: Cib) -> set[str]:
    """Return the parameters that agents declare private, as the operation history lists them."""
    operations = cib.tree.iterfind("status//lrm_rsc_op[@op-secure-params]")
    return {name for entry in operations for name in entry.get("op-secure-params", "").split()}


def unknown_options(cib: Cib) -> list[str]:
    """Return the options in *cib* that are newer than its Pacemaker, which ignores them."""
    if tuple(map(count_of, (pacemaker_version(cib) or "9").split("."))) >= _RENAMED_FENCING:
        return []
    names = (pair.get("name", "") for pair in cib.tree.iterfind("configuration/crm_config//nvpair"))
    return [name for name in names if name.startswith("fencing-")]


def without_unknown_options(cib: Cib) -> Cib:
    """Return *cib* without its `unknown_options`."""

    def change(tree: etree._Element) -> None:
        for block in tree.iterfind("configuration/crm_config/*"):
            block[:] = [child for child in block if child.get("name") not in names]

    names = unknown_options(cib)
    return cib.edited(change) if names else cib


def describe_fencing_doubt(cib: Cib) -> str:
    """Return why the file *cib* does not show how its cluster fences, or "" if it does.

    Either its Pacemaker ignores an option, or the file has been converted for a later release.
    """
    if not unknown_options(cib):
        return ""

    new = cluster_options(cib)
    old = cluster_options(without_unknown_options(cib))
    if new.fencing_enabled != old.fencing_enabled:
        option = "enabled"
    elif new.fencing_enabled and new.watchdog_timeout_ms != old.watchdog_timeout_ms:
        option = "watchdog-timeout"
    else:
        return ""
    return (
        f"this file sets fencing-{option}, but its dc-version is {pacemaker_version(cib)}, and "
        f"Pacemaker before 3.0.2 reads only stonith-{option}"
    )


def for_predictions(cib: Cib) -> Cib:
    """Return *cib* to be scheduled as by Pacemaker, with no secret in any exit reason."""

    def change(tree: etree._Element) -> None:
        tree.set(AS_PACEMAKER, "1")
        for pair in tree.iterfind("configuration//nvpair[@name='failure-timeout']"):
            if _DAYS_OR_WEEKS.fullmatch(pair.get("value", "")):
                pair.set("value", "0")  # Pacemaker knows neither unit, so the failures never expire
        _upgrade_fail_counts(tree)
        if pacemaker_version(cib).startswith("1."):
            # These releases could record a timeout with an exit code that is now ignored.
            for timeout in tree.iterfind("status//lrm_rsc_op[@op-status='2'][@rc-code='-2']"):
                timeout.set("rc-code", "1")
        if entries := [entry for entry in tree.iter("lrm_rsc_op") if entry.get("exit-reason")]:
            _hide_secrets(entries, cib)

    return cib.edited(change)


def _upgrade_fail_counts(tree: etree._Element) -> None:
    """Add an operation to the fail counts of a Pacemaker that counted them for each resource."""
    if tuple(map(count_of, tree.get("crm_feature_set", "4").split("."))) < _PER_OPERATION_COUNTS:
        for pair in tree.iterfind("status/node_state/transient_attributes//nvpair"):
            name = pair.get("name", "")
            if name.startswith(("fail-count-", "last-failure-")) and "#" not in name:
                pair.set("name", f"{name}#monitor_0")


def _hide_secrets(entries: list[etree._Element], cib: Cib) -> None:
    private = private_parameters(cib) - {"user"}  # listed for every agent that has one
    secrets = secrets_of(cib, private)
    for entry in entries:
        reason = without_values(entry.get("exit-reason", "").encode(), secrets).decode()
        entry.set("exit-reason", redacted(reason, private))
