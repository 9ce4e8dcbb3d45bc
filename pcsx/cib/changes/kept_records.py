"""Report what a replacement of the configuration has done about the agents' records."""

from collections.abc import Iterator

from pcsx.cib.changes.running_state import CLUSTER_FACTS, RecordKey, Replacement
from pcsx.errors import Finding


def findings_of(replacement: Replacement) -> Iterator[Finding]:
    """Yield a note on the records that were kept, and a warning on those that were adopted."""
    # The other facts differ between any two clusters and releases, and nobody sets them.
    kept = [key for key in replacement.kept if key.name not in CLUSTER_FACTS - {"cluster-name"}]
    if kept:
        names = ", ".join(f"{key.name} on {key.node}" if key.node else key.name for key in kept)
        text = f"Kept the cluster's current values of {names}, because they are running state."
        if records := [key for key in kept if key.name not in CLUSTER_FACTS]:
            text += f" To change such a value, set it by name with {_tool(records[0])}."
        yield Finding.info("state-kept", kept[0].name, text)
    for id in replacement.fences:
        text = f"Kept {id}, with which DRBD bans a node that has outdated data."
        yield Finding.info("state-kept", id, text)
    for id in replacement.adopted:
        text = (
            f"the cluster has no records of {id}, so the saved ones are used. If it has failed "
            "over since they were saved, make sure that the node with the newest data is promoted"
        )
        yield Finding.warning("state-adopted", id, text)


def _tool(key: RecordKey) -> str:
    return "pcsx node attribute" if key.node else "pcsx configure set SET.NAME VALUE"
