"""Checksums work in FIPS mode, and those that earlier releases stored there are accepted."""

import hashlib
import os
import subprocess
import sys
from unittest import mock

import pytest

from pcsx.cib.changes.replica import Diverged, Replica, propose
from pcsx.cib.document import Cib
from pcsx.cib.new_cluster import first_document
from tests.rigs import RIGS

DOCUMENT = first_document("web", "c" * 32, [("1", "n1")]).to_bytes()


def sha256_of(pieces):
    return hashlib.sha256(b"".join(pieces)).hexdigest()[:32]


def judge_change(replica, name):
    new = replica.cib.edited(lambda root: root.find(".//node").set("uname", name))
    return replica.judge(
        propose(replica.cib, new, user="root", command="edit", wall="", client_id=name, seq=1)
    )


def test_changes_with_sha256_checksums_are_accepted():
    with mock.patch("pcsx.cib.document.checksum_of", sha256_of):
        leader = Replica(Cib.from_bytes(DOCUMENT))
        snapshot = leader.snapshot()
        changes = []
        for name in ("a", "b"):
            changes.append(judge_change(leader, name))
            leader.apply(changes[-1])

    follower = Replica(Cib.from_bytes(b"<cib/>"))
    follower.restore(snapshot)
    with pytest.raises(Diverged):
        follower.apply(changes[1])
    for change in changes:
        follower.apply(change)
    assert follower.cib.to_bytes() == leader.cib.to_bytes()


def test_commands_on_files_work_in_fips_mode(tmp_path):
    (tmp_path / "cib.xml").write_bytes(DOCUMENT)
    for words in ("resource create d ocf:pcsx:dummy", "simulate"):
        ran = subprocess.run(
            [sys.executable, "-m", "pcsx", "-f", str(tmp_path / "cib.xml"), *words.split()],
            env=os.environ | {"PYTHONPATH": str(RIGS / "fips")},
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        assert ran.returncode == 0, ran.stderr
