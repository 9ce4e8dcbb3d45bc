"""The resources of the recipe `nfs`, whose clients keep their open files and locks in a move."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import takewhile
from posixpath import join, normpath
from typing import Self

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.elements import NEVER, colocation, group, monitor, primitive, timeouts
from pcsx.apps.keys import SAFE_CHARACTERS, invalid_value, key
from pcsx.cib.editable import Element
from pcsx.readiness.machine.needs import is_within
from pcsx.services.filesystem.build import MountSpec
from pcsx.services.virtual_ip.build import STOCK_AGENT, AddressSpec


@dataclass(frozen=True, kw_only=True)
class NfsSpec(MountSpec, AddressSpec):
    recipe = "nfs"
    ip_agent = STOCK_AGENT
    needs_ip = True

    clients: str = key(
        "the network or host that may mount the export and write to it, or * for any host",
        pattern=rf"[{SAFE_CHARACTERS}*?\[\]]+",
    )
    export: str = key(
        "the subdirectory to export; defaults to the whole file system, including .nfsinfo", ""
    )
    fsid: int | str = key("the id of the export, which must be unique", 1)

    earlier_servers: tuple[str, ...] = ()
    """The NFS servers that it avoids, because a kernel runs only one."""

    @property
    def exported(self) -> str:
        return normpath(join(self.directory, self.export))

    @property
    def state_directory(self) -> str:
        return join(normpath(self.directory), ".nfsinfo")

    def check(self) -> None:
        super().check()

        # The clients' locks and connections are recovered for only one address.
        if len(self.ip) > 1:
            raise invalid_value("ip", "the recipe nfs takes only one virtual IP")

        directory = normpath(self.directory)
        if not is_within(self.exported, directory) or is_within(
            self.exported, self.state_directory
        ):
            text = f"export={self.export} must be a directory in {directory}, other than .nfsinfo"
            raise invalid_value("export", text)

    def recall(self, configured: ResourceIndex) -> Self:
        earlier = takewhile(lambda id: id != self.server_id, configured.with_type("nfsserver"))
        return replace(super().recall(configured), earlier_servers=tuple(earlier))

    def build(self) -> Iterator[Element]:
        notifier = primitive(
            f"{self.id}-notify",
            "ocf:heartbeat:nfsnotify",
            meta={"critical": "false"},
            operations=[*timeouts(start=90, stop=90), monitor(60, timeout=90)],
        )

        # The virtual IP starts after the export, or clients would find their files gone. NFSv3
        # clients are told to reclaim their locks last, when they can reach the server.
        members = [self.build_mount(f"{self.id}-fs"), *self._build_server(), *self.build_ips()]
        yield group(self.id, [*members, notifier, *self.build_routes()])

        for other in self.earlier_servers:
            yield colocation(f"{self.id}-apart-from-{other}", self.id, other, score=NEVER)

    def _build_server(self) -> Iterator[Element]:
        """Yield the server with its state on the shared disk, and the export."""
        yield primitive(
            f"{self.id}-state",
            "ocf:pcsx:nfsstate",
            {"directory": self.state_directory, "ip": self.first_ip, "export": self.exported},
            operations=[*timeouts(start=60, stop=20), monitor(10, timeout=20)],
        )

        check = "interval=5s timeout=10s -- rpcinfo -a 127.0.0.1.8.1 -T tcp 100003 4"
        yield primitive(
            self.server_id,
            "ocf:heartbeat:nfsserver",
            {
                "nfs_shared_infodir": f"{self.state_directory}/nfs",
                "nfs_server_scope": self.first_ip.replace(":", "x"),  # it must be a host name
                "nfs_no_notify": "true",
            },
            meta={"pcsx-check-1": check},
            operations=[*timeouts(start=120, stop=120), monitor(30, timeout=60)],
        )

        yield primitive(
            f"{self.id}-export",
            "ocf:heartbeat:exportfs",
            {
                "clientspec": self.clients,
                "directory": self.exported,
                "fsid": str(self.fsid),
                "options": "rw,sync",
                "rmtab_backup": "none",
                "unlock_on_stop": "false",
            },
            operations=[*timeouts(start=40, stop=120), monitor(30, timeout=40)],
        )
