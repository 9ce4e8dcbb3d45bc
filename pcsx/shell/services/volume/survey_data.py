"""Ask the nodes about the directories that a recipe is to move onto a volume, and judge that."""

import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime

from pcsx.apps.keys import invalid_value
from pcsx.errors import Finding, PcsxError, Refused
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.unmet_findings import findings_of_unmet
from pcsx.services.volume import sources
from pcsx.services.volume.agent.inspection import Content, NodeInspection
from pcsx.services.volume.agent.seals import ORIGINAL_SUFFIX
from pcsx.services.volume.build import DataSpec
from pcsx.services.volume.configured import format_size
from pcsx.services.volume.readiness import GROUPS, USERS, OwnerKind, look_up
from pcsx.services.volume.suitability import inspect_node
from pcsx.text.listing import listed


class DataSurvey:
    """What the *nodes* have in the directories of *spec*. The *added* ones are to be moved in.

    Creating it raises `Refused` unless all nodes answer, because any of them may have the data.
    """

    def __init__(
        self,
        spec: DataSpec,
        nodes: Sequence[MachineFacts],
        added: Sequence[str],
    ) -> None:
        self._spec = spec
        self._nodes = {node.name: node for node in nodes}
        self._added = added

        def inspect(node: MachineFacts) -> NodeInspection:
            program = _find_packaged_program(spec, node)
            device = spec.device
            return inspect_node(
                node, spec.directories, measured=added, program=program, device=device
            )

        self.inspections = self._ask_all(inspect)

    def _ask_all[Answer](self, ask: Callable[[MachineFacts], Answer]) -> dict[str, Answer]:
        with ThreadPoolExecutor(16) as threads:
            futures = {name: threads.submit(ask, node) for name, node in self._nodes.items()}

        answers = {}
        errors = []
        for name, future in futures.items():
            try:
                answers[name] = future.result()
            except PcsxError as error:
                text = f"the recipe cannot look for data on {name} ({error})"
                hint = "Try again when the node is responding, or exclude it with nodes=."
                errors.append(Finding.error("not-checked", name, text, hint=hint))
        if errors:
            raise Refused(errors)
        return answers

    def check(
        self, find_unmet: Callable[[MachineFacts, NodeInspection], Iterable[Unmet]]
    ) -> list[Finding]:
        """Return an error for each requirement that some nodes do not meet."""
        unmet = self._ask_all(lambda node: [*find_unmet(node, self.inspections[node.name])])
        return [*findings_of_unmet(self._spec.id, unmet)]

    # The data

    def find_former_volume(self) -> str:
        """Return the volume for which the added directories are still sealed, or ""."""
        seals = {
            inspection["directories"][path]["sealed_for"]: path
            for inspection in self.inspections.values()
            for path in self._added
        }
        seals.pop("", None)
        if len(seals) > 1:
            places = listed([f"{path} on {name}" for name, path in sorted(seals.items())])
            text = f"the data is on several former volumes ({places})"
            raise invalid_value("data", text, "Get one back at a time, and release it.")
        return min(seals, default="")

    def list_images(self, volume: str) -> dict[str, int]:
        """Return the size of the image on each node that has files of *volume*."""
        images = {node: inspection["images"] for node, inspection in self.inspections.items()}
        return {node: sizes[volume] for node, sizes in images.items() if volume in sizes}

    def has_plain_data(self, volume: str) -> bool:
        """Return whether a node that had a copy of *volume* has data in an unsealed directory."""
        holders = self.list_images(volume)
        return any(sources.has_data(data) for node in holders for data in self.list_contents(node))

    def contents_of(self, path: str) -> sources.Contents:
        """Return what each node has in the added directory *path*."""
        return {
            name: inspection["directories"][path]["content"]
            for name, inspection in self.inspections.items()
        }

    def list_contents(self, node: str) -> list[Content]:
        """Return the content of those added directories that *node* has."""
        return [*filter(None, (self.contents_of(path)[node] for path in self._added))]

    def choose_source(self) -> str:
        """Return the node whose data is to be used; raise `Refused` if the user must choose."""
        if source := sources.choose_source({path: self.contents_of(path) for path in self._added}):
            return source

        lines = [
            f"    {node}: {path} {_describe(content)}"
            for path in self._added
            for node, content in self.contents_of(path).items()
        ]
        hint = "\n".join(
            [
                *lines,
                "Add source=NODE to choose the node whose data the service gets. If it has never "
                "been used, any node will do. Nothing is deleted.",
            ]
        )
        text = f"the nodes have different data in {listed(self._added)}"
        raise Refused([Finding.error("data-differs", self._spec.id, text, hint=hint)])

    def judge_source(self, source: str) -> Iterator[Finding]:
        """Yield what the service gets from *source*, and what it will no longer see."""
        id = self._spec.id
        for path in self._added:
            contents = self.contents_of(path)
            others = sources.list_differing(contents, source)
            kept = f"{path}{ORIGINAL_SUFFIX}"

            # The review of the change refuses an empty source if another node has files.
            if not sources.has_data(contents[source]):
                continue

            text = f"{path} will be copied from {source}, and the original kept as {kept}."
            yield Finding.info("note", id, text)
            if others:
                text = (
                    f"{id} will not see the other data in {path} on {listed(others)}, which will "
                    f"be kept there as {kept}"
                )
                yield Finding.warning("data-differs", id, text)

    # Its owners

    def find_program_user(self, source: str) -> str:
        """Return the user who runs the program, unless that is root or does not exist yet."""
        node = self._nodes[source]
        user = self._spec.user
        if unit := self._spec.unit:
            user = node.unit_properties("unit-places", unit).get("User", "")
        if user.isdigit():
            return user
        account = look_up(node, USERS, user) if user else None
        return user if account and account[1] else ""

    def list_owners(self, source: str) -> dict[OwnerKind, dict[str, int]]:
        """Return the users and groups that own data on *source*, or will once the program runs."""
        users: dict[str, int] = {}
        groups: dict[str, int] = {}
        for content in self.list_contents(source):
            users |= content["users"]
            groups |= content["groups"]

        owners = {USERS: users, GROUPS: groups}
        if user := self.find_program_user(source):
            for kind, numbers in owners.items():
                if not user.isdigit() and (account := look_up(self._nodes[source], kind, user)):
                    numbers[user] = account[1]
        return owners


def _find_packaged_program(spec: DataSpec, node: MachineFacts) -> str:
    """Return the unit file or the program of the service, if a package has installed it."""
    path = ""
    if unit := spec.unit:
        name = unit if "." in unit else f"{unit}.service"
        places = (f"/usr/lib/systemd/system/{name}", f"/lib/systemd/system/{name}")
        path = next((place for place in places if node.kind(place)), "")
    elif spec.command:
        with suppress(ValueError, IndexError):  # the server's part reports that
            path = node.program(shlex.split(spec.command)[0])

    is_packaged = path.startswith(("/usr/", "/lib/", "/bin/", "/sbin/")) and "/local/" not in path
    return path if is_packaged else ""


def _describe(content: Content | None) -> str:
    if content is None or not sources.has_data(content):
        return "has no data"

    amount = "" if content["is_complete"] else "more than "
    files = f"{content['files']} file{'' if content['files'] == 1 else 's'}"
    written = datetime.fromtimestamp(content["last_write_s"], UTC).astimezone()
    text = f"has {amount}{format_size(content['bytes'])} in {files}, last written {written:%F %T}"
    return f"{text}, unchanged since its installation" if content["is_untouched"] else text


def format_owners(owners: Mapping[str, int]) -> str:
    """Return the value of an `OwnerKind.attribute`."""
    return ",".join(f"{name}:{number}" for name, number in sorted(owners.items()))
