"""Issue a receipt when this node's copy is detached, and redeem it before it is attached again.

The receipt is in the cluster's log, where no backup or snapshot of this machine can bring back an
earlier one. See `proof.py`.
"""

from typing import Final

from .flushing import COUNTER, read_counter
from .instance import ATTACHED_FILES, UNPROVEN, VolumeInstance

_ISSUE_S: Final = 5
"""A stop waits no longer than this for the commit."""


def issue_receipt(instance: VolumeInstance) -> None:
    """Commit the fingerprint of the copy, which has just been detached."""
    # A restart must not turn an unproven copy into a proven one.
    if instance.state.get(UNPROVEN) or _are_files_restored(instance):
        return
    if not instance.cluster.has_quorum():
        return

    fingerprint = instance.backing.fingerprint()
    instance.cluster.revise_integrity(
        lambda integrity: integrity.with_receipt(instance.node, fingerprint), _ISSUE_S
    )


def examine_copy(instance: VolumeInstance) -> None:
    """Find out whether the detached copy is the one that left, and remember the result."""
    if _redeem_receipt(instance) == instance.backing.fingerprint():
        instance.state.set(COUNTER, "")
        instance.state.set(UNPROVEN, "")
    else:
        note_counter(instance)
        instance.state.set(UNPROVEN)


def _redeem_receipt(instance: VolumeInstance) -> str:
    """Remove this node's receipt from the log, and return it, or ""."""
    node = instance.node
    if node not in instance.cluster.read_integrity().receipts:
        return ""

    # A receipt that stayed would prove a snapshot of the stopped copy after any later writes.
    integrity = instance.cluster.revise_integrity(lambda old: old.with_receipt(node, ""))
    return integrity.receipts.get(node, "")


def check_attached_files(instance: VolumeInstance) -> None:
    """Withdraw the proof of a copy whose files have been restored since it was attached."""
    # An unproven primary would have its standby rebuilt from those files.
    mirror = instance.mirror.observe()
    if not mirror.exists or mirror.is_primary or instance.state.get(UNPROVEN):
        return

    if _are_files_restored(instance):
        instance.state.set(UNPROVEN)
        note_counter(instance)


def _are_files_restored(instance: VolumeInstance) -> bool:
    attached = instance.state.get(ATTACHED_FILES)
    return bool(attached) and attached != instance.backing.identify_files()


def note_counter(instance: VolumeInstance) -> None:
    """Remember the counter in this node's copy, which is not mounted."""
    counter = read_counter(instance.backing.attach().data)
    instance.state.set(COUNTER, str(counter))
