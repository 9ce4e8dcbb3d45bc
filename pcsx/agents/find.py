"""Find the agents that are installed on this machine, and describe those without metadata.

This module only reads directories and files, and runs nothing. To ask an agent for its metadata,
run `invoke.metadata_invocation`.
"""

import os
import stat
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

from pcsx.agents.bundled import FENCE_AGENTS, SUBSTITUTES
from pcsx.agents.invoke import GLUE_PROGRAM, Host
from pcsx.agents.metadata import AdvisedAction, AgentDescription
from pcsx.agents.names import AgentName, parse_agent
from pcsx.agents.programs import OCF_AGENTS, RESOURCE_AGENTS
from pcsx.common.fence_kinds import PLUGIN_PREFIX, is_plugin

DEFAULT_OCF_ROOT: Final = "/usr/lib/ocf"

UNIT_DIRS: Final = (
    "/etc/systemd/system",
    "/run/systemd/system",
    "/run/systemd/generator",  # such as the units of Quadlet
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
)

_NOT_SERVICES: Final = frozenset(("README", "functions", "rc", "rcS", "skeleton", "halt", "reboot"))
_UNITS: Final = (".service", ".socket", ".mount", ".timer", ".path")
_SUFFIXES_OF_BACKUPS: Final = ("~", ".rpmsave", ".rpmnew", ".dpkg-old", ".dpkg-dist", ".dpkg-new")


def ocf_root_of(environment: Mapping[str, str]) -> str:
    """Return the directory of OCF agents: `OCF_ROOT` in *environment*, or the usual one."""
    return environment.get("OCF_ROOT") or DEFAULT_OCF_ROOT


class InstalledAgents:
    """The agents on this machine. Every call reads the directories again."""

    def __init__(self, host: Host, unit_dirs: tuple[str, ...] = UNIT_DIRS) -> None:
        self.host = host
        self._unit_dirs = unit_dirs

    def providers(self) -> list[str]:
        """Return the OCF providers, sorted."""
        root = Path(self.host.ocf_root) / "resource.d"
        names = {"pacemaker", "pcsx", *(entry.name for entry in _entries(root) if entry.is_dir())}
        return sorted(names)

    def types(self, standard: str, provider: str = "") -> list[str]:
        """Return the types of *standard*, sorted; *provider* selects one provider of OCF agents."""
        match standard:
            case "ocf" if provider:
                return sorted(self._ocf_types(provider))
            case "ocf":
                return sorted(
                    {type_ for name in self.providers() for type_ in self._ocf_types(name)}
                )
            case "stonith":
                programs = _executables(Path(self.host.fence_dir))
                fence = {name for name in programs if name.startswith("fence_")}
                return sorted(fence - {"fence_ack_manual"} | {*FENCE_AGENTS, *self._plugins()})
            case "lsb":
                programs = _executables(Path(self.host.init_dir))
                return sorted(name for name in programs if name not in _NOT_SERVICES)
            case "systemd":
                return sorted(set(self._units()))
            case "service":
                units = {name for name in self._units() if "." not in name}
                return sorted(units | set(self.types("lsb")))
            case _:
                return []

    def _ocf_types(self, provider: str) -> set[str]:
        if provider == "pcsx":
            return set(RESOURCE_AGENTS)
        types = set(_executables(Path(self.host.ocf_root) / "resource.d" / provider))
        return types | set(SUBSTITUTES) if provider == "pacemaker" else types

    def _plugins(self) -> dict[str, Path]:
        """Return the file of each plugin of cluster-glue, by type."""
        programs = Path(self.host.fence_dir)
        if _if_executable(programs / GLUE_PROGRAM) is None:
            return {}
        directories = (
            programs.parent / lib / "stonith/plugins/external" for lib in ("lib", "lib64")
        )
        return {
            PLUGIN_PREFIX + name: directory / name
            for directory in directories
            for name in _executables(directory)
        }

    def _units(self) -> Iterator[str]:
        for directory in self._unit_dirs:
            for entry in _entries(Path(directory)):
                if entry.name.endswith(_UNITS):
                    yield entry.name.removesuffix(".service")

    def agents(self) -> list[AgentName]:
        """Return all agents, sorted, except `service`, which only repeats others."""
        names = [
            AgentName("ocf", provider, type_)
            for provider in self.providers()
            for type_ in self.types("ocf", provider)
        ]
        for standard in ("lsb", "stonith", "systemd"):
            names += [AgentName(standard, "", type_) for type_ in self.types(standard)]
        return sorted(names)

    def has(self, name: AgentName) -> bool:
        """Return whether the agent *name* is installed on this machine."""
        return self.path_of(name) is not None

    def path_of(self, name: AgentName) -> Path | None:
        """Return the file of the agent *name*, or None if it does not exist."""
        if parse_agent(str(name)) != name:
            return None

        bundled = Path(__file__).parent / "bundled"
        match name:
            case AgentName("ocf", "pcsx", type_):
                file = OCF_AGENTS.get(type_)
                return bundled / file if file else None
            case AgentName("ocf", provider, type_):
                path = _if_executable(Path(self.host.ocf_root) / "resource.d" / provider / type_)
                if path is None and provider == "pacemaker" and type_ in SUBSTITUTES:
                    return bundled / SUBSTITUTES[type_]
                return path
            case AgentName("stonith", _, type_):
                if type_ in FENCE_AGENTS:
                    return bundled / FENCE_AGENTS[type_]
                if is_plugin(type_):
                    return self._plugins().get(type_)
                return _if_executable(Path(self.host.fence_dir) / type_)
            case AgentName("lsb", _, type_):
                return _if_executable(Path(self.host.init_dir) / type_)
            case AgentName("systemd", _, type_):
                return self._unit_file(type_)
            case _:
                script = _if_executable(Path(self.host.init_dir) / name.type)
                return script or self._unit_file(name.type)

    def _unit_file(self, name: str) -> Path | None:
        file = name if name.endswith(_UNITS) else f"{name}.service"
        template = file
        if "@" in file:
            stem, _, rest = file.partition("@")
            template = f"{stem}@.{rest.rpartition('.')[2]}"
        for wanted in dict.fromkeys((file, template)):
            for directory in self._unit_dirs:
                path = Path(directory) / wanted
                if path.is_file():
                    return path
        return None

    def described(self, name: AgentName) -> AgentDescription | None:
        """Return the metadata of a systemd unit or an init script, from its own file; else None."""
        path = self.path_of(name)
        if path is None or name.standard not in ("lsb", "service", "systemd"):
            return None
        try:
            text = path.read_text("utf-8", "replace")
        except OSError:
            return None
        if path.parent == Path(self.host.init_dir):
            return AgentDescription(
                name.type, "1.0", *_init_script_descriptions(name.type, text), actions=_INIT_ACTIONS
            )
        short = _value_after(text, "Description=") or f"{name.type} unit"
        return AgentDescription(name.type, "1.0", short, short, actions=_UNIT_ACTIONS)

    def fingerprint(self, name: AgentName) -> tuple[str, int, int] | None:
        """Return path, modification time (ns) and size of an agent, to validate cached metadata."""
        path = self.path_of(name)
        try:
            info = path.stat() if path else None
        except OSError:
            return None
        return (str(path), info.st_mtime_ns, info.st_size) if info else None


def _actions(*declared: tuple[str, int, int]) -> tuple[AdvisedAction, ...]:
    return tuple(
        AdvisedAction(
            name,
            timeout_s * 1000,
            interval_s * 1000 or None,
            timeout=f"{timeout_s}s",
            interval=f"{interval_s}s" if interval_s else "",
        )
        for name, timeout_s, interval_s in declared
    )


_INIT_ACTIONS: Final = _actions(
    ("start", 15, 0), ("stop", 15, 0), ("status", 15, 0), ("restart", 15, 0),
    ("force-reload", 15, 0), ("monitor", 15, 15), ("meta-data", 5, 0),
)  # fmt: skip
_UNIT_ACTIONS: Final = _actions(
    ("start", 100, 0),
    ("stop", 100, 0),
    ("status", 100, 0),
    ("monitor", 100, 60),
    ("meta-data", 5, 0),
)


def _init_script_descriptions(name: str, text: str) -> tuple[str, str]:
    """Return the short and the long description from the header of an init script."""
    _, _, rest = text.partition("### BEGIN INIT INFO")
    header, _, _ = rest.partition("### END INIT INFO")
    short = _value_after(header, "# Short-Description:") or f"{name} init script"
    return short, _value_after(header, "# Description:") or short


def _value_after(text: str, mark: str) -> str:
    for line in text.splitlines():
        if line.startswith(mark):
            return line.removeprefix(mark).strip()
    return ""


def _entries(directory: Path) -> list[Path]:
    try:
        return [entry for entry in directory.iterdir() if not entry.name.startswith(".")]
    except OSError:
        return []


def _executables(directory: Path) -> list[str]:
    names = [entry.name for entry in _entries(directory) if _if_executable(entry)]
    return [name for name in names if not name.endswith(_SUFFIXES_OF_BACKUPS)]


def _if_executable(path: Path) -> Path | None:
    try:
        info = os.stat(path)
    except OSError, ValueError:
        return None
    return path if stat.S_ISREG(info.st_mode) and info.st_mode & 0o111 else None
