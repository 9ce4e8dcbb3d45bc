"""Call Docker or Podman within a time limit."""

import hashlib
import json
import os
import subprocess
import tempfile
import time
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple, NotRequired, TypedDict

from pcsx.services.compose.agent.containers import PROJECT_LABEL, ContainerJson, StackContainer
from pcsx.services.compose.agent.processes import is_daemon_running, kill_tree, was_stopped_by_hand
from pcsx.services.compose.config import DOCKER
from pcsx.services.compose.config_stack import LocalImage
from pcsx.services.ocf.call import ActionFailed
from pcsx.text.typed_json import decode


class EngineError(ActionFailed):
    """The engine has refused a request, or has not answered it."""


class EngineTimedOut(EngineError):
    """The engine is hung, or the node is very busy."""


class EngineOutput(NamedTuple):
    status: int
    out: str
    err: str

    @property
    def error(self) -> str:
        """The line that most likely says why the command has failed."""
        lines = self.err.strip().splitlines() or [f"exit status {self.status}"]
        errors = [line for line in lines if line.lower().startswith("error")]
        return (errors[0] if errors else lines[-1]).strip()


class EngineVolume(TypedDict):
    """An entry in the output of `volume inspect`."""

    Name: str
    Driver: str
    Mountpoint: str
    Options: NotRequired[dict[str, str] | None]


class _Layers(TypedDict, total=False):
    Layers: list[str] | None


class _ImageConfig(TypedDict, total=False):
    Volumes: dict[str, dict[str, str]] | None
    Env: list[str] | None
    Cmd: list[str] | None
    Entrypoint: list[str] | None


class _ImageJson(TypedDict):
    Id: str
    RootFS: _Layers
    Config: _ImageConfig | None
    RepoDigests: NotRequired[list[str] | None]


class Engine:
    """The engine *name* on this node. No call outlasts *until_s*, a monotonic time."""

    def __init__(self, name: str, until_s: float) -> None:
        self.name = name
        self.until_s = until_s

    @property
    def remaining_s(self) -> float:
        return self.until_s - time.monotonic()

    def limited_to(self, seconds: float) -> Engine:
        """Return the same engine with an earlier deadline."""
        return Engine(self.name, min(self.until_s, time.monotonic() + seconds))

    def run(
        self,
        argv: Sequence[str],
        *,
        directory: str = "/",
        stdin: str = "",
        variables: Mapping[str, str] | None = None,
    ) -> EngineOutput:
        """Run any command, and return its result; raise `EngineError` if it does not finish."""
        # Inherited variables would change the file's values, or select another machine's engine.
        environment = {
            **(variables or {}),
            "PATH": os.environ.get("PATH", os.defpath),
            "HOME": "/root",
            "PWD": directory,
            "DOCKER_CONTEXT": "default",
        }

        # Podman leaves processes behind that would keep a pipe open.
        with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
            try:
                process = subprocess.Popen(
                    argv,
                    stdin=subprocess.PIPE,
                    stdout=out,
                    stderr=err,
                    cwd=directory,
                    env=environment,
                )
            except OSError as error:
                raise EngineError(f"cannot run {argv[0]} ({error.strerror})") from None

            try:
                process.communicate(stdin.encode(), timeout=max(self.remaining_s, 0))
            except subprocess.TimeoutExpired:
                # A surviving Compose could start a container after the stop has been confirmed.
                kill_tree(process.pid)
                raise EngineTimedOut(f"{self.name} has not responded in time") from None

            out.seek(0)
            err.seek(0)
            return EngineOutput(
                process.returncode,
                out.read().decode(errors="replace"),
                err.read().decode(errors="replace"),
            )

    def attempt(self, *words: str) -> EngineOutput:
        """Run a command of the engine, which may fail."""
        return self.run([self.name, *words])

    def call(self, *words: str) -> str:
        """Return the output of a command of the engine, or raise `EngineError`."""
        output = self.attempt(*words)
        if output.status and self.name == DOCKER and not is_daemon_running():
            raise EngineError("Docker is not running")
        if output.status:
            raise EngineError(f"{self.name} {words[0]} failed with {output.error}")
        return output.out

    def list_containers(self, project: str) -> list[StackContainer]:
        """Return all containers of *project*, whoever has created them."""
        return self._list_labelled(f"label={PROJECT_LABEL}={project}")

    def list_all_containers(self) -> list[StackContainer]:
        """Return the containers of all Compose projects."""
        return self._list_labelled(f"label={PROJECT_LABEL}")

    def _list_labelled(self, label: str) -> list[StackContainer]:
        ids = self.call("ps", "--all", "--quiet", "--no-trunc", "--filter", label).split()
        if not ids:
            return []

        entries = self._decode(list[ContainerJson], self.call("container", "inspect", *ids))
        containers = (self._note_stop(StackContainer.parse(entry)) for entry in entries)
        return sorted(containers, key=lambda container: container.name)

    def _note_stop(self, container: StackContainer) -> StackContainer:
        if self.name != DOCKER or not container.has_exited:
            return container
        return container._replace(was_stopped=was_stopped_by_hand(container.id))

    def list_volumes(self, names: Iterable[str]) -> dict[str, EngineVolume]:
        """Return those of the volumes *names* that exist."""
        wanted = sorted(set(names))
        if not wanted:
            return {}

        # A failure does not say whether a volume is missing or the engine is down.
        output = self.attempt("volume", "inspect", *wanted)
        text = output.out
        if output.status:
            existing = set(wanted).intersection(self.call("volume", "ls", "--quiet").split())
            text = self.call("volume", "inspect", *sorted(existing)) if existing else "[]"
        return {volume["Name"]: volume for volume in self._decode(list[EngineVolume], text)}

    def list_images(self, names: Iterable[str]) -> dict[str, LocalImage]:
        """Return those of the images *names* that this node has."""
        wanted = sorted(set(names))
        output = self.attempt("image", "inspect", "--", *wanted)
        if output.status == 0:
            images = map(_read_image, self._decode(list[_ImageJson], output.out))
            return dict(zip(wanted, images, strict=True))

        # The output does not say which name each entry is for.
        if len(wanted) == 1:
            return {}
        return {name: image for only in wanted for name, image in self.list_images([only]).items()}

    def list_image_digests(self, id: str) -> list[str]:
        """Return the references with a digest that the engine knows for the image *id*."""
        (entry,) = self._decode(list[_ImageJson], self.call("image", "inspect", "--", id))
        return entry.get("RepoDigests") or []

    def read_image_variables(self, id: str) -> dict[str, str]:
        """Return the variables that the image *id* gives its containers."""
        (entry,) = self._decode(list[_ImageJson], self.call("image", "inspect", "--", id))
        texts = (entry["Config"] or {}).get("Env") or ()
        return dict(text.partition("=")[::2] for text in texts)

    def _decode[T](self, kind: type[T], text: str) -> T:
        try:
            return decode(kind, json.loads(text))
        except ValueError:  # its message could quote a variable
            raise EngineError(f"the output of {self.name} has an unknown format") from None


def _read_image(entry: _ImageJson) -> LocalImage:
    # Docker's two image stores give the same image different ids, so the content is compared.
    config = entry["Config"] or {}
    settings = [config.get("Env"), config.get("Cmd"), config.get("Entrypoint")]
    content = [entry["RootFS"].get("Layers"), *(setting or [] for setting in settings)]
    digest = hashlib.sha256(json.dumps(content).encode()).hexdigest()
    volumes = tuple(sorted(map(os.path.normpath, config.get("Volumes") or ())))
    return LocalImage(digest, volumes, entry["Id"])
