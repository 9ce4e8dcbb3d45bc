"""Checksums are the same where Python has no BLAKE2 and no MD5 of its own, as on Red Hat."""

import hashlib
import os
import subprocess
import sys
from contextlib import nullcontext
from random import Random
from unittest import mock

import pytest

from pcsx.cib.changes.replica import Diverged, Replica, propose
from pcsx.cib.document import Cib
from pcsx.cib.new_cluster import first_document
from pcsx.common import checksums
from tests.rigs import RIGS

DOCUMENT = first_document("web", "c" * 32, [("1", "n1")]).to_bytes()


def python(*, has_blake2):
    """Return a context in which this Python has BLAKE2, or not."""
    if has_blake2:
        return nullcontext()
    return mock.patch.object(checksums, "_find_native", lambda _variant: None)


@pytest.mark.parametrize(("variant", "size"), [("blake2s", 16), ("blake2s", 4), ("blake2b", 8)])
def test_fallback_equals_pythons_blake2(variant, size):
    for length in (0, 1, 63, 64, 65, 127, 128, 129, 256, 1000):
        data = Random(length).randbytes(length)
        with python(has_blake2=False):
            digest = checksums.blake2_of(variant, [data[:7], data[7:]], size)
        assert digest == getattr(hashlib, variant)(data, digest_size=size).digest()


def judge_change(replica, name):
    new = replica.cib.edited(lambda root: root.find(".//node").set("uname", name))
    return replica.judge(
        propose(replica.cib, new, user="root", command="edit", wall="", client_id=name, seq=1)
    )


@pytest.mark.parametrize("leader_has_blake2", [True, False])
def test_nodes_with_and_without_blake2_accept_each_others_changes(leader_has_blake2):
    with python(has_blake2=leader_has_blake2):
        leader = Replica(Cib.from_bytes(DOCUMENT))
        snapshot = leader.snapshot()
        changes = []
        for name in ("a", "b"):
            changes.append(judge_change(leader, name))
            leader.apply(changes[-1])
    with python(has_blake2=not leader_has_blake2):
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
