"""Create applications from their backups, as on a new cluster.

The data is restored into this node's own directories. From there it moves onto a new volume, as any
application's does.
"""

import os
import socket
import stat
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import Final

from pcsx.apps.keys import Texts, Value
from pcsx.apps.merge import ManualChanges
from pcsx.apps.stored import StoredService
from pcsx.cib.edit.read import node_names
from pcsx.cib.properties.options import RESTORED_FROM
from pcsx.errors import Failed, Finding
from pcsx.files.peers import FilePeers
from pcsx.files.store import require_space
from pcsx.services.app.build import AppSpec
from pcsx.services.backup.config import PASSWORD, list_backup_secrets
from pcsx.services.backup.definition import list_jobs
from pcsx.services.deployment.config import SECRETS_SET, Account, secret_property
from pcsx.services.volume.agent.processes import describe_process, find_writers
from pcsx.services.volume.agent.seals import set_aside
from pcsx.services.volume.configured import find_volumes
from pcsx.services.volume.paths import find_overlap
from pcsx.services.volume.readiness import GROUPS, USERS, OwnerKind, look_up, parse_owners
from pcsx.shell.agents.machine_facts import facts_of, local_facts
from pcsx.shell.core.run import Run
from pcsx.shell.editing.session import Session
from pcsx.shell.services.app.secret_values import prepare_upload
from pcsx.shell.services.backup.live_data import confirm
from pcsx.shell.services.backup.plain_files import fetched
from pcsx.shell.services.backup.saved import SavedApplication, list_restored_keys
from pcsx.shell.services.recipes.catalog import recipe_named
from pcsx.shell.services.recipes.change import ServiceChange
from pcsx.shell.services.volume.survey_data import DataSurvey
from pcsx.system.files import sync_file_system

_CONNECT_S: Final = 2
_DISCARD_PORT: Final = 9


def create_applications(run: Run, applications: Sequence[SavedApplication], texts: Texts) -> None:
    """Create them with their jobs, in one change. *texts* replace some of their values."""
    for saved in applications:
        require_no_volume(run, saved.spec, saved.spec.directories)
        if "ip" not in texts:
            run.judge(_check_addresses(saved.spec))
    if not confirm(run, [f"This restores {saved.describe(run)}." for saved in applications]):
        return

    for saved in applications:
        place_data(run, saved)

    run.reread()
    change = ServiceChange(run, Session(run))
    for saved in applications:
        change.shipper.uploads.update(saved.list_uploads())
        _stage_secrets(change, saved)
        define_again(run, change, saved.service, saved.service.id, texts)
        change.configured.set_meta(saved.service.id, RESTORED_FROM, saved.backup.cluster)

        for job in list_jobs(saved.configured, saved.service.id):
            if not change.configured.has(job.id):
                define_again(run, change, job, job.id, {})

    change.complete()
    change.check()
    change.commit()


def require_no_volume(run: Run, spec: AppSpec, directories: Sequence[str]) -> None:
    """The recipe would go back to a volume that the nodes still have, and ignore the backup."""
    if not directories:
        return

    nodes = [facts_of(name) for name in FilePeers().online]
    survey = DataSurvey(replace(spec, directories=tuple(directories)), nodes, directories)
    is_configured = any(
        find_overlap(directories, volume.directories) for volume in find_volumes(run.cib())
    )
    if is_configured or survey.find_former_volume():
        hint = (
            f"Bring {spec.id} back with pcsx apply or pcsx undo. It gets that volume with its "
            "data, and can then be restored."
        )
        raise Failed(f"the nodes still have a volume with the directories of {spec.id}", hint)


def _check_addresses(spec: AppSpec) -> Iterator[Finding]:
    port = int(spec.split_port()[0] or _DISCARD_PORT)
    for address in spec.addresses:
        try:
            socket.create_connection((address.ip, port), _CONNECT_S).close()
        except ConnectionRefusedError:
            pass  # a machine has the address
        except OSError:
            continue

        text = f"{address.ip} still answers, so the old cluster may be running {spec.id}"
        hint = "Shut that down first, or add ip=ADDRESS."
        yield Finding.warning("recipe-value", "ip", text, hint=hint)


def _stage_secrets(change: ServiceChange, saved: SavedApplication) -> None:
    app = saved.service.id
    digests = {**saved.spec.secret_digests, **list_backup_secrets(saved.cib, app)}

    # The backup has the password of its time, which may no longer open the repository.
    digests[PASSWORD], upload = prepare_upload(
        PASSWORD, os.fsencode(saved.repository.secrets[PASSWORD])
    )
    change.shipper.uploads[digests[PASSWORD]] = upload

    for name, digest in digests.items():
        change.configured.set_property(SECRETS_SET, secret_property(app, name), digest)


def define_again(
    run: Run,
    change: ServiceChange,
    service: StoredService,
    id: str,
    texts: Texts,
    resolved: Mapping[str, Value] | None = None,
) -> None:
    """Add the saved *service* to *change* as *id*, without what belongs to its former machines."""
    values = {name: value for name, value in service.running.values.items() if name != "source"}
    if not {*service.spec.nodes} <= {*node_names(run.cib())}:
        values.pop("nodes", None)
    values = service.with_texts(values, dict(texts))

    detected = {**list_restored_keys(service), **(resolved or {})}
    detected = {name: value for name, value in detected.items() if name not in texts}
    spec = AppSpec.from_values({**values, "id": id})
    if spec.user and look_up(local_facts(), USERS, spec.user):
        detected.pop("account", None)
    source = {"source": FilePeers().me} if spec.listed_directories else {}

    recipe = recipe_named(AppSpec.recipe)
    wanted = {**values, **source, "id": id}
    planned = change.define(recipe, wanted, None, ManualChanges.KEEP, detected=detected)
    change.store(planned, values, "restore")


# The data


def place_data(run: Run, saved: SavedApplication, prefix: str = "") -> None:
    """Put the saved directories in place on this node, below *prefix*. Others are set aside."""
    if not saved.spec.directories:
        return

    # A full disk would stop this node.
    first = Path(prefix + saved.spec.directories[0])
    needed_bytes = saved.repository.count_needed_bytes(saved.backup)
    require_space(next(filter(Path.exists, first.parents)), needed_bytes)

    for directory in saved.spec.directories:
        run.progress({"text": f"Fetching {directory}"})
        target = Path(prefix + directory)
        if target.exists() and (writers := find_writers(str(target))):
            raise Failed(f"{describe_process(writers[0])} is writing to {target}", "Stop it first.")

        with fetched(saved, directory, target.parent) as restored:
            # The numbers in a container mean nothing on its host.
            if not saved.spec.compose:
                change_owners(restored, _map_ids(saved.spec, USERS), _map_ids(saved.spec, GROUPS))
            sync_file_system(restored)
            set_aside(str(target))
            restored.rename(target)


def _map_ids(spec: AppSpec, kind: OwnerKind) -> dict[int, int]:
    """Return this machine's number for each former one. A package's user can get any number."""
    former = parse_owners(spec.owners.get(kind.attribute, ""))
    if spec.account:
        account = Account.parse(spec.account)
        former |= {spec.user: account.uid} if kind is USERS else {account.group: account.gid}

    node = local_facts()
    present = {number: look_up(node, kind, name) for name, number in former.items()}
    return {old: entry[1] for old, entry in present.items() if entry and entry[1] != old}


def change_owners(top: Path, uids: Mapping[int, int], gids: Mapping[int, int]) -> None:
    if not (uids or gids):
        return

    inner = (Path(parent, name) for parent, *groups in os.walk(top) for name in chain(*groups))
    changed = set()
    for path in chain([top], inner):
        status = path.lstat()
        # Two users may have exchanged their numbers, so a hard link must not be changed twice.
        if status.st_ino in changed or not (status.st_uid in uids or status.st_gid in gids):
            continue

        changed.add(status.st_ino)
        os.lchown(path, uids.get(status.st_uid, -1), gids.get(status.st_gid, -1))
        if not stat.S_ISLNK(status.st_mode):
            path.chmod(stat.S_IMODE(status.st_mode))  # the kernel has cleared set-user-ID
