"""Real daemons pass connections to their file services, which copy objects between the stores."""

import random

import pytest

from pcsx.files.peers import FilePeers
from pcsx.files.places import StorePlaces
from pcsx.files.store import FileStore, MissingObject, digest_of
from pcsx.files.transfer import PutRequest, fetch, upload
from tests.waiting import until


def test_object_travels_between_nodes_and_is_erased_with_the_cluster(cluster, monkeypatch):
    places = {name: StorePlaces(cluster[name].place / "state") for name in ("n1", "n2")}
    assert not places["n1"].root.exists()

    content = random.Random(1).randbytes(6 << 20)
    request = PutRequest(digest=digest_of(content), size=len(content))
    monkeypatch.setenv("PCSX_SOCKET", cluster["n1"].socket)
    assert upload(FilePeers(), request, lambda: [content])
    assert not upload(FilePeers(), request, lambda: [content])

    monkeypatch.setenv("PCSX_SOCKET", cluster["n2"].socket)
    store = FileStore(places["n2"])
    with store.receiving(request["digest"]) as incoming, pytest.raises(ZeroDivisionError):
        incoming.complete(len(content), (content[: 1000 // left] for left in (1, 0)))
    fetch(store, FilePeers(), request["digest"])
    assert store.open(request["digest"]).read() == content

    with pytest.raises(MissingObject, match="no online node"):
        fetch(store, FilePeers(), "0" * 64)

    assert cluster.run("n1", "cluster", "destroy", "--all", "--yes", "--force").returncode == 0
    until(lambda: not places["n1"].root.exists(), 30, "the store is erased")
