"""One run of a backup job: take the backup, test it if that is due, and remove the expired ones."""

import os
import shutil
import signal
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final, NoReturn

from pcsx.apps.configured import ResourceIndex
from pcsx.cib.editable import unseal
from pcsx.cib.properties.attributes import property_of
from pcsx.client import socket_path
from pcsx.common.job_runs import BackupRecord, JobRecord, new_backup_record
from pcsx.errors import Failed, PcsxError
from pcsx.files.peers import FilePeers
from pcsx.files.places import StorePlaces
from pcsx.files.store import FileStore, require_space
from pcsx.files.transfer import fetch
from pcsx.services.app.build import AppSpec
from pcsx.services.backup import rules
from pcsx.services.backup.config import PASSWORD, BackupSettings, list_backup_secrets
from pcsx.services.backup.definition import dump_path
from pcsx.services.backup.places import STAGING_ROOT, WORK_ROOT
from pcsx.services.backup.rules import Backup
from pcsx.services.backup.runner import contents
from pcsx.services.backup.runner.hooks import run_hook
from pcsx.services.backup.runner.restic import Repository, name_host
from pcsx.services.backup.runner.workspace import remove_workspace
from pcsx.services.compose.agent.migration import list_unit_settings
from pcsx.services.compose.config import StackSettings
from pcsx.services.deployment.config import SALT_BYTES
from pcsx.services.job.rules import with_reason
from pcsx.services.job.runner.calendar import list_due_times
from pcsx.services.job.runner.record import update_record
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.volume.agent.data_sets import measure_allocated_bytes
from pcsx.services.volume.agent.founding import has_files
from pcsx.text.redact import masked

_RECORD_RETRY_S: Final = 120


class BackupRun:
    """A run of the job *resource*."""

    def __init__(self, resource: str) -> None:
        self._resource = resource
        cib = contents.read_configuration()
        params = ResourceIndex(unseal(cib)).params(resource)
        self.settings = BackupSettings.parse(params)
        self._app = params["app"]
        self._cluster = property_of(cib, "cluster-uuid") or ""
        self._tags = (rules.OWN_TAG, f"app={self._app}", f"cluster={self._cluster}")

        self._store = FileStore(StorePlaces.from_environment())
        secrets = {
            name: self._read_secret(digest)
            for name, digest in list_backup_secrets(cib, self._app).items()
        }
        if PASSWORD not in secrets:
            raise Failed(f"{self._app} has no secret {PASSWORD}")

        host = name_host(self._app, self._cluster)
        self._repository = Repository(self.settings.destination, secrets, host)
        self._repository.on_wait = partial(_report_reason, resource)
        self._dump = Path(WORK_ROOT, self._app, "dump")
        self._test_root = Path(WORK_ROOT, self._app, "test")

    def _read_secret(self, digest: str) -> str:
        fetch(self._store, FilePeers(), digest)
        return os.fsdecode(self._store.read(digest)[SALT_BYTES:])

    def perform(self) -> None:
        remove_workspace(self._app)  # a run that was killed has not done that
        try:
            os.makedirs(STAGING_ROOT, mode=0o700, exist_ok=True)
            os.mkdir(f"{STAGING_ROOT}/{self._app}", 0o700)
            known = self._open_repository()
            backups, backup, spec = self._back_up(known)

            # A failed test ends the run, so that no good backup makes room for a bad one.
            if self._is_test_due() and rules.EMPTY not in backup.tags:
                self._test(backup, spec)
                backups = self._repository.list_backups()
            self._remove_expired(backups)
        finally:
            remove_workspace(self._app)

    # The record

    def _update(self, change: Callable[[JobRecord, BackupRecord], None]) -> BackupRecord:
        """Commit the *change* to this destination's record, and return the result."""
        destination = masked("to", self.settings.destination)

        def revise(record: JobRecord | None) -> JobRecord:
            if record is None:
                raise Failed(f"{self._resource} has no record")

            backup = record.get("backup", new_backup_record("")).copy()
            if backup["destination"] != destination:
                is_requested = backup["is_test_requested"]
                backup = {**new_backup_record(destination), "is_test_requested": is_requested}
            change(record, backup)
            return {**record, "backup": backup}

        record = update_record(socket_path(), self._resource, revise, _RECORD_RETRY_S)
        assert record is not None
        return record["backup"]

    def _read_record(self) -> BackupRecord:
        return self._update(lambda _job, _backup: None)

    # The backup

    def _open_repository(self) -> list[Backup]:
        """Return the backups so far. Only the very first run creates the repository."""
        try:
            return self._repository.list_backups()
        except Failed as error:
            # The destination may be a disk that is not mounted on this node.
            if self._read_record()["completed_s"]:
                hint = (
                    f"If its password has changed, set the secret {PASSWORD}. If it is lost, run: "
                    f"pcsx backup now {self._app} --init"
                )
                raise Failed(str(error), hint) from None

            try:
                self._repository.create()
            except Failed as refusal:
                raise Failed(f"{error}, and {refusal}") from None
        return []

    def _back_up(self, known: list[Backup]) -> tuple[list[Backup], Backup, AppSpec]:
        """Return all backups, the new one, and what it has saved."""
        dumps = self._prepare() if self.settings.prepare else []

        # With a new release the paths differ, and restic would read all files again.
        parents = [f"--parent={backup.id}" for backup in rules.list_complete(known, self._app)]
        options = [*parents[-1:], f"--host={self._app}", f"--tag={','.join(self._tags)}"]

        with contents.settled_moment(self._app) as (state, root):
            spec = state.spec
            data = [root + path for path in spec.directories] + dumps
            is_empty = bool(data) and not any(map(has_files, data))

            # As relative paths, the directories have their usual places in the backup.
            paths = [f".{path}" for path in spec.directories]
            paths += [*dumps, *contents.write_definition(state, self._store)]
            id, size_bytes = self._repository.back_up(root, [*options, "--", *paths])
            sparse_bytes = measure_allocated_bytes(*(os.path.join(root, path) for path in paths))

        tags = [rules.COMPLETE, f"revision={state.service.running.number}"]
        tags += [f"bytes={size_bytes}", f"sparse={sparse_bytes}"]
        self._repository.add_tags(id, [*tags, rules.EMPTY] if is_empty else tags)

        # restic only warns if it cannot find the snapshot to tag.
        backups = self._repository.list_backups()
        for backup in rules.list_complete(backups, self._app):
            if backup.first_id.startswith(id):
                self._record_completion(backup)
                return backups, backup, spec
        raise Failed(f"the backup {id} has disappeared from the repository")

    def _prepare(self) -> list[str]:
        spec = contents.ApplicationState.read(self._app).spec
        self._create_directory(self._dump)
        if owner := spec.owner:
            shutil.chown(self._dump, int(owner) if owner.isdecimal() else owner)

        settings = [f"Environment=BACKUP_DIR={self._dump}"]
        if spec.compose:
            settings += list_unit_settings(StackSettings.parse(spec.stack_params))
        run_hook(spec, "prepare", self.settings.prepare, *settings)

        os.symlink(self._dump.parent, os.path.dirname(dump_path(self._app)))
        return [dump_path(self._app)]

    def _create_directory(self, path: Path) -> None:
        path.mkdir(mode=0o700, parents=True)
        for parent in path.parents[:2]:
            parent.chmod(0o711)

    def _record_completion(self, backup: Backup) -> None:
        def complete(job: JobRecord, record: BackupRecord) -> None:
            due_times = list_due_times(job["calendars"], int(time.time()), 2)
            record["completed_s"] = backup.time_s
            record["overdue_s"] = max(due_times, default=0)

        self._update(complete)
        print(f"The backup of {self._app} is complete", flush=True)

    # The test

    def _is_test_due(self) -> bool:
        record = self._read_record()
        interval_s = self.settings.test_every_s

        # A clock that was ahead must not put off the next test.
        age_s = abs(time.time() - record["tested_s"])
        return record["is_test_requested"] or 0 < interval_s <= age_s

    def _test(self, backup: Backup, spec: AppSpec) -> None:
        try:
            self._restore_and_check(backup, spec)
        except Failed as error:
            with suppress(Failed):  # it must not replace the error
                self._repository.add_tags(backup.id, [rules.FAILED_TEST])

            text = f"the backup is complete, but its test has failed, as {error}"
            hint = "If restic check --read-data finds damage, set backup.to to a new repository."
            raise Failed(text, hint) from None
        self._repository.add_tags(backup.id, [rules.TESTED])

        def record_test(_job: JobRecord, record: BackupRecord) -> None:
            record["tested_s"] = backup.time_s
            record["is_test_requested"] = False

        self._update(record_test)
        print("It has been restored and checked", flush=True)

    def _restore_and_check(self, backup: Backup, spec: AppSpec) -> None:
        self._repository.check()
        releases = self._repository.read_definition(backup)["releases"].values()

        # The definition is left out, because its secrets must not reach the disk.
        places = {path: path for path in spec.directories}
        if self.settings.prepare:
            places[dump_path(self._app)] = str(self._dump)
        paths = [*places, *(release["path"] for release in releases)]
        self._create_directory(self._test_root)
        if paths:
            require_space(self._test_root, self._repository.count_needed_bytes(backup) * 11 // 10)
            self._repository.restore(backup.id, paths, str(self._test_root))

        if self.settings.check:
            # It sees the restored files in place of the live ones, and cannot reach the service.
            binds = (f'BindPaths="{self._test_root}{path}":"{places[path]}"' for path in places)
            variable = f"Environment=BACKUP_DIR={self._dump}"
            isolation = ("PrivateNetwork=yes", "PrivateTmp=yes")
            run_hook(spec, "check", self.settings.check, variable, *isolation, *binds)

    def _remove_expired(self, backups: list[Backup]) -> None:
        choose = partial(
            rules.choose_expired,
            backups,
            self._app,
            self._cluster,
            now_s=time.time(),
            recent_s=self.settings.recent_s,
        )

        # Each call of restic takes half a second to derive its key.
        if not choose({backup.id for backup in backups}):
            return

        tags = (*self._tags, rules.COMPLETE)
        if expired := choose(self._repository.list_unwanted(tags, self.settings.keep_options)):
            self._repository.remove(backup.id for backup in expired)
            print(f"Removed {', '.join(backup.short_id for backup in expired)}", flush=True)


def _report_reason(resource: str, reason: str) -> None:
    """Show in the log and in the status why the run is waiting or failing."""
    if reason:
        print(reason, file=sys.stderr, flush=True)
    with suppress(PcsxError):  # a backup can go on without quorum
        update_record(socket_path(), resource, lambda old: old and with_reason(old, reason), 10)


class _TimedOut(BaseException):
    """No handler of errors may take this for one of its own, and go on."""


def _time_out(*_: object) -> NoReturn:
    raise _TimedOut


def main(resource: str) -> int:
    """Perform a run of *resource*, and return the exit status."""
    signal.signal(signal.SIGALRM, _time_out)
    try:
        run = BackupRun(resource)
        signal.alarm(run.settings.timeout_s)
        run.perform()
    except _TimedOut:
        reason = "it has taken longer than its timeout"
    except (PcsxError, ActionFailed, OSError, ValueError) as error:
        hint = error.hint if isinstance(error, PcsxError) else ""
        reason = f"{error}. {hint}" if hint else str(error)
    else:
        return 0

    signal.alarm(0)
    _report_reason(resource, reason)
    return 1
