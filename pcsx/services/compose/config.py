"""The parameters of an `ocf:pcsx:compose` resource."""

import re
import shlex
from collections.abc import Mapping
from posixpath import dirname
from typing import Final, NamedTuple

from pcsx.common.app_environment import APP_ID

DOCKER: Final = "docker"
PODMAN: Final = "podman"
ENGINES: Final = (DOCKER, PODMAN)
PARAMETERS: Final = (
    "file",
    "engine",
    "project",
    "profiles",
    "env_file",
    "images",
    "volume_dir",
    "source",
    "pins",
    "inputs",
)
STACKS_DIRECTORY: Final = "/var/lib/pcsx-stacks"
"""It has the `volume_dir` of each project whose named volumes are mirrored."""

PROJECT_NAME: Final = r"[A-Za-z0-9][A-Za-z0-9_.-]*"
_IMAGE: Final = r"[A-Za-z0-9][A-Za-z0-9_./:@-]*"
_IMAGE_OVERRIDE: Final = rf"[A-Za-z0-9_][A-Za-z0-9_.-]*={_IMAGE}"


class StackSettings(NamedTuple):
    """Which stack to run, and how. `agent/metadata.xml` describes each setting."""

    files: tuple[str, ...]
    engine: str
    project: str
    """Empty only while a recipe asks Compose for the name."""
    profiles: tuple[str, ...]
    env_file: str
    images: Mapping[str, str]
    volume_dir: str
    source: str
    pins: Mapping[str, str] = {}
    inputs: str = ""
    copies: Mapping[str, str] = {}
    """For a file whose next version is not installed yet, the path of that version."""

    @classmethod
    def parse(cls, params: Mapping[str, str]) -> StackSettings:
        """Return what *params* describe, or raise `ValueError` with a message for the user."""
        files = _split(params.get("file", ""))
        if not files:
            raise ValueError("the path of the Compose file is missing")

        env_file = params.get("env_file", "")
        volume_dir = params.get("volume_dir", "")
        for path in filter(None, (*files, env_file, volume_dir)):
            if not path.startswith("/") or not path.isprintable():
                raise ValueError(f"{path!r} is not an absolute path")

        engine = params.get("engine") or DOCKER
        if engine not in ENGINES:
            raise ValueError("engine must be docker or podman")

        project = params.get("project", "")
        profiles = _split(params.get("profiles", ""))
        for name in filter(None, (project, *profiles)):
            if not re.fullmatch(PROJECT_NAME, name):
                raise ValueError(f"{name!r} is not a valid name for a project or a profile")

        inputs = params.get("inputs", "")
        if not re.fullmatch(f"({APP_ID.pattern}/[0-9a-f]+)?", inputs):
            raise ValueError("inputs must be APPLICATION/DIGEST")

        return cls(
            files,
            engine,
            project,
            profiles,
            env_file,
            images=_parse_images(params.get("images", "")),
            volume_dir=volume_dir,
            source=params.get("source", ""),
            pins=parse_pins(params.get("pins", "")),
            inputs=inputs,
        )

    @property
    def directory(self) -> str:
        """The directory to which the paths in the files are relative."""
        return dirname(self.files[0])

    @property
    def own_files(self) -> tuple[str, ...]:
        """The files that define the stack: the Compose files, and that of their variables."""
        return (*self.files, self.env_file or f"{self.directory}/.env")

    @property
    def command(self) -> list[str]:
        """The Compose command with its options, but without a verb."""
        argv = ["docker", "compose"] if self.engine == DOCKER else ["podman-compose"]
        if self.project:
            argv += ("-p", self.project)
        if self.env_file:
            argv += ("--env-file", self.copies.get(self.env_file, self.env_file))
        if self.copies and self.engine == DOCKER:  # podman-compose prints paths as they are written
            argv += ("--project-directory", self.directory)
        for profile in self.profiles:
            argv += ("--profile", profile)
        for file in self.files:
            argv += ("-f", self.copies.get(file, file))
        return argv

    def shell_line(self, verb: str) -> str:
        """Return the command with which an administrator runs *verb* on this stack."""
        return f"{shlex.join(self.command)} {verb}"


def _split(text: str) -> tuple[str, ...]:
    return tuple(word for word in text.split(",") if word)


def parse_pins(text: str) -> dict[str, str]:
    """Return the reference with a digest that stands for each image, or raise `ValueError`."""
    if not all(re.fullmatch(f"{_IMAGE}={_IMAGE}", entry) for entry in _split(text)):
        raise ValueError("pins must be a list of IMAGE=REPOSITORY@DIGEST")
    return dict(entry.partition("=")[::2] for entry in _split(text))


def _parse_images(text: str) -> dict[str, str]:
    images = {}
    for entry in _split(text):
        if not re.fullmatch(_IMAGE_OVERRIDE, entry):
            raise ValueError("images must be a list of SERVICE=IMAGE, such as web=shop:2.0")
        service, _, image = entry.partition("=")
        images[service] = image
    return images
