"""The part of `pcsx apply` for a TOML file: put its services into one change."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from pcsx.apps.configured import list_ids
from pcsx.apps.keys import Values, with_secrets_of
from pcsx.apps.merge import ManualChanges
from pcsx.apps.overrides import OverrideMerge
from pcsx.apps.revisions import ServiceHistory, write_history
from pcsx.apps.spec import RecipeSpec, ServiceSpec
from pcsx.apps.stored import StoredService, find_service
from pcsx.apps.toml_file import ServiceFile, ServiceTable
from pcsx.errors import Finding, Refused, Severity
from pcsx.shell.core.run import Run
from pcsx.shell.editing.session import Session
from pcsx.shell.services.recipes.catalog import RECIPES, find_by_id
from pcsx.shell.services.recipes.change import (
    PlannedService,
    ServiceChange,
    describe_manual_changes,
)


class FileChange(ServiceChange):
    """The change that makes the services match the file with this *text*."""

    def __init__(self, run: Run, session: Session, text: str, directory: Path) -> None:
        """The files that it names are relative to *directory*."""
        super().__init__(run, session)
        self._directory = directory
        self._file = ServiceFile(text, RECIPES)
        self._overwrites = run.flag("overwrite")

    def define_all(self) -> set[str]:
        """Merge all services into the session. Return the ids that the file owns."""
        tables = [(table, self._parse(table)) for table in self._file.tables]

        # A job or a shape may come before the service that it refers to.
        tables.sort(key=lambda entry: bool(entry[1].dependencies))

        owned = set()
        for table, spec in tables:
            with self._at_lines(table):
                if isinstance(spec, ServiceSpec):
                    planned = self._define_service(table, type(spec))
                    owned.add(table.id)
                else:
                    recipe = RECIPES[table.recipe]
                    planned = self.define(recipe, table.values, None, ManualChanges.OVERWRITE)
                    owned.update(list_ids(planned.elements))
            planned.findings = self._locate_errors(planned.findings, table)

        self.complete()
        return owned

    def _parse(self, table: ServiceTable) -> RecipeSpec:
        spec_type = RECIPES[table.recipe].spec_type
        id = {"id": table.id} if issubclass(spec_type, ServiceSpec) else {}
        with self._at_lines(table):
            return spec_type.from_values({**table.values, **id})

    def _define_service(self, table: ServiceTable, spec_type: type[ServiceSpec]) -> PlannedService:
        recipe = RECIPES[table.recipe]
        service = find_service(spec_type, table.id, self.configured, assumed=table.values)
        is_known = service is not None and not service.is_assumed
        declared = with_secrets_of(service.running.values if service else {}, table.values)

        values = declared
        overrides = OverrideMerge(spec_type.local_keys)
        kept: dict[str, str] = {}
        conflicts: list[str] = []
        if service and is_known and not self._overwrites:
            last = service.revisions[-1]
            values = overrides.apply(last.declared_values, declared, last.values)
            kept, conflicts = service.compare_manual(values)

            # Now, because the files that these values name may be gone.
            if overrides.conflicts:
                names = [f"{name} of {service.id}" for name in overrides.conflicts]
                raise Refused(list(describe_manual_changes([], names)))

        wanted = service.with_texts(values, kept) if service else values
        wanted = {**wanted, "id": table.id}
        resolved = self.read_inputs(recipe, wanted, service, directory=self._directory)

        has_same_files = service is not None and resolved == service.spec.list_resolved()
        is_same = service is not None and is_known and service.has_values(values) and has_same_files
        if service and is_same and not self._overwrites:
            planned = self.keep(recipe, service)
        else:
            overwrites = self._overwrites or (service is not None and service.is_assumed)
            manual = ManualChanges.OVERWRITE if overwrites else ManualChanges.KEEP
            planned = self.define(recipe, wanted, service, manual, detected=resolved)

        kept_names = list(dict.fromkeys([*overrides.kept, *kept]))
        planned.findings += self._check_manual_changes(planned, service, kept_names, conflicts)

        if planned.merge.has_changed or not is_same:
            self.store(planned, values, "apply", declared=declared)
        elif service and service.revisions[-1].declared is not None:
            self._redeclare(service, declared)
        return planned

    def _redeclare(self, service: StoredService, declared: Values) -> None:
        """Record which overrides the file has adopted, so that it can change them from now on."""
        *earlier, last = service.revisions
        if declared != last.declared:
            revisions = [*earlier, last._replace(declared=declared)]
            history = ServiceHistory(service.spec.recipe, service.id, revisions)
            write_history(self.configured, history)

    def _check_manual_changes(
        self,
        planned: PlannedService,
        service: StoredService | None,
        kept: Sequence[str],
        conflicts: Sequence[str],
    ) -> Iterator[Finding]:
        if service is None:
            return

        yield from describe_manual_changes(
            [f"{name} of {service.id}" for name in kept],
            [f"{name} of {service.id}" for name in conflicts],
        )

        # Without revisions, a key that the file omits by mistake looks like one that it resets.
        if service.is_assumed and planned.merge.has_altered and not self._overwrites:
            text = f"{service.id} exists already, and differs from the file"
            hint = "To see the difference, add --overwrite --dry-run."
            yield Finding.error("manual-change", service.id, text, hint=hint)

    def list_parts(self, ids: Sequence[str]) -> list[str]:
        """Return *ids* with the other elements of those services, except what holds their data."""
        parts = list(ids)
        for id in ids:
            if found := find_by_id(id, self.configured):
                _, service = found
                parts += (
                    part for part in list_ids(service.base) if part not in service.spec.lasting_ids
                )

        # Constraints and members go first, or they would be rewritten for what remains.
        return list(dict.fromkeys(reversed(parts)))

    @contextmanager
    def _at_lines(self, table: ServiceTable) -> Iterator[None]:
        try:
            yield
        except Refused as refusal:
            raise Refused(self._locate_errors(refusal.findings, table)) from None

    def _locate_errors(self, findings: list[Finding], table: ServiceTable) -> list[Finding]:
        return [
            self._file.locate(finding, table) if finding.severity is Severity.ERROR else finding
            for finding in findings
        ]
