"""The modules set checks as meta attributes, and leave other checks alone."""

from pathlib import Path

import pytest

from tests.ansible.collection import Collection

pytestmark = pytest.mark.slow


def test_a_second_run_keeps_the_checks(tmp_path: Path):
    cluster = Collection(tmp_path)
    text = 'primitive a ocf:pcsx:dummy meta pcsx-check-1="link:eth1 misses=2"\n'
    assert cluster.run("config", content=text, prune=True, owner="a")["changed"]
    assert not cluster.run("config", content=text, prune=True, owner="a")["changed"]
    meta = {"pcsx-check-2": "http://me:geheim@127.0.0.1/ misses=5"}
    result = cluster.run("resource", id="a", agent="ocf:pcsx:dummy", meta=meta)
    assert result["changed"] and "geheim" not in str(result["diff"]) + str(result["commands"])
    assert not cluster.run("resource", id="a", agent="ocf:pcsx:dummy", meta=meta)["changed"]
    assert "#check-link-eth1" in cluster.file.read_text()
    cluster.run("resource", id="a", state="absent")
    assert "pcsx-check" not in cluster.file.read_text()
