"""Open a configuration file, and enforce its ACLs if `CIB_user` is set."""

from pcsx.cib.document import Cib, Version
from pcsx.cib.security.subject import Subject
from pcsx.errors import NotAuthorised, Refused, Severity
from pcsx.shell.sources.file import FileSource
from pcsx.system.acting_user import ActingUser, acting_user
lazy from pcsx.cib.changes import patch
lazy from pcsx.cib.changes.replica import Change
lazy from pcsx.cib.security.access import readable
lazy from pcsx.cib.security.change_rights import require_change, require_places
lazy from pcsx.cib.validation.change_check import check_change


def open_file(path: str) -> FileSource:
    """Return the source for *path*, with the rights of `CIB_user` if that is set."""
    user = acting_user()
    return FileSource(path) if user is None else _RestrictedFile(path, user)


class _RestrictedFile(FileSource):
    """A file whose ACLs apply to *user*, as they would in a cluster."""

    def __init__(self, path: str, user: ActingUser) -> None:
        super().__init__(path)
        self._subject = Subject.of_account(user.name, user.groups)

    def cib(self) -> Cib:
        return readable(super().cib(), self._subject)

    def commit(
        self,
        base: Cib,
        new: Cib,
        command: str,
        *,
        force: tuple[str, ...] = (),
        confirm_s: float | None = None,
        exact: bool = False,
    ) -> Version:
        # Writing *new* itself would delete everything that the user may not read.
        unfiltered = super().cib()
        change = patch.diff(base, new)
        require_places(unfiltered, change, self._subject)
        changed = patch.rebase(unfiltered, change)
        require_change(unfiltered, changed, self._subject)
        # The command has checked only the readable part, and an id may be in use in the rest.
        findings = check_change(unfiltered, changed, schema=False)
        if errors := [f for f in findings if f.severity is Severity.ERROR and not f.force]:
            raise Refused(errors)
        return super().commit(
            unfiltered, changed, command, force=force, confirm_s=confirm_s, exact=exact
        )

    def changes(self) -> list[Change]:
        if self.cib() != super().cib():  # the records contain the hidden parts
            raise NotAuthorised(self._subject.name, "read the whole configuration")
        return super().changes()
