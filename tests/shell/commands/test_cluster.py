"""Commands that work on the whole CIB, and on corosync.conf."""

import json
import socket
from pathlib import Path

import pytest

from pcsx.shell.commands.cluster.members import _check_names
from pcsx.shell.foreign import corosync_conf
from tests.shell.support import EMPTY, Shell

NODES = ("n1", "addr=192.0.2.1", "n2", "addr=192.0.2.2")


def _setup(shell: Shell, path: Path, *words: str) -> int:
    return shell.bare(
        "cluster", "setup", "demo", "--no-cluster-uuid", f"--corosync_conf={path}", *NODES, *words
    ).status


def test_setup_writes_a_file_that_reads_back(shell: Shell, tmp_path: Path) -> None:
    path = tmp_path / "corosync.conf"
    assert _setup(shell, path, "totem", "token=5000") == 0
    root = corosync_conf.parse(path.read_text())
    assert [section.name for section in root.inside] == ["totem", "nodelist", "quorum", "logging"]
    assert ("token", "5000") in root.inside[0].keys
    assert ("two_node", "1") in root.inside[2].keys


def test_existing_file_is_replaced_only_on_request(shell: Shell, tmp_path: Path) -> None:
    path = tmp_path / "corosync.conf"
    path.write_text("mine\n")
    assert _setup(shell, path) == 1
    assert path.read_text() == "mine\n"
    assert _setup(shell, path, "--overwrite") == 0


@pytest.mark.parametrize(
    "words",
    [
        ("totem", "tokn=5"),
        ("n1", "addr=192.0.2.9"),
        ("n3", "addr=192.0.2.1"),
        ("transport", "carrier-pigeon"),
        ("transport", "knet", "crypto", "cipher=aes128", "hash=none"),
        ("transport", "knet", "link", "linknumber=7"),
        ("quorum", "wait_for_all=2"),
        ("totem", "token=}"),
    ],
)
def test_a_bad_setup_is_refused_and_writes_nothing(
    shell: Shell, tmp_path: Path, words: tuple[str, ...]
) -> None:
    path = tmp_path / "corosync.conf"
    assert _setup(shell, path, *words) == 1
    assert not path.exists()


def test_the_difference_of_two_files_is_pushed_onto_what_others_changed(
    shell: Shell, tmp_path: Path
) -> None:
    original = tmp_path / "original.xml"
    work = tmp_path / "work.xml"
    shell.must(f"cluster cib {original}", f"cluster cib {work}")
    assert shell.bare("-f", str(work), "property", "set", "batch-limit=3").status == 0
    shell.must("node standby n1", f"cluster cib-push {work} diff-against={original}")
    assert shell.ids("nvpair") == ["cib-bootstrap-options-batch-limit", "nodes-1-standby"]


def test_an_outdated_file_is_not_pushed_whole(shell: Shell, tmp_path: Path) -> None:
    work = tmp_path / "work.xml"
    shell.must(f"cluster cib {work}", "node standby n1")
    assert shell(f"cluster cib-push {work}").status == 1
    assert shell(f"cluster cib-push {work} --config").status == 0
    assert shell.ids("nvpair") == []


def test_a_section_is_cut_out(shell: Shell) -> None:
    assert shell("cluster cib scope=nodes").out.startswith("<nodes>\n  <node id=")
    assert shell("cluster cib scope=furniture").status == 1


def test_a_section_that_was_cut_out_is_pushed_alone(shell: Shell, tmp_path: Path) -> None:
    work = tmp_path / "resources.xml"
    whole = tmp_path / "whole.xml"
    primitive = b'<primitive id="%s" class="ocf" provider="test" type="Stateful"/>'
    held = EMPTY.replace(b"<resources/>", b"<resources><!--mine-->" + primitive % b"a")
    shell.path.write_bytes(held.replace(b"<constraints", b"</resources><constraints"))
    shell.must(f"cluster cib {work} scope=resources", f"cluster cib {whole}")
    assert work.read_bytes().startswith(b"<resources>\n  <!--mine-->\n  <primitive id=")
    work.write_bytes(work.read_bytes().replace(b"</res", primitive % b"b" + b"</res"))
    shell.must("node standby n1", f"cluster cib-push {work} scope=resources")
    assert shell.ids("primitive") == ["a", "b"]
    assert shell.ids("nvpair") == ["nodes-1-standby"]
    assert b"<!--mine-->" in shell.path.read_bytes()
    shell.must(f"cluster cib-push {whole} scope=resources")  # of a document only that section
    assert (shell.ids("primitive"), shell.ids("nvpair")) == (["a"], ["nodes-1-standby"])


@pytest.mark.parametrize(
    ("scope", "message"),
    [
        ("constraints", "the root element is <resources>, not <constraints>"),
        ("configuration", "the root element is <resources>, not <configuration>"),
    ],
)
def test_a_section_is_pushed_as_itself_only(
    shell: Shell, tmp_path: Path, scope: str, message: str
) -> None:
    work = tmp_path / "resources.xml"
    shell.must(f"cluster cib {work} scope=resources")
    before = shell.path.read_bytes()
    ran = shell(f"cluster cib-push {work} scope={scope}")
    assert (ran.status, shell.path.read_bytes()) == (1, before)
    assert message in ran.err


def test_a_document_without_the_section_pushes_nothing(shell: Shell, tmp_path: Path) -> None:
    work = tmp_path / "work.xml"
    work.write_bytes(EMPTY.replace(b"<resources/>", b""))
    shell.must("resource create a ocf:test:Stateful")
    ran = shell(f"cluster cib-push {work} scope=resources")
    assert ran.status == 1
    assert "scope 'resources' not present in new cib" in ran.err
    assert shell.ids("primitive") == ["a"]


@pytest.mark.parametrize(
    ("fault", "message"),
    [
        (b'<resources bogus="1"/>', "bogus"),
        (
            b'<constraints><rsc_location id="l" rsc="gone" node="n1" score="5"/></constraints>',
            "gone",
        ),
    ],
)
def test_cib_that_a_cluster_would_refuse_is_not_pushed_into_a_file(
    shell: Shell, tmp_path: Path, fault: bytes, message: str
) -> None:
    work = tmp_path / "work.xml"
    work.write_bytes(EMPTY.replace(b"<resources/><constraints/>", fault))
    before = shell.path.read_bytes()
    ran = shell(f"cluster cib-push {work} --config")
    assert (ran.status, shell.path.read_bytes()) == (1, before)
    assert message in ran.err
    assert shell(f"cluster cib-push {work} --config --force").status == 0


def test_verify_tells_all_faults(shell: Shell) -> None:
    broken = EMPTY.replace(
        b"<constraints/>",
        b'<constraints><rsc_location id="l" rsc="gone" node="n1" score="x"/></constraints>',
    )
    shell.path.write_bytes(broken)
    ran = shell("cluster verify --json")
    assert ran.status == 1
    assert len(ran.json["error"]["facts"]["findings"]) >= 2


def test_a_guest_is_a_node_until_it_is_taken_back(shell: Shell) -> None:
    shell.must("resource create vm ocf:test:Stateful", "cluster node add-guest g1 vm")
    assert "already exists" in shell("cluster node add-guest g1 vm").err
    shell.must("node standby g1", "cluster node delete-guest g1")
    assert shell("cluster node delete-guest g1").status == 1


def test_an_import_without_a_cluster_names_the_way_by_a_file(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PCSX_SOCKET", str(tmp_path / "none"))
    document = tmp_path / "old.xml"
    document.write_bytes(EMPTY)
    shown = shell.bare("--dry-run", "cluster", "import", str(document))
    assert shown.status == 5
    assert f"pcsx -f new.xml cluster import {document}" in shown.err


def test_a_quorum_device_in_a_corosync_conf(shell: Shell, tmp_path: Path):
    file = tmp_path / "corosync.conf"
    shell.must(f"cluster setup --corosync_conf {file} web n1 addr=192.0.2.1 n2 addr=192.0.2.2")
    before = file.read_text()
    device = "sync_timeout=30000 model net host=q algorithm=ffsplit heuristics mode=on"
    shell.must(f"quorum device add --corosync_conf {file} {device}")
    assert "two_node" not in file.read_text()
    shown = json.loads(shell(f"cluster config --corosync_conf {file} --json").out)["data"]
    assert shown["quorum_device"] == {
        "model": "net",
        "model_options": {"algorithm": "ffsplit", "host": "q"},
        "generic_options": {"sync_timeout": "30000", "votes": "1"},
        "heuristics_options": {"mode": "on"},
    }
    assert "already" in shell(f"quorum device add --corosync_conf {file} {device}").err
    shell.must(f"quorum device remove --corosync_conf {file}")
    assert "host" in shell(f"quorum device add --corosync_conf {file} model net algorithm=lms").err
    assert file.read_text() == before
    assert shell(f"quorum device remove --corosync_conf {file}").status == 1


def test_check_takes_a_node_s_own_name_as_debian_writes_it(monkeypatch: pytest.MonkeyPatch):
    """Debian's installer gives each machine's own name the address 127.0.1.1."""
    answer = [(socket.AF_INET, socket.SOCK_STREAM, 6, "", ("127.0.1.1", 0))]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_: answer)
    nodes = [{"name": f"n{n}", "addresses": [f"192.0.2.{n}:5450"]} for n in (1, 2)]
    assert [finding.subject for finding in _check_names(None, nodes, "n1")] == ["n2"]
