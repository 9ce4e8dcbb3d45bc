"""The description of an NFS server and its exports."""

from collections.abc import Mapping
from typing import Final

from pcsx.catalog.model import Provides, ServiceAgent, ServiceDescription


def _find_units(params: Mapping[str, str]) -> tuple[str, ...]:
    return () if params.get("nfs_init_script") else ("nfs-server",)


SERVICE: Final = ServiceDescription(
    agents=(
        ServiceAgent(
            "ocf:heartbeat:nfsserver",
            keeps_data=True,
            port=2049,
            provides=Provides.DATA,
            is_found_by_id=False,
            related_types=r"nfs\w*",
            find_packaged_units=_find_units,
            starts_packaged_units=True,
        ),
        ServiceAgent(
            "ocf:heartbeat:exportfs",
            keeps_data=True,
            port=None,
            provides=Provides.DATA,
            is_found_by_id=False,
        ),
        ServiceAgent(
            "ocf:heartbeat:nfsnotify",
            keeps_data=True,
            port=None,
            provides=Provides.ANYTHING,
            is_found_by_id=False,
        ),
        ServiceAgent(
            "ocf:pcsx:nfsstate",
            keeps_data=True,
            port=None,
            provides=Provides.ANYTHING,
            is_found_by_id=False,
            program="nfsstate.sh",
        ),
    ),
)
