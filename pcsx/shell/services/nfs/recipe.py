"""The recipe `nfs`: a server whose clients keep their open files and locks when it moves."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import takewhile
from posixpath import join, normpath
from typing import Final

from pcsx.cib.document import Cib
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.nfs import readiness
from pcsx.shell.services.filesystem.parts import FileSystemMount
from pcsx.shell.services.recipes.common_parts import GroupPart
from pcsx.shell.services.recipes.part import Gathered, RecipePart
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import (
    SAFE_CHARACTERS,
    Values,
    invalid_value,
    service_values,
)
from pcsx.shell.services.virtual_ip.parts import (
    ADDRESS_VALUES,
    VirtualAddress,
)
from pcsx.shell.services.virtual_ip.parts_choice import STOCK_AGENT

_VALUES: Final = f"""ip: the virtual IP
    {ADDRESS_VALUES}
    device: the block device
    directory: the mount point
    clients: the network or host that may mount the export and write to it, or * for any host
    export=: the subdirectory to export; defaults to the whole file system, including .nfsinfo
    fstype=xfs: the file system type
    fsid=1: the id of the export, which must be unique"""

_TEXT: Final = """
primitive ${id}-state ocf:pcsx:nfsstate params directory=$state ip=$ip export=$exported \\
  op start timeout=60s op stop timeout=20s op monitor interval=10s timeout=20s
primitive ${id}-server ocf:heartbeat:nfsserver params nfs_shared_infodir=$state/nfs \\
  nfs_server_scope=$scope nfs_no_notify=true \\
  meta pcsx-check-1="interval=5s timeout=10s -- rpcinfo -a 127.0.0.1.8.1 -T tcp 100003 4" \\
  op start timeout=120s op stop timeout=120s op monitor interval=30s timeout=60s
primitive ${id}-export ocf:heartbeat:exportfs params clientspec="$clients" directory=$exported \\
  fsid=$fsid options="rw,sync" rmtab_backup=none unlock_on_stop=false \\
  op start timeout=40s op stop timeout=120s op monitor interval=30s timeout=40s
"""


class _Programs(RecipePart):
    """Comes first, so that a missing package is the first error."""

    def needs(self, values: Values, node: MachineFacts) -> Iterator[Unmet]:
        yield from readiness.nfs_server(node)
        yield from readiness.nfs_notifier(node)
        if not values["apart"]:  # with a second NFS server, the unit may be running for that one
            yield from needs.left_to_cluster(node, "nfs-server")


class _ExportingServer(RecipePart):
    """The server with its state on the shared disk, and the export."""

    text = _TEXT
    members = ("${id}-state", "${id}-server", "${id}-export")
    constraints = "?apart $apart"
    patterns = {"clients": rf"[{SAFE_CHARACTERS}*?\[\]]+"}

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        """Return anti-colocations with the existing NFS servers, because a kernel runs only one."""
        if cib is None:
            return {}, []

        servers = cib.tree.iterfind("configuration/resources//primitive[@type='nfsserver']")
        id = values["id"]
        ids = (server.get("id", "") for server in servers)
        earlier = takewhile(f"{id}-server".__ne__, ids)
        lines = (f"colocation {id}-apart-from-{other} -inf: {id} {other}" for other in earlier)
        return {"apart": "\n".join(lines)}, []

    def derive(self, values: Values) -> Values:
        # The clients' locks and connections are recovered for only one address.
        if "," in values.get("ip_list", "").strip(","):
            raise invalid_value("ip", "the recipe nfs takes only one virtual IP")

        directory = normpath(values["directory"])
        exported = normpath(join(directory, values["export"]))
        state = join(directory, ".nfsinfo")
        if not needs.is_within(exported, directory) or needs.is_within(exported, state):
            fault = (
                f"export={values['export']} must be a directory in {directory}, other than .nfsinfo"
            )
            raise invalid_value("export", fault)

        return {
            "exported": exported,
            "state": state,
            "scope": values["ip"].replace(":", "x"),  # it must be a valid host name
            "apart": values.get("apart", ""),
        }

    def needs(self, values: Values, node: MachineFacts) -> Iterator[Unmet]:
        yield from readiness.not_exported(node, values["directory"])
        for path in readiness.own_exports(node):
            if not needs.is_within(path, values["directory"]):
                text = (
                    f"/etc/exports lists {path}, which will be exported only while {values['id']} "
                    "is running on that node"
                )
                yield Unmet(text, is_risk=True)


class _Notifier(RecipePart):
    """Tells NFSv3 clients to reclaim their locks."""

    text = """
primitive ${id}-notify ocf:heartbeat:nfsnotify meta critical=false \\
  op start timeout=90s op stop timeout=90s op monitor interval=60s timeout=90s
"""
    members = ("${id}-notify",)


# The virtual IP starts after the export, or clients would find their files gone. They are notified
# last, when they can reach the server.
_GROUP: Final = GroupPart(
    FileSystemMount(), _ExportingServer(), VirtualAddress(STOCK_AGENT, needs_ip=True), _Notifier()
)


def _advice(values: Values) -> str:
    source = f"{values['host']}:{'/' if values['fsid'] in ('0', 'root') else values['exported']}"
    return f"On a client: mount -t nfs {source} /mnt"


RECIPE: Final = Recipe(
    "nfs",
    "An NFS server with its file system, exports and virtual IP",
    service_values(_VALUES),
    parts=(_Programs(), _GROUP),
    advice=_advice,
)
