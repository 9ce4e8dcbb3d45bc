"""The requests about a volume's data sets, which commands send to the node that has it mounted."""

from typing import Final, TypedDict

from pcsx.services.volume.kept_data import DataSet

LIST_SETS: Final = "list-data-sets"
FETCH_BACKUP: Final = "fetch-backup"
OFFER_SET: Final = "offer-data-set"
DELETE_SETS: Final = "delete-data-sets"


class VolumeRequest(TypedDict):
    volume: str


class SetList(TypedDict):
    """The reply to each request."""

    sets: list[DataSet]


class SwapRequest(VolumeRequest):
    """Have the deployment with this `data_request` replace the data of a revision."""

    request: str
    replaced_revision: int


class FetchBackupRequest(SwapRequest):
    """The same with a backup. `host` is from `name_host`."""

    location: str
    secrets: dict[str, str]
    host: str
    backup: str
    directories: list[str]
    size_bytes: int
    sparse_bytes: int


class OfferRequest(SwapRequest):
    """The same with a set that the volume has."""

    name: str


class DeleteRequest(VolumeRequest):
    names: list[str]
