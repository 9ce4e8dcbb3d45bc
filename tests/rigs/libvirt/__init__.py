"""Installs and controls the stand-in for libvirt that README.md describes."""

import contextlib
import os
import shutil
import signal
import uuid
from pathlib import Path


def uuid_of(name: str) -> str:
    """Return the UUID that `domain_xml` gives the guest *name*."""
    return str(uuid.uuid5(uuid.NAMESPACE_DNS, name))


def domain_xml(name: str, memory_mib: int = 256, devices: str = "", more: str = "") -> str:
    """Return a definition on one line. *more* are further children of the domain."""
    return (
        f"<domain type='kvm'><name>{name}</name><uuid>{uuid_of(name)}</uuid>"
        f"<memory unit='KiB'>{memory_mib << 10}</memory>{more}<devices>{devices}</devices></domain>"
    )


class FakeLibvirt:
    """Hosts whose state is in *directory*. Agents need `bin` at the beginning of their PATH."""

    def __init__(self, directory: Path, *, with_processes: bool = False) -> None:
        self.directory = directory
        self.bin = directory / "bin"
        self.bin.mkdir(parents=True, exist_ok=True)
        (directory / "hooks").mkdir(exist_ok=True)
        (directory / "events").touch()
        shutil.copy(Path(__file__).with_name("virsh"), self.bin)
        if with_processes:
            (directory / "processes").touch()

    def _file(self, host: str, name: str) -> Path:
        (self.directory / host / "guests").mkdir(parents=True, exist_ok=True)
        return self.directory / host / name

    def hosts_of(self, guest: str) -> list[str]:
        """Return the hosts that run *guest*."""
        return sorted(path.parts[-3] for path in self.directory.glob(f"*/guests/{guest}"))

    def events(self) -> list[str]:
        """Return what has happened, such as `n1 vm1 boots` and `n1 vm1 leaves for n2`."""
        lines = (self.directory / "events").read_text().splitlines()
        return [line.partition(" ")[2] for line in lines]

    def boots(self, guest: str) -> int:
        """Return how often *guest* was started."""
        return sum(event.endswith(f" {guest} boots") for event in self.events())

    def set_state(self, host: str, guest: str, state: str) -> None:
        """Put a guest into a *state* such as `paused I/O error` or `running hung`."""
        self._file(host, f"guests/{guest}").write_text(f"{state}\n")

    def set_memory(self, host: str, size_mib: int) -> None:
        """Give *host* that much memory. By default it has as much as this machine."""
        self._file(host, "memory-mib").write_text(f"{size_mib}\n")

    def set_down(self, host: str, is_down: bool = True) -> None:
        """Have libvirt on *host* refuse connections, or accept them again."""
        marker = self._file(host, "libvirt-down")
        marker.touch() if is_down else marker.unlink(missing_ok=True)

    def hook(self, verb: str, lines: str) -> None:
        """Run the shell *lines* before each command *verb*; before all if *verb* is empty."""
        (self.directory / "hooks" / f"virsh.{verb}".rstrip(".")).write_text(f"{lines}\n")

    def cut_power(self, host: str) -> None:
        """End all guests of *host*, which shares this process namespace."""
        guests = self._file(host, "guests")
        for file in guests.glob("*.pid"):
            with contextlib.suppress(OSError, ValueError):
                pid = int(file.read_text())
                if f"guest={file.stem}," in Path(f"/proc/{pid}/cmdline").read_text():
                    os.kill(pid, signal.SIGKILL)
        shutil.rmtree(guests)
