"""The recipe `nfs`: a server whose clients keep their open files and locks when it moves."""

from collections.abc import Iterator
from typing import Final

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.nfs import readiness
from pcsx.services.nfs.build import NfsSpec
from pcsx.shell.services.recipes.recipe import Site
from pcsx.shell.services.virtual_ip.recipe import AddressRecipe


class _NfsRecipe(AddressRecipe[NfsSpec]):
    def needs(self, spec: NfsSpec, node: MachineFacts, site: Site) -> Iterator[Unmet]:
        yield from readiness.nfs_server(node)
        yield from readiness.nfs_notifier(node)
        if not spec.earlier_servers:  # otherwise the unit may be running for one of them
            yield from needs.left_to_cluster(node, "nfs-server")

        yield from needs.file_system(node, spec.device_path, spec.directory, spec.fstype)
        yield from readiness.not_exported(node, spec.directory)
        for path in readiness.own_exports(node):
            if not needs.is_within(path, spec.directory):
                text = (
                    f"/etc/exports lists {path}, which will be exported only while {spec.id} is "
                    "running on that node"
                )
                yield Unmet(text, is_risk=True)

        yield from super().needs(spec, node, site)

    def advise(self, spec: NfsSpec) -> Iterator[str]:
        path = "/" if str(spec.fsid) in ("0", "root") else spec.exported
        yield f"On a client: mount -t nfs {spec.host}:{path} /mnt"


RECIPE: Final = _NfsRecipe(NfsSpec, "An NFS server with its file system, exports and virtual IP")
