"""Tell the source whether this node has files for a volume, and hold back an empty start."""

import json
import os
import re
from collections.abc import Sequence
from contextlib import suppress

from pcsx.common.health import AgentHealth, critical, warning
from pcsx.services.ocf.call import get_parameter
from pcsx.services.ocf.tools import call_tool, publish_attribute
from pcsx.services.volume.decisions import NodeView
from pcsx.services.volume.decisions_founding import FileReport, FileSurvey, find_hold
from pcsx.services.volume.settings import VolumeSettings, storage_directory
from pcsx.text.typed_json import decode

from .instance import VolumeInstance
from .seals import read_seal


def has_files(directory: str) -> bool:
    """Return whether *directory* has anything but empty files, here or on a former volume."""
    if volume := read_seal(directory):
        return os.path.isdir(storage_directory(volume))

    # Any other error is raised, because a directory that cannot be read must not pass for empty.
    with suppress(FileNotFoundError, NotADirectoryError), os.scandir(directory) as entries:
        return any(map(_holds_data, entries))
    return False


def _holds_data(entry: os.DirEntry[str]) -> bool:
    if entry.is_symlink():
        return True
    if entry.is_dir():
        return has_files(entry.path)

    with suppress(FileNotFoundError):
        return entry.stat().st_size > 0
    return False


def report_when_stopped(settings: VolumeSettings) -> None:
    """Answer for a node on which the volume is only probed, because it is drained or banned."""
    _publish(settings, [path for path in settings.directories if read_seal(path) != settings.name])


def report_files(view: NodeView) -> None:
    """Answer for a node that runs the agent."""
    _publish(view.settings, _list_pending(view))


def _publish(settings: VolumeSettings, directories: Sequence[str]) -> None:
    if not directories:
        return

    try:
        report = {directory: has_files(directory) for directory in directories}
    except OSError:
        publish_attribute(_name_attribute(settings), "")  # an earlier answer may be wrong by now
        raise
    publish_attribute(_name_attribute(settings), json.dumps(report))


def check_empty_start(instance: VolumeInstance, view: NodeView) -> AgentHealth | None:
    """Return why this node must not be promoted yet, if it would move in an empty directory."""
    if view.node != view.settings.source:
        return None
    empty = [directory for directory in _list_pending(view) if not has_files(directory)]
    if not empty:
        return None

    hold = find_hold(_read_survey(instance, view), empty, is_new=view.known_record is None)
    if hold is None:
        return None

    nodes = " and ".join(hold.nodes)
    if not hold.has_files:
        return warning(f"{hold.directory} is empty; waiting for {nodes}, which may have its files")
    return critical(
        f"{hold.directory} is empty here, but not on {nodes}. Set source={hold.nodes[0]}, or move "
        "those files away and run pcsx resource refresh"
    )


def _list_pending(view: NodeView) -> list[str]:
    record = view.known_record or view.local.saved
    moved_in = record.directories if record else ()
    return [directory for directory in view.settings.directories if directory not in moved_in]


def _read_survey(instance: VolumeInstance, view: NodeView) -> FileSurvey:
    members = set(instance.cluster.addresses)
    online = set(call_tool("crm_node", "--partition").split())

    name = _name_attribute(view.settings)
    listing = call_tool("attrd_updater", "--query", "--all", f"--name={name}")
    reports: dict[str, FileReport] = {}
    for node, text in re.findall(r'host="([^"]+)" value="(.*)"$', listing, re.MULTILINE):
        if node in online:
            with suppress(ValueError):
                reports[node] = decode(dict[str, bool], json.loads(text))

    # What this node has published may not have come back yet.
    reports[view.node] = dict.fromkeys(view.settings.directories, False)

    # By default, a clone also has an instance for each remote node.
    instances_max = min(int(get_parameter("CRM_meta_clone_max") or len(members)), len(members))
    return FileSurvey(reports, members, online, {view.node, *view.reports}, instances_max)


def _name_attribute(settings: VolumeSettings) -> str:
    return f"pcsx-files-{settings.name}"
