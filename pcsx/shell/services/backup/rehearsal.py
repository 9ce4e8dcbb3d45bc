"""Restore an application under another name, beside the original, to rehearse a change."""

from typing import Final

from pcsx.apps.keys import Table
from pcsx.cib.resources.required_data import DISPENSABLE
from pcsx.errors import Failed
from pcsx.services.app.build import AppSpec
from pcsx.shell.core.run import Run
from pcsx.shell.editing.session import Session
from pcsx.shell.services.backup import new_application
from pcsx.shell.services.backup.live_data import ADDRESS_KEYS, confirm
from pcsx.shell.services.backup.saved import SavedApplication
from pcsx.shell.services.recipes.change import ServiceChange

SANDBOXES: Final = "/var/lib/pcsx-sandboxes"


def list_copy_texts(spec: AppSpec, id: str) -> dict[str, str]:
    """Return the values that make *spec* a copy that cannot disturb the original."""
    sandbox = f"{SANDBOXES}/{id}"
    return {
        **dict.fromkeys((*ADDRESS_KEYS, "port", "url", "device"), ""),
        "sandbox": sandbox,
        "backup": DISPENSABLE,
        "data": ",".join((*(sandbox + path for path in spec.directories), DISPENSABLE)),
        "files": str(_move_below(sandbox, spec.files)),
    }


def _move_below(sandbox: str, files: Table) -> Table:
    return Table({sandbox + path: value for path, value in files.items()})


def create_copy(run: Run, saved: SavedApplication, id: str) -> None:
    spec = saved.spec
    if not spec.command or spec.is_job or spec.sandbox:
        text = "only an application with a command can run twice in one cluster"
        raise Failed(text, "Restore it on another cluster, with --from.")
    if Session(run).workspace.find(id) is not None:
        raise Failed(f"{id} exists already")

    texts = list_copy_texts(spec, id)
    sandbox = texts["sandbox"]
    AppSpec.from_values({**saved.service.with_texts(saved.service.running.values, texts), "id": id})
    new_application.require_no_volume(run, spec, [sandbox + path for path in spec.directories])
    if not confirm(run, [f"This restores {saved.describe(run)} as {id}, without a network."]):
        return

    new_application.place_data(run, saved, sandbox)
    run.reread()
    change = ServiceChange(run, Session(run))
    change.shipper.uploads.update(saved.list_uploads())
    resolved = {"file_digests": _move_below(sandbox, spec.file_digests)}
    new_application.define_again(run, change, saved.service, id, texts, resolved)

    change.complete()
    change.check()
    change.commit()
