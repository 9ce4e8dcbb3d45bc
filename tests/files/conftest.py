import pytest

from pcsx.files.places import StorePlaces
from pcsx.files.store import FileStore


@pytest.fixture
def store(tmp_path):
    (tmp_path / "state").mkdir()
    return FileStore(StorePlaces(tmp_path / "state"))
