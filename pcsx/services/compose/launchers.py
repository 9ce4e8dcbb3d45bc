"""Recognize a command, a script or a unit that starts a container outside its own control group.

Such a container is a child of the engine. Stopping the unit ends only the client, and a restart
policy starts it again when a fenced node boots, so it can run on two nodes.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import pairwise
from posixpath import basename, join, normpath
from typing import Final, NamedTuple

from pcsx.errors import PcsxError
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet

_CLIENT: Final = re.compile(
    r"(docker|podman)(-compose|-remote)?|nerdctl|\$\{?(?i:docker|podman|compose)(?i:_\w+)?\}?"
)
_LAUNCHING_VERBS: Final = ("run", "start", "restart", "up", "play")
_OTHER_VERBS: Final = re.compile(
    r"attach|build|config|cp|create|down|events|exec|images?|info|inspect|kill|load|login|logs"
    r"|network|ps|pull|push|rmi?|save|stats|stop|system|version|volume|wait"
)
_COMPOSE_FILES: Final = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
_SHEBANG: Final = b"#!".hex()
_SCRIPT_BYTES_MAX: Final = 64 << 10
_LOOKUPS_MAX: Final = 12
"""How many words are tested for being a script. Each is a request to the node."""
_PROCESSES_MAX: Final = 16
_GENERATED_UNITS: Final = "/run/systemd/generator"


class ContainerLaunch(NamedTuple):
    """A *command* such as `docker run`. It has no arguments, which could be passwords."""

    command: str
    script: str = ""
    compose_file: str = ""

    @property
    def text(self) -> str:
        """The danger, and the form that is safe."""
        place = f" in {self.script}" if self.script else ""
        return (
            f"it starts a container with {self.command}{place}, which could then run on two nodes. "
            f"{self._suggest_alternative()}"
        )

    @property
    def job_text(self) -> str:
        """The same for a scheduled job."""
        return (
            f"the job starts a container with {self.command}, which keeps running if the job is "
            "cut short, and can then overlap the next run. podman run --cgroups=split prevents that"
        )

    def _suggest_alternative(self) -> str:
        if "compose" in self.command:
            return f"Use compose={self.compose_file or 'FILE'} in the recipe app instead"

        text = "Put it in a Compose file for the recipe app's compose="
        if self.command.startswith("podman"):
            text += ", or use podman run --cgroups=split or a Quadlet .container unit"
        return text


def find_launch(node: MachineFacts, argv: Sequence[str], directory: str) -> ContainerLaunch | None:
    """Return how *argv*, or a script that it runs in *directory*, starts an unsafe container."""
    pending = [("", " ".join(argv))]
    tested: set[str] = set()
    while pending:
        script, text = pending.pop(0)
        for words in _split_commands(text):
            if command := _name_launch(words):
                return ContainerLaunch(command, script, _find_compose_file(node, words, directory))

            for word in _list_possible_scripts(words, is_in_script=bool(script)):
                if word not in tested and len(tested) < _LOOKUPS_MAX:
                    tested.add(word)
                    pending += _read_script(node, word, directory)
    return None


def find_unit_launch(node: MachineFacts, unit: Mapping[str, str]) -> ContainerLaunch | None:
    """Return the same for a *unit* with the properties of the query `unit-commands`."""
    directory = unit.get("WorkingDirectory", "").lstrip("!-")
    launches = (find_launch(node, argv, directory) for argv in list_commands(unit))
    return next(filter(None, launches), None)


def find_running_launch(node: MachineFacts, unit: Mapping[str, str]) -> ContainerLaunch | None:
    """Return the launch that a process of *unit* is making, whichever program has started it."""
    cgroup = unit.get("ControlGroup", "")
    if not cgroup.strip("/"):
        return None

    for pid in node.lines(f"/sys/fs/cgroup{cgroup}/cgroup.procs")[:_PROCESSES_MAX]:
        with suppress(PcsxError):  # a process can exit at any time
            words = node.text(f"/proc/{pid}/cmdline").split("\0")
            if is_container_launch(words):
                return ContainerLaunch(_name_launch(words))
    return None


def is_container_launch(argv: Sequence[str]) -> bool:
    """Return whether a process with *argv* is a client that starts an unsafe container."""
    return bool(_CLIENT.fullmatch(basename(argv[0])) and _name_launch(argv))


def read_unit(node: MachineFacts, name: str) -> dict[str, str]:
    """Return the properties of the unit *name*. Those with several values have a line for each."""
    properties: dict[str, str] = {}
    for line in node.query("unit-commands", name).out.splitlines():
        key, _, value = line.partition("=")
        properties[key] = f"{properties[key]}\n{value}" if key in properties else value
    return properties


def list_commands(unit: Mapping[str, str]) -> list[list[str]]:
    """Return the commands that start *unit*."""
    lines = "\n".join(unit.get(key, "") for key in ("ExecStartPre", "ExecStart", "ExecStartPost"))
    return [text.split() for text in re.findall(r"argv\[\]=(.*?) ; ignore_errors=", lines)]


def is_quadlet(unit: Mapping[str, str]) -> bool:
    return unit.get("SourcePath", "").endswith((".container", ".kube", ".pod"))


def check_quadlet(node: MachineFacts, unit: Mapping[str, str]) -> Iterator[Unmet]:
    """Require that a Quadlet *unit* does not start at boot. `systemctl disable` has no effect."""
    if is_quadlet(unit) and node.paths(f"{_GENERATED_UNITS}/*.target.*/{unit['Id']}"):
        text = (
            f"the container of {unit['Id']} starts at boot, so it could run on two nodes at once. "
            f"Remove the section [Install] from {unit['SourcePath']}"
        )
        yield Unmet(text, "systemctl daemon-reload", is_risk=True)


def _split_commands(text: str) -> Iterator[list[str]]:
    """Yield the words of each command in a script. Quoted text counts too, for `sh -c`."""
    text = re.sub(r"(?m)(^|\s)#.*", "", text).replace("\\\n", " ")
    for command in re.split(r"[\n;&|()`]", text):
        words = re.sub(r"""["'\[\],]""", " ", command).split()
        if words and words[0] not in ("echo", "printf", "logger"):
            yield words


def _name_launch(words: Sequence[str]) -> str:
    """Return the client and the verb if *words* start an unsafe container; else ""."""
    clients = (index for index, word in enumerate(words) if _CLIENT.fullmatch(basename(word)))
    position = next(clients, None)
    if position is None:
        return ""

    name = [basename(words[position])]
    arguments = words[position + 1 :]
    for previous, word in pairwise(["", *arguments]):
        if previous in ("-p", "--project-name", "--profile"):
            continue
        if _OTHER_VERBS.fullmatch(word):
            return ""
        if word in ("compose", "pod", "kube"):
            name.append(word)
        if word in _LAUNCHING_VERBS:
            command = " ".join([*name, word])
            return "" if command == "podman run" and _is_confined(arguments) else command
    return ""


def _is_confined(arguments: Sequence[str]) -> bool:
    """Return whether Podman keeps the container in the caller's control group, as for Quadlet."""
    text = f" {' '.join(arguments)} "
    has_policy = re.search(r" --restart[= ](?!no |never )", text)
    return bool(re.search(r" --cgroups[= ]split ", text)) and not has_policy


def _find_compose_file(node: MachineFacts, words: Sequence[str], directory: str) -> str:
    named = re.findall(r" (?:-f|--file)[= ]([\w./-]+\.ya?ml)\b", " ".join(words))
    paths = [normpath(join(directory, name)) for name in named or _COMPOSE_FILES]
    existing = [path for path in paths if path.startswith("/") and node.kind(path)]
    return ",".join(existing if named else existing[:1])


def _list_possible_scripts(words: Sequence[str], *, is_in_script: bool) -> list[str]:
    paths = [word for word in words if re.fullmatch(r"\.?/[\w./@+-]+|[\w./-]+\.sh", word)]
    # A script's bare words are nearly all keywords and system programs.
    return paths if is_in_script else [words[0], *paths]


def _read_script(node: MachineFacts, word: str, directory: str) -> list[tuple[str, str]]:
    """Return the path and the text of the script that *word* names, if it names one."""
    is_relative = "/" in word or word.endswith(".sh")
    path = normpath(join(directory or "/", word)) if is_relative else node.program(word)
    if not path or path.startswith(("/dev/", "/proc/", "/sys/")):
        return []

    is_script = path.endswith(".sh") or node.head(path).startswith(_SHEBANG)
    if is_script and node.size(path) <= _SCRIPT_BYTES_MAX:
        return [(path, node.text(path))]
    return []
