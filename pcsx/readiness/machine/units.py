"""Check whether a node could start a systemd unit, and extract the command that the unit runs.

The checks yield an `Unmet` for every requirement that the node does not meet.
"""

import re
import shlex
from collections.abc import Iterator, Sequence
from contextlib import suppress
from posixpath import basename
from typing import Final

from pcsx.common.start_guards import GUARD_FILE
from pcsx.readiness.machine import config_sources, needs, unit_stops
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.service_checks import StartCommand

_INPUT_FILE_ARGUMENT: Final = re.compile(
    r"(?:^|=)(/[\w./@+-]+\.(?:conf|cfg|ini|json|toml|ya?ml|jar|py|sh))$"
)
_CONDITION: Final = re.compile(r"((Condition|Assert)\w+)\s*=\s*(.*)")
_PATH_CONDITIONS: Final = ("ConditionPathExists", "AssertPathExists", "ConditionFileNotEmpty")
_OWN_DIRECTORIES: Final = {
    "RuntimeDirectory": "/run",
    "StateDirectory": "/var/lib",
    "LogsDirectory": "/var/log",
    "CacheDirectory": "/var/cache",
}


class UnitNeeds:
    """The requirements of the unit *name*, as loaded by systemd on *node*."""

    def __init__(self, node: MachineFacts, name: str) -> None:
        self._node = node
        self._name = name
        self._properties: dict[str, list[str]] = {}
        for line in node.query("unit-start", name).out.splitlines():
            key, _, value = line.partition("=")
            self._properties.setdefault(key, []).append(value)
        self._has_own_root = bool(self._get("RootDirectory") or self._get("RootImage"))

    def _get(self, key: str) -> str:
        return self._properties.get(key, [""])[0]

    @property
    def _loaded_files(self) -> list[str]:
        """Return the unit's file and its drop-ins, except the cluster's start guard."""
        paths = (self._get("FragmentPath"), *self._get("DropInPaths").split())
        return [path for path in paths if path and basename(path) != GUARD_FILE]

    @property
    def own_directories(self) -> list[str]:
        """Return the directories that systemd creates when it starts the unit."""
        names = _OWN_DIRECTORIES.items()
        return [f"{base}/{name}" for key, base in names for name in self._get(key).split()]

    @property
    def pending_mounts(self) -> list[str]:
        """Return the mount points that systemd would mount first, as for `RequiresMountsFor`."""
        required = f"{self._get('Requires')} {self._get('BindsTo')}"
        units = (unit for unit in _split(required) if unit.endswith(".mount") and unit != "-.mount")
        mounts = (self._node.unit_properties("mount-unit", unit) for unit in units)
        return [
            mount["Where"]
            for mount in mounts
            if (mount.get("LoadState"), mount.get("ActiveState")) == ("loaded", "inactive")
        ]

    @property
    def files(self) -> list[str]:
        """Return the files that define the unit, and its programs."""
        paths = self._loaded_files
        paths += [f"/etc/systemd/system/{self._name}{suffix}" for suffix in ("", ".d")]
        paths += [path for path, _ in self._environment_files()]
        # The cluster's own drop-in below /run exists only while the unit runs.
        paths = [path for path in paths if path and not path.startswith("/run/")]
        return [*paths, *(program for program, _, _ in self._commands("ExecStart"))]

    def find_config_sources(self) -> list[str]:
        """Return the unit's definition, its environment files, and what its commands name."""
        sources = config_sources.sources_of_unit(self._name, self._loaded_files)

        for path, _ in self._environment_files():
            paths = self._node.paths(path) if "*" in path else [path]
            sources += (p for p in paths if not p.startswith(config_sources.VOLATILE_DIRECTORIES))

        if not self._has_own_root:  # otherwise the paths mean other files
            directory = self._get("WorkingDirectory").lstrip("!-")
            for program, argv, _ in (*self._commands("ExecStartPre"), *self._commands("ExecStart")):
                command = (program, *argv[1:])
                sources += config_sources.sources_of_command(self._node, command, directory)
        return sources

    def find_package_sources(self) -> list[str]:
        """Return the places in /etc that belong to the unit's package or program."""
        if not self._name.endswith(".service"):
            return []
        sources = config_sources.sources_of_package(self._node, self._get("FragmentPath"))
        for name in (self._name, *(program for program, _, _ in self._commands("ExecStart"))):
            sources += config_sources.sources_by_name(name)
        return sources

    @property
    def programs(self) -> list[str]:
        """Return the programs that must run for the unit to start."""
        commands = (*self._commands("ExecStartPre"), *self._commands("ExecStart"))
        required = [program for program, _, is_optional in commands if not is_optional]
        return [] if self._has_own_root else required

    @property
    def inputs(self) -> list[str]:
        """Return the configuration files and scripts in its arguments that must already exist."""
        # `ExecStartPre` might create them, and under another root the paths mean other files.
        if self._get("ExecStartPre") or self._has_own_root:
            return []
        return [path for _, argv, _ in self._commands("ExecStart") for path in input_files(argv)]

    def unmet(
        self, *, is_clone: bool, stop_timeout_ms: int = 0, is_guarded: bool = False
    ) -> Iterator[Unmet]:
        """Yield what would make the start fail, or makes the unit unsuitable for a cluster.

        A unit that *is_guarded* does not start at boot, even if it is enabled.
        """
        node = self._node
        name = self._name
        state = self._get("LoadState")
        if not state:
            yield Unmet("systemd is not responding", is_unknown=True)
            return
        if state != "loaded":
            yield Unmet(f"the unit {name} is {_describe_load_state(state)}")
            return

        if self._get("UnitFileState") == "enabled" and not (is_clone or is_guarded):
            text = f"systemd also starts {name} at boot, so it could run on two nodes at once"
            yield Unmet(text, f"systemctl disable {name}", is_risk=True)

        settings = {key: self._get(key) for key in self._properties}
        if not is_clone:
            yield from unit_stops.check_kill_mode(name, settings)
        if stop_timeout_ms:
            yield from unit_stops.check_stop_timeout(name, settings, stop_timeout_ms)
        if [basename(program) for program, _, _ in self._commands("ExecStart")] == ["true"]:
            text = f"{name} has no process of its own, so a failure would go unnoticed"
            yield Unmet(f"{text}. Use the unit that runs the service", is_risk=True)

        for required in f"{self._get('Requires')} {self._get('BindsTo')}".split():
            if required.endswith((".service", ".socket")):
                state = node.unit_properties("unit", required).get("LoadState", "loaded")
                if state != "loaded":
                    yield Unmet(
                        f"{name} requires {required}, which is {_describe_load_state(state)}"
                    )

        for path, is_optional in self._environment_files():
            if not is_optional and "*" not in path and not self._get("ExecStartPre"):
                yield from needs.path(node, path, "file")

        if self._has_own_root:
            yield Unmet(f"{name} has its own root directory", is_unknown=True)
        else:
            yield from self._unmet_by_process()

    def _unmet_by_process(self) -> Iterator[Unmet]:
        node = self._node
        user = "" if self._get("DynamicUser") == "yes" else self._get("User")
        yield from needs.process(node, self.programs, user, self._get("WorkingDirectory"))
        for key, path in self._start_conditions():
            if key in _PATH_CONDITIONS and re.fullmatch(r"/[^%]*", path) and not node.kind(path):
                text = f"{self._name} starts only if {path} exists"
                yield Unmet(text, lacks=(needs.PATH, path))

    def _start_conditions(self) -> list[tuple[str, str]]:
        """Return the name and value of each condition and assertion that is in effect.

        `systemctl show` cannot print these lists, so they are merged here as in systemd.unit(5).
        An empty assignment clears all earlier conditions, or all earlier assertions, of any kind.
        """
        lists: dict[str, list[tuple[str, str]]] = {"Condition": [], "Assert": []}
        for file in self._loaded_files:
            section = ""
            for line in self._node.lines(file):
                if line.startswith("["):
                    section = line
                elif section == "[Unit]" and (match := _CONDITION.fullmatch(line)):
                    key, kind, value = match.groups()
                    lists[kind] = [*lists[kind], (key, value)] if value else []
        return [*lists["Condition"], *lists["Assert"]]

    def start_command(self) -> StartCommand | None:
        """Return the command that the unit starts, or None if it cannot be run outside systemd."""
        commands = self._commands("ExecStart")
        user = self._get("User")
        if len(commands) != 1 or self._has_own_root:
            return None
        program, argv, _ = commands[0]
        # Run as the unit's user: that user can edit the configuration, which can load modules, so
        # running it as root would escalate privileges.
        wrapper = ("runuser", "-u", user, "--") if user not in ("", "root", "0") else ()
        is_prepared = any(other != program for other, _, _ in self._commands("ExecStartPre"))
        env = (*self._environment().items(),)
        # systemd may grant that user capabilities, which a test under `runuser` lacks.
        is_altered = bool(wrapper) or is_prepared
        return StartCommand((program, *argv[1:]), wrapper, env, is_prepared=is_altered)

    def _commands(self, key: str) -> list[tuple[str, list[str], bool]]:
        """Return program, arguments and whether a failure is ignored, for each line of *key*."""
        commands = []
        for line in self._properties.get(key, ()):
            match = re.search(r"(?:path=(.*?) ; )?argv\[\]=(.*?) ; ignore_errors=(\w+)", line)
            if match and (argv := self._expand(match[2].split())):
                commands.append((match[1] or argv[0], argv, match[3] == "yes"))
        return commands

    def _expand(self, words: list[str]) -> list[str]:
        """Replace variables as systemd does: `$NAME` by its words, `${NAME}` within a word."""
        env = self._environment() if any("$" in word for word in words) else {}
        expanded: list[str] = []
        for word in words:
            if re.fullmatch(r"\$\w+", word):
                expanded += _split(env.get(word[1:], ""))
            else:
                expanded.append(re.sub(r"\$\{(\w+)\}", lambda name: env.get(name[1], ""), word))
        return expanded

    def _environment_files(self) -> list[tuple[str, bool]]:
        lines = self._properties.get("EnvironmentFiles", ())
        parts = (line.rpartition(" (ignore_errors=") for line in lines if line)
        return [(path, optional.startswith("yes")) for path, _, optional in parts]

    def _environment(self) -> dict[str, str]:
        env = dict(word.partition("=")[::2] for word in _split(self._get("Environment")))
        for path, _ in self._environment_files():
            for line in self._node.lines(path):
                if match := re.fullmatch(r"(\w+)\s*=\s*(.*)", line):
                    env[match[1]] = " ".join(_split(match[2]))
        return env


def input_files(argv: Sequence[str]) -> list[str]:
    """Return the configuration files and scripts among the arguments of a command."""
    paths = (match[1] for word in argv[1:] if (match := _INPUT_FILE_ARGUMENT.search(word)))
    return [path for path in paths if not path.startswith(("/run/", "/var/", "/tmp/"))]


def _split(text: str) -> list[str]:
    with suppress(ValueError):
        return shlex.split(text)
    return text.split()


def _describe_load_state(state: str) -> str:
    return {"not-found": "not installed", "bad-setting": "invalid"}.get(state, state)
