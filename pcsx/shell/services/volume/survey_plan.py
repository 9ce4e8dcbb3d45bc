"""Work out the parameters of the volume that a recipe creates or updates."""

import re
import secrets
from collections.abc import Iterable, Iterator, Sequence
from itertools import count
from typing import Final

from pcsx.apps.keys import invalid_value
from pcsx.cib.document import Cib
from pcsx.cib.edit import read
from pcsx.cib.edit.nodes import remote_names
from pcsx.errors import Finding, Refused
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.volume import readiness, sizing
from pcsx.services.volume.agent.inspection import NodeInspection
from pcsx.services.volume.build import PROMOTE_S, DataSpec
from pcsx.services.volume.configured import ConfiguredVolume, find_volumes, read_record
from pcsx.services.volume.settings import parse_size
from pcsx.shell.output.running import nodes_of
from pcsx.shell.services.volume.survey_data import DataSurvey, format_owners
from pcsx.text.listing import listed

_FIRST_MINOR: Final = 100
_FIRST_PORT: Final = 7800
_GIBIBYTE: Final = 1 << 30


class VolumePlan:
    """The volume of *spec*, which is the *existing* one if there is any.

    *extra_bytes* is the size of data that is not in the directories yet.
    """

    def __init__(self, spec: DataSpec, existing: ConfiguredVolume | None, extra_bytes: int) -> None:
        self._spec = spec
        self._directories = spec.directories
        self._existing = existing
        self._extra_bytes = extra_bytes
        present = existing.directories if existing else []
        self._added = [path for path in spec.directories if path not in present]

        self.params = spec.request_volume()
        self.meta: dict[str, str] = {}
        self.promote_s = PROMOTE_S
        self.findings: list[Finding] = []

        # Once the data is on the volume, the source has no meaning.
        if spec.source and (self._added or not (existing and existing.record)):
            self.params["source"] = spec.source

    @property
    def needs_survey(self) -> bool:
        """Whether data is to be moved in. Otherwise the nodes have nothing to say."""
        return bool(self._added)

    def complete_offline(self, cib: Cib | None) -> None:
        """Choose what is missing without asking any node, for a file or a preview."""
        if cib is not None and not self._spec.source:
            text = "without a running cluster, data= needs source=, the node that has the data"
            raise invalid_value("source", text)

        self.params.setdefault("source", "NODE")
        if not self.params["device"]:
            self.params.setdefault("size", "1G")
        self._choose_identity(cib, ())

    def complete(self, cib: Cib, nodes: Sequence[MachineFacts]) -> None:
        """Choose what is missing from what the *nodes* have. The change's review checks them."""
        _require_members(cib, [node.name for node in nodes])
        survey = DataSurvey(self._spec, nodes, self._added)

        try:
            self._choose_all(cib, survey)
        except Refused as refusal:
            raise Refused([*self.findings, *refusal.findings]) from None

    def _choose_all(self, cib: Cib, survey: DataSurvey) -> None:
        former = survey.find_former_volume()
        # A node that was offline during a release still has its seals.
        if former and (read_record(cib, former) or not survey.has_plain_data(former)):
            self._reuse(former, survey)
            self.findings += self._check_complete(cib, former)
        self._choose_identity(cib, survey.inspections.values())

        source = self._choose_source(cib, survey)
        self.params["source"] = source
        self.findings += survey.judge_source(source)

        self._choose_size(survey, source)
        self._choose_owners(cib, survey, source)

    def _reuse(self, former: str, survey: DataSurvey) -> None:
        """Go back to the volume *former*, which has the data of the sealed directories."""
        if self._existing is not None:
            if former == self._existing.name:
                return
            text = f"the data of {listed(self._added)} is on the former volume {former}"
            raise invalid_value(
                "data", text, "Get it back as a service of its own, and release it."
            )

        sizes = survey.list_images(former).values()
        if not sizes:
            text = f"{listed(self._added)} belongs to the volume {former}, which no node has"
            hint = "To start without that data, run on each node: chattr -i DIR && rm -r DIR"
            raise invalid_value("data", text, hint)
        if bool(max(sizes)) == bool(self.params["device"]):
            storage = "files" if max(sizes) else "a device"
            text = f"the data is on the volume {former}, which used {storage}"
            raise invalid_value("device", text, "Specify device= exactly as for that volume.")

        self.params["name"] = former
        requested_bytes = parse_size(self._spec.size) if self._spec.size else 0
        if max(sizes) > requested_bytes:
            self.params["size"] = f"{max(sizes) >> 20}M"

        text = f"The data is still on the volume {former}, which will be used again."
        self.findings.append(Finding.info("note", self._spec.id, text))

    def _check_complete(self, cib: Cib, former: str) -> Iterator[Finding]:
        """Refuse to leave out a directory of the volume *former*, which would stay sealed."""
        record = read_record(cib, former)
        recorded = record.directories if record else ()
        if omitted := [path for path in recorded if path not in self._directories]:
            text = f"the volume {former} also has {listed(omitted)}, which data= leaves out"
            hint = f"Use data={','.join([*self._directories, *omitted])}."
            yield Finding.error("volume-in-use", "data", text, hint=hint, force="volume-in-use")

    def _choose_identity(self, cib: Cib | None, inspections: Iterable[NodeInspection]) -> None:
        """Give a new volume its name, and a minor number and a port that nobody else uses."""
        volumes = [] if cib is None else find_volumes(cib)
        minors = {volume.params.get("minor") for volume in volumes}
        ports = {volume.params.get("port") for volume in volumes}
        for inspection in inspections:
            minors |= set(map(str, inspection["minors"]))
            ports |= set(map(str, inspection["ports"]))

        prefix = re.sub(r"[^A-Za-z0-9_.-]|^[_.-]", "x", self._spec.id)[:60]
        self.params.setdefault("name", f"{prefix}-{secrets.token_hex(3)}")
        self.params.setdefault("minor", _find_unused(_FIRST_MINOR, minors))
        self.params.setdefault("port", _find_unused(_FIRST_PORT, ports))

    def _choose_source(self, cib: Cib, survey: DataSurvey) -> str:
        names = {name.lower(): name for name in survey.inspections}
        given = self._spec.source
        if given and given.lower() not in names:
            hint = f"Choose one of {listed([*names.values()], 'or')}."
            raise invalid_value("source", f"{given} is not one of the service's nodes", hint)

        # Only a node with a current copy can be promoted, and so move a directory in.
        record = read_record(cib, self.params["name"])
        if record and given and names[given.lower()] not in record.current:
            text = f"{given} does not have an up-to-date copy of the volume"
            hint = f"Copy the files to {record.primary}, or run pcsx volume relocate {given} first."
            raise invalid_value("source", text, hint)

        last_primary = [record.primary] if record else []
        for name in (given, *nodes_of(cib, self._spec.id), *last_primary):
            if name.lower() in names:
                return names[name.lower()]

        return min(survey.list_images(self.params["name"]), default="") or survey.choose_source()

    def _choose_size(self, survey: DataSurvey, source: str) -> None:
        contents = survey.list_contents(source)
        data_bytes = sum(map(sizing.count_needed_bytes, contents))
        data_bytes += self._extra_bytes
        files = sum(content["files"] for content in contents)

        has_size = self.params.get("size") or self.params["device"]
        if not all(content["is_complete"] for content in contents):
            if not has_size:
                raise invalid_value("size", "there are too many files to count; specify size=")
            data_bytes = max(data_bytes, _GIBIBYTE)
            self.promote_s += 24 * 3600
        if not has_size:
            self.params["size"] = f"{2 * data_bytes // _GIBIBYTE + 1}G"
        self.promote_s += sizing.estimate_copy_s(data_bytes, files)

    def _choose_owners(self, cib: Cib, survey: DataSurvey, source: str) -> None:
        """Note the numbers of the data's owners, so that any later node is checked too."""
        if len(survey.list_contents(source)) < len(self._added):
            self.params["owner"] = survey.find_program_user(source)

        noted = read.meta(cib, self._existing.primitive) if self._existing else {}
        owners = {
            kind: readiness.parse_owners(
                f"{noted.get(kind.attribute, '')},{format_owners(numbers)}"
            )
            for kind, numbers in survey.list_owners(source).items()
        }
        self.meta = {kind.attribute: format_owners(numbers) for kind, numbers in owners.items()}

        def check_owners(node: MachineFacts, _: NodeInspection) -> Iterator[Unmet]:
            for kind, numbers in owners.items():
                yield from readiness.check_owners(node, kind, numbers)

        self.findings += survey.check(check_owners)


def _require_members(cib: Cib, nodes: Sequence[str]) -> None:
    if remote := sorted({*nodes} & {*remote_names(cib)}):
        text = f"a volume cannot be on the remote node {remote[0]}"
        raise invalid_value("nodes", text, "List the other nodes in nodes=.")
    if len(nodes) < 2:
        raise invalid_value("nodes", "data= needs at least two nodes, one for each copy")


def _find_unused(first: int, used: set[str | None]) -> str:
    return next(number for number in map(str, count(first)) if number not in used)
