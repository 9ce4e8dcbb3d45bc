"""The part of the file service that brings data onto a volume, while its service keeps running."""

import shutil
from collections.abc import Callable

from pcsx.errors import Failed
from pcsx.files.channel import Channel, Handler, build_handler
from pcsx.services.backup import requests
from pcsx.services.backup.requests import (
    DeleteRequest,
    FetchBackupRequest,
    OfferRequest,
    SetList,
    VolumeRequest,
)
from pcsx.services.backup.runner.restic import Repository
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.volume import kept_data
from pcsx.services.volume.agent.data_sets import DataSets, new_label
from pcsx.services.volume.settings import is_volume_name


def list_handlers() -> dict[str, Handler]:
    return {
        requests.LIST_SETS: _build_handler(VolumeRequest, lambda *_: None),
        requests.FETCH_BACKUP: _build_handler(FetchBackupRequest, _fetch_backup),
        requests.OFFER_SET: _build_handler(OfferRequest, _offer_set),
        requests.DELETE_SETS: _build_handler(DeleteRequest, _delete_sets),
    }


def _build_handler[RequestT: VolumeRequest](
    kind: type[RequestT], work: Callable[[Channel, DataSets, RequestT], None]
) -> Handler:
    def serve(channel: Channel, request: RequestT) -> None:
        if not is_volume_name(request["volume"]):
            raise Failed("the volume's name is invalid")

        sets = DataSets(request["volume"])
        try:
            sets.require_mounted()
            work(channel, sets, request)
            channel.send(SetList(sets=list(sets.list())))
        except (ActionFailed, ValueError) as error:
            raise Failed(str(error)) from None

    return build_handler(kind, serve)


def _fetch_backup(channel: Channel, sets: DataSets, request: FetchBackupRequest) -> None:
    repository = Repository(request["location"], request["secrets"], request["host"])
    name = f"restore-{request['request']}"
    needed_bytes = request["sparse_bytes"] if repository.restores_holes else request["size_bytes"]

    with sets.creating(name) as path:
        sets.require_space(needed_bytes)
        used_bytes = shutil.disk_usage(path).used

        # This also ends the work once the command is gone, or the service needs the space.
        def report() -> None:
            sets.require_space(0)
            done_bytes = max(0, shutil.disk_usage(path).used - used_bytes)
            channel.send_progress(f"{done_bytes >> 20} of {needed_bytes >> 20} MiB")

        repository.restore(request["backup"], request["directories"], path, report)
        label = new_label(
            request=request["request"], replaced_revision=request["replaced_revision"]
        )
        sets.write_label(name, request["directories"], label)


def _offer_set(_channel: Channel, sets: DataSets, request: OfferRequest) -> None:
    data = next((data for data in sets.list() if data["name"] == request["name"]), None)
    if data is None:
        raise Failed("that data has been deleted meanwhile")

    label = data["label"].copy()
    label["time_s"] = kept_data.find_time_s(data)
    label["revision"] = kept_data.find_last_revision(data)
    label["migration"] = 0 if data["swapped_s"] else label["migration"]
    label["request"] = request["request"]
    label["replaced_revision"] = request["replaced_revision"]
    sets.write_label(data["name"], label["inodes"], label)


def _delete_sets(_channel: Channel, sets: DataSets, request: DeleteRequest) -> None:
    for data in sets.list():
        if data["name"] in request["names"]:
            sets.delete(data["name"])
