"""A node's description of its data tells different data apart, and used data from a package's."""

import socket
import time

import pytest

from pcsx.agents.bundled.facts import QUESTIONS
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.services.volume.agent import inspection
from pcsx.services.volume.suitability import inspect_node


def this_machine() -> MachineFacts:
    return MachineFacts("here", lambda question, about: QUESTIONS[question](about))


def measure(path, program=""):
    answer = inspect_node(this_machine(), [str(path)], measured=[str(path)], program=str(program))
    return answer["directories"][str(path)]["content"]


def test_content_counts_but_empty_files_and_times_do_not(tmp_path):
    assert measure(tmp_path / "missing") is None
    (tmp_path / "leases").touch()
    assert measure(tmp_path)["files"] == 0

    digests = []
    for text in ("a", "b", "a"):
        (tmp_path / "db").write_text(text)
        digests.append(measure(tmp_path)["digest"])
    assert digests[0] == digests[2] != digests[1]


def test_data_that_cannot_be_read_in_time_is_unknown(tmp_path, monkeypatch):
    (tmp_path / "db").write_text("orders")
    monkeypatch.setattr(inspection, "_MEASURING_S", -1)
    content = measure(tmp_path, tmp_path)
    assert (content["is_complete"], content["digest"], content["is_untouched"]) == (
        False,
        "",
        False,
    )


@pytest.mark.parametrize(
    ("created_s", "has_package", "is_untouched"),
    [(-5, True, True), (-5, False, False), (-120, True, False)],
)
def test_only_files_from_the_installation_are_untouched(
    tmp_path, monkeypatch, created_s, has_package, is_untouched
):
    (tmp_path / "db").write_text("system tables")
    monkeypatch.setattr(inspection, "_read_output", lambda *_: str(int(time.time()) + created_s))
    assert measure(tmp_path, tmp_path if has_package else "")["is_untouched"] is is_untouched


def test_directory_that_is_newer_than_its_package_is_not_from_it(tmp_path, monkeypatch):
    monkeypatch.setattr(inspection, "_UNPACKING_S", 0)  # the system may have just been installed
    (tmp_path / "db").write_text("copied from the old server")
    assert not measure(tmp_path, "/bin/sh")["is_untouched"]


def test_numbers_of_other_drbd_resources_and_servers_are_in_use(monkeypatch):
    dump = '<device minor="100">/dev/drbd100</device><address family="ipv4" port="7800">'
    monkeypatch.setattr(inspection, "_read_output", lambda *_: dump)
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 0))
        answer = inspect_node(this_machine(), [])
        assert {7800, server.getsockname()[1]} <= {*answer["ports"]}
    assert 100 in answer["minors"]


@pytest.mark.parametrize(
    ("magic", "flags", "advice"),
    [
        ("ef53", "--------------e-------", ""),
        ("2fc12fc1", "", "is on zfs, which cannot reserve space for a volume. Use device="),
        ("ca451a4e", "", "is on bcachefs"),
        ("9123683e", "----------------------", "chattr +C /var/lib/pcsx-volumes"),
        ("9123683e", "", "chattr +C"),  # lsattr has failed
        ("9123683e", "---------------C------", ""),
    ],
)
def test_copy_on_write_file_system_is_a_storage_fault(monkeypatch, magic, flags, advice):
    outputs = {"stat": f"{magic}\n", "lsattr": f"{flags} /srv/Copies\n"}
    monkeypatch.setattr(inspection, "_read_output", lambda program, *_: outputs.get(program, ""))

    fault = inspect_node(this_machine(), [])["storage_fault"]
    assert advice in fault if advice else fault == ""


def test_file_system_is_recognized_by_the_real_stat(monkeypatch):
    monkeypatch.setattr(inspection, "STORAGE_DIRECTORY", "/proc/pcsx-volumes")
    monkeypatch.setitem(inspection._COPY_ON_WRITE, "9fa0", "proc")
    assert "is on proc" in inspect_node(this_machine(), [])["storage_fault"]
