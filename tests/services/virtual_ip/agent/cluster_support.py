"""Stand-ins for the tools with which the address agents ask about their cluster."""

import json
from pathlib import Path

TOOLS = {
    "crm_mon": 'cat "$here/status.xml"',
    "cibadmin": "echo '<constraints/>'",
    "attrd_updater": """
name=${1#--name=}
case $3 in
--update=*) printf %s "${3#--update=}" >"$here/$name.new"; mv "$here/$name.new" "$here/$name" ;;
--delete) rm -f "$here/$name" ;;
*) [ ! -e "$here/$name" ] || printf 'value="%s"' "$(cat "$here/$name")" ;;
esac""",
}


def resource_xml(id, node="n1", role="Started", failed=False, managed=True):
    return (
        f'<resource id="{id}" role="{role}" failed="{json.dumps(failed)}" '
        f'managed="{json.dumps(managed)}"><node name="{node}" id="1"/></resource>'
    )


def status_xml(resources, quorate=True):
    dc = f'<current_dc present="true" with_quorum="{json.dumps(quorate)}"/>'
    return f"<result><summary>{dc}</summary><resources>{resources}</resources></result>"


class FakeCluster:
    """A directory for `HA_SBIN_DIR`. On n1, the group of `vip`, `server` and `route` is running."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        for name, script in TOOLS.items():
            (directory / name).write_text(f'#!/bin/sh\nhere="{directory}"\n{script}\n')
            (directory / name).chmod(0o755)
        self.set_state()

    def set_state(self, *, quorate=True, has_failed=False, managed=True) -> None:
        members = (
            resource_xml("vip", managed=managed)
            + resource_xml("server", failed=has_failed)
            + resource_xml("route", managed=managed)
        )
        text = status_xml(f'<group id="shop">{members}</group>', quorate)
        (self.directory / "status.xml").write_text(text)

    def health(self, resource: str) -> str:
        path = self.directory / f"pcsx-health-{resource}"
        return path.read_text() if path.exists() else ""
