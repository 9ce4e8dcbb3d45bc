"""Replace the data of an existing application, together with its revision.

The new data is brought onto the volume first, beside the live data. One commit then changes the
revision and asks for the swap, which the next start makes on whichever node that happens.
"""

import os
import sys
from collections.abc import Collection
from contextlib import suppress
from typing import Final

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.keys import Values, mask_secrets, text_of
from pcsx.apps.merge import ManualChanges
from pcsx.cib.editable import unseal
from pcsx.cib.properties.options import RESTORED_FROM
from pcsx.errors import Failed, Finding, PcsxError, Refused
from pcsx.files.peers import FilePeers
from pcsx.services.app.build import AppSpec
from pcsx.services.backup import requests
from pcsx.services.backup.definition import require_application
from pcsx.services.backup.requests import SetList
from pcsx.services.backup.runner.restic import name_host
from pcsx.services.volume import kept_data
from pcsx.services.volume.kept_data import DataSet
from pcsx.shell.base.asking import yes
from pcsx.shell.core.run import Run
from pcsx.shell.editing.session import Session
from pcsx.shell.output.running import nodes_of, promoted_on
from pcsx.shell.services.backup.lookup import read_cluster_id
from pcsx.shell.services.backup.saved import SavedApplication, list_restored_keys
from pcsx.shell.services.recipes.catalog import recipe_named
from pcsx.shell.services.recipes.change import ServiceChange
from pcsx.text.job_texts import format_time
from pcsx.text.listing import listed

ADDRESS_KEYS: Final = ("ip", "prefix", "nic", "via", "via_token")
_SITE_KEYS: Final = (
    *ADDRESS_KEYS,
    *("nodes", "data", "size", "device", "source", "encryption", "backup"),
)
"""They say where the application is now, so they do not go back in time."""


def confirm(run: Run, preview: list[str]) -> bool:
    """Print *preview*, and return whether to go on. Raise `Failed` if the user declines."""
    if run.confirm_s or run.rollback_s:
        raise Failed("--rollback and --confirmed do not apply, because they cannot undo data")

    for line in preview:
        run.print(line)
    sys.stdout.flush()  # in a log, it would otherwise follow the restore's progress

    if run.flag("dry-run"):
        run.mark_changed()
        return False

    if not (run.flag("yes") or (sys.stdin.isatty() and yes("Continue? [y/N] "))):
        raise Failed("nothing was changed", "To continue without a question, add --yes.")
    return True


class LiveData:
    """The application *app* with its volume, if it has one."""

    def __init__(self, run: Run, app: str) -> None:
        run.live_only("the data is on the nodes")
        self._run = run
        self._app = app
        self.service, self.spec = require_application(ResourceIndex(unseal(run.cib())), app)
        self._request = os.urandom(6).hex()

    # The volume

    def _ask(self, action: str, **arguments: object) -> list[DataSet]:
        nodes = promoted_on(self._run.source.newest(), self.spec.clone_id)
        if len(nodes) != 1:
            raise Failed(f"the volume of {self._app} is not mounted", "pcsx volume status")

        message = {"volume": self.spec.present_volume.get("name", ""), **arguments}
        with FilePeers().request(nodes[0], action, message) as channel:
            channel.on_progress = lambda text: self._run.progress({"text": f"Fetching {text}"})
            return channel.receive(SetList)["sets"]

    def list_sets(self) -> list[DataSet]:
        return self._ask(requests.LIST_SETS) if self.spec.directories else []

    def list_unneeded(self) -> list[DataSet]:
        """Return the sets except one that the next start is going to swap in."""
        sets = self.list_sets()
        due = kept_data.choose_swap(sets, self.spec.data_request, self.spec.migration)
        return [data for data in sets if data is not due]

    def delete_sets(self, sets: list[DataSet]) -> None:
        self._ask(requests.DELETE_SETS, names=[data["name"] for data in sets])

    def _ask_for_swap(self, action: str, **arguments: object) -> None:
        number = self.service.revisions[-1].number
        self._ask(action, request=self._request, replaced_revision=number, **arguments)

    # A restore

    def restore(self, saved: SavedApplication) -> None:
        directories = saved.spec.directories
        if missing := [path for path in directories if path not in self.spec.directories]:
            text = f"the backup has {listed(missing)}, which is not on the volume of {self._app}"
            raise Failed(text, "Add it to data=, or restore it to a directory with --to.")

        present = self.service.running
        values = _keep_site(saved.service.running.values, present.values)
        detected = _keep_site(list_restored_keys(saved.service), present.detected)
        preview = [f"This restores {saved.describe(self._run)}."]
        if not confirm(self._run, preview + self._preview(values, detected, directories)):
            return

        if directories:
            self._fetch(saved)
        try:
            cause = f"restore of {saved.backup.short_id}"
            self._commit(values, detected, cause, saved, swaps=bool(directories))
        except Refused:
            with suppress(PcsxError):  # it must not replace the error
                self._delete_fetched()
            raise

    def _delete_fetched(self) -> None:
        self.delete_sets([data for data in self.list_unneeded() if kept_data.is_fetched(data)])

    def _fetch(self, saved: SavedApplication) -> None:
        self._delete_fetched()
        self._ask_for_swap(
            requests.FETCH_BACKUP,
            location=saved.repository.location,
            secrets={**saved.read_backup_secrets(), **saved.repository.secrets},
            host=name_host(self._app, read_cluster_id(self._run)),
            backup=saved.backup.id,
            directories=list(saved.spec.directories),
            size_bytes=saved.backup.size_bytes,
            sparse_bytes=saved.backup.sparse_bytes,
        )

    # A rollback

    def find_revision(self, data: DataSet) -> int:
        """Return the revision that has last run on *data*; 0 if no client has used it."""
        if data["swapped_s"] or not data["label"]["migration"]:
            return kept_data.find_last_revision(data)

        numbers = (
            revision.number - 1
            for revision in self.service.revisions
            if revision.detected.get("migration") == data["label"]["migration"]
        )
        return next(numbers, 0)

    def roll_back(self, number: str) -> None:
        """Return to the newest data that was kept, or to that of the revision *number*."""
        revisions = {revision.number: revision for revision in self.service.revisions}
        kept = {self.find_revision(data): data for data in self.list_sets()}
        choices = sorted(kept.keys() & revisions, key=lambda key: kept_data.find_time_s(kept[key]))
        if not (matching := [key for key in choices if number in ("", str(key))]):
            subject = f"revision {number}" if number else "an earlier revision"
            hint = f"To see what there is, run: pcsx backup list {self._app}"
            raise Failed(f"the volume of {self._app} has no data of {subject}", hint)

        target = revisions[matching[-1]]
        data = kept[target.number]
        values = _keep_site(target.values, self.service.running.values)
        detected = _keep_site(target.detected, self.service.running.detected)

        time = format_time(kept_data.find_time_s(data))
        preview = [f"This returns to revision {target.number}, without the writes since {time}."]
        if confirm(self._run, preview + self._preview(values, detected, data["label"]["inodes"])):
            self._ask_for_swap(requests.OFFER_SET, name=data["name"])
            self._commit(values, detected, f"rollback to {target.number}", None, swaps=True)

    # Both

    def _preview(self, values: Values, detected: Values, directories: Collection[str]) -> list[str]:
        present = self.service.running
        shown = mask_secrets(values)
        changes = [
            f"{name}={text_of(shown.get(name, ''))}"
            for name in {**present.values, **values}
            if present.values.get(name) != values.get(name)
        ]
        changes += AppSpec.list_new_contents(present.detected, detected)

        lines = [f"The definition changes ({', '.join(changes)})."] if changes else []
        if directories:
            lines.append(
                f"{self._app} restarts with the earlier {listed(list(directories))}. The present "
                "data is kept on the volume."
            )
        if others := [path for path in self.spec.directories if path not in directories]:
            lines.append(f"{listed(others)} stays as it is, because there is no earlier version.")
        return lines

    def _commit(
        self,
        values: Values,
        detected: Values,
        cause: str,
        saved: SavedApplication | None,
        *,
        swaps: bool,
    ) -> None:
        run = self._run
        run.reread()
        change = ServiceChange(run, Session(run))
        service, _ = require_application(change.configured, self._app)

        # The data that is set aside would be labelled with the wrong revision.
        if service.running != self.service.running:
            text = f"{self._app} was changed meanwhile"
            raise Refused([Finding.error("manual-change", self._app, text, hint="Try again.")])

        if saved:
            change.shipper.uploads.update(saved.list_uploads())
            change.configured.set_meta(self._app, RESTORED_FROM, saved.backup.cluster)

        request = {"data_request": self._request} if swaps else {}
        manual = ManualChanges.OVERWRITE if run.flag("overwrite") else ManualChanges.KEEP
        planned = change.define(
            recipe_named(AppSpec.recipe),
            {**values, "id": self._app},
            service,
            manual,
            detected={**detected, **request},
        )

        # An automatic rollback would bring back the program, but not its data.
        change.store(planned, values, cause, has_trial=not swaps)
        if swaps:
            run.leave_verification_to_cluster()

        change.complete()
        change.check()
        change.commit()
        if swaps:
            self._report_swap()

    def _report_swap(self) -> None:
        run = self._run
        if run.wait_s is None or not nodes_of(run.source.newest(), self.spec.server_id):
            run.note(f"The data is replaced as soon as {self._app} starts again.")
        else:
            own = (data for data in self.list_sets() if data["label"]["request"] == self._request)
            if not any(data["swapped_s"] for data in own):
                raise Failed(f"{self._app} has started, but without that data", "Try again.")
        run.print(f"To undo this, run: pcsx app rollback {self._app} --with-data")


def _keep_site(earlier: Values, present: Values) -> Values:
    kept = {name: value for name, value in present.items() if name in _SITE_KEYS}
    return {name: value for name, value in earlier.items() if name not in _SITE_KEYS} | kept
