"""The agent's actions with which `pcsx volume release` turns a volume into plain directories.

- `release-copy`, on the primary while the service is stopped, copies each directory beside itself.
- `release-finish`, on that node once the volume has stopped, puts those copies in place.
- `release-unseal`, on the other nodes, leaves empty directories.

None of them changes the volume. If it starts again, it seals the directories as before.
"""

import os
from collections.abc import Callable
from typing import Final

from pcsx.services.ocf.call import ActionFailed, get_parameter
from pcsx.services.volume.agent import package_scripts
from pcsx.services.volume.agent.directories import copy_tree, is_mounted
from pcsx.services.volume.agent.processes import describe_process, find_writers
from pcsx.services.volume.agent.seals import read_seal, set_aside, unseal
from pcsx.services.volume.settings import mount_root
from pcsx.system.files import sync


def copy_out(root: str, directories: list[str]) -> None:
    """Copy *directories* from the volume that is mounted at *root* to this node's own disk."""
    for directory in directories:
        if not is_mounted(directory):
            raise ActionFailed(f"the volume is not mounted at {directory}")
        # Its later writes would stay behind on the volume.
        if writers := find_writers(directory):
            raise ActionFailed(f"{describe_process(writers[0])} is still writing to {directory}")

        copy_tree(root + directory, _staged(directory))


def put_in_place(directories: list[str]) -> None:
    """Replace the sealed *directories* with the copies from `copy_out`."""
    for directory in directories:
        _require_unmounted(directory)
        if not os.path.isdir(_staged(directory)):
            raise ActionFailed(f"{directory} has not been copied from the volume")

    for directory in directories:
        set_aside(directory)
        os.rename(_staged(directory), directory)
        sync(os.path.dirname(directory))
    package_scripts.unregister(directories)


def unseal_all(directories: list[str], volume: str) -> None:
    """Unseal those of *directories* that are sealed for *volume*."""
    for directory in directories:
        _require_unmounted(directory)
        if read_seal(directory) == volume:
            unseal(directory)
            package_scripts.unregister([directory])


def _staged(directory: str) -> str:
    return f"{directory}.pcsx-released"


def _require_unmounted(directory: str) -> None:
    if is_mounted(directory):
        raise ActionFailed(f"the volume is still mounted at {directory}")


def _as_action(step: Callable[[str, list[str]], None]) -> Callable[[], None]:
    def act() -> None:
        try:
            step(get_parameter("name"), get_parameter("directories").split(","))
        except OSError as error:
            raise ActionFailed(str(error)) from None

    return act


RELEASE_ACTIONS: Final = {
    "release-copy": _as_action(lambda name, paths: copy_out(mount_root(name), paths)),
    "release-finish": _as_action(lambda _name, paths: put_in_place(paths)),
    "release-unseal": _as_action(lambda name, paths: unseal_all(paths, name)),
}
