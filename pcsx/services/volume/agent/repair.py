"""The standby's part of a verification: keep the blocks that differ, and report the repair.

DRBD cannot tell which copy is right. The primary's is what clients have been served, so it wins.
"""

import time
from itertools import islice
from typing import Final

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.volume import decisions
from pcsx.services.volume.decisions import NodeView
from pcsx.services.volume.settings import storage_directory
from pcsx.services.volume.verification import confirm_differences

from .blocks import find_marked_blocks, read_blocks
from .instance import VolumeInstance
from .replaced_blocks import ReplacedBlocks

_BLOCKS_MAX: Final = 4096
"""A monitor has no time to copy more from a slow disk, so the whole copy is set aside instead."""
_STALE_S: Final = 10
_SETTLE_S: Final = 5
"""A block that is written again within this time is in use, so its difference was transient."""
_POLL_S: Final = 0.1


def keep_differing_blocks(instance: VolumeInstance) -> None:
    """Disconnect, and keep what the next connection will overwrite; or raise `ActionFailed`."""
    instance.mirror.disconnect()
    view = _await_stale(instance)

    disks = instance.backing.attach()
    numbers = list(islice(find_marked_blocks(*disks), _BLOCKS_MAX))
    if len(numbers) == view.mirror.unsynced_blocks:
        ReplacedBlocks(view.settings.name).keep(read_blocks(disks.data, numbers))
    else:
        _set_copy_aside(instance, view)


def _await_stale(instance: VolumeInstance) -> NodeView:
    """Wait for the primary to go on alone. DRBD resynchronizes nothing after a mere hiccup."""
    deadline = time.monotonic() + _STALE_S
    while not decisions.can_replace_copy(view := instance.look()):
        if time.monotonic() > deadline:
            break
        time.sleep(_POLL_S)
    return view


def _set_copy_aside(instance: VolumeInstance, view: NodeView) -> None:
    block_count = view.mirror.unsynced_blocks
    text = f"its copy differs from the primary's in {block_count} blocks"
    if not decisions.can_replace_copy(view):
        raise ActionFailed(text)

    needed_bytes = decisions.needed_bytes(view)
    if obstacle := instance.backing.find_obstacle(needed_bytes, keeps_old=True):
        hint = "to discard it, see pcsx volume rebuild --help"
        raise ActionFailed(f"{text}, and cannot be set aside, because {obstacle}; {hint}")

    _report(instance, block_count, f"{storage_directory(view.settings.name)}.old-*")
    instance.create_copy(view.local.token, needed_bytes, keeps_old=True)
    instance.bring_up()


def conclude(instance: VolumeInstance, view: NodeView) -> None:
    """Once DRBD has replaced the blocks, report those that really differed."""
    replaced_blocks = ReplacedBlocks(view.settings.name)
    is_repaired = view.mirror.is_in_sync and not view.mirror.unsynced_blocks
    if not is_repaired or not replaced_blocks.is_pending():
        return

    device = instance.backing.attach().data
    replaced = replaced_blocks.read_pending()
    repaired = read_blocks(device, replaced)
    time.sleep(_SETTLE_S)
    differing = confirm_differences(replaced, repaired, read_blocks(device, replaced))

    if differing:
        _report(instance, len(differing), replaced_blocks.directory)
    replaced_blocks.conclude(differing)


def _report(instance: VolumeInstance, block_count: int, directory: str) -> None:
    instance.cluster.revise_integrity(
        lambda integrity: integrity.with_repair(block_count, instance.node, directory)
    )
