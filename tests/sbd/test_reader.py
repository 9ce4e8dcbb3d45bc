"""When the reader pets the watchdog, and what it does with messages. Disks are files here."""

import pytest

from pcsx.cib.state.sbd_report import ATTRIBUTE, report_in
from pcsx.errors import Failed
from pcsx.sbd.disk import DiskMessage, SbdDisk
from pcsx.sbd.settings import parse_settings, parse_variables, with_variables
from tests.sbd.support import WATCHDOG_S, NodeB, make_disks, write


def test_the_header_of_sbd_is_understood(tmp_path):
    with SbdDisk(*make_disks(tmp_path, 1)) as disk:
        header = disk.header
        assert (header.watchdog_s, header.loop_s, header.msgwait_s) == (20, 1, 40)
        assert disk.slots() == {"a": 0, "b": 1}


@pytest.mark.parametrize(
    ("disks", "lost", "pets_watchdog"),
    [(1, 1, False), (2, 1, True), (2, 2, False), (3, 1, True), (3, 2, False)],
)
def test_without_quorum_a_node_needs_the_disks_that_cannot_miss_a_message(
    tmp_path, disks, lost, pets_watchdog
):
    paths = make_disks(tmp_path, disks)
    node = NodeB(paths).start()
    assert node.pets_watchdog(100)
    node.lost = set(paths[:lost])
    node.read()
    assert (
        node.pets_watchdog(100) == pets_watchdog and node.daemon_link.needs_quorum != pets_watchdog
    )
    assert f"{paths[0]}: lost" in report_in({ATTRIBUTE: node.daemon_link.report}).fault


@pytest.mark.parametrize("trusts", [True, False])
def test_a_disk_that_hangs_is_outlived_only_with_quorum(tmp_path, trusts):
    node = NodeB(make_disks(tmp_path, 1), trusts_quorum=trusts).start()
    node.daemon_link.quorate_s = 110
    assert node.pets_watchdog(110) == trusts
    assert not node.pets_watchdog(115) and not node.ended
    assert not node.pets_watchdog(110 + WATCHDOG_S) and node.ended == [DiskMessage.RESET]


@pytest.mark.parametrize("message", [DiskMessage.RESET, DiskMessage.OFF, DiskMessage.CRASHDUMP])
def test_a_message_on_one_disk_ends_the_node_even_with_quorum(tmp_path, message):
    paths = make_disks(tmp_path, 3)
    node = NodeB(paths).start()
    node.daemon_link.quorate_s = 100
    write(paths[2], message)
    node.read()
    assert node.ended == [message] and not node.pets_watchdog(100)


def test_an_old_message_is_cleared_or_with_startmode_clean_prevents_the_start(tmp_path):
    (path,) = make_disks(tmp_path, 1)
    write(path, DiskMessage.RESET)
    node = NodeB([path], needs_clean_slot=True)
    with pytest.raises(Failed, match="SBD_STARTMODE is clean"):
        node.start()
    assert not node.watchdog.is_armed
    node = NodeB([path]).start()
    assert node.pets_watchdog(100) and not node.ended


@pytest.mark.parametrize("is_same_boot", [True, False])
def test_a_second_reader_obeys_a_message_for_the_same_boot(tmp_path, is_same_boot):
    (path,) = make_disks(tmp_path, 1)
    NodeB([path]).start()
    write(path, DiskMessage.RESET)
    second = NodeB([path]) if is_same_boot else NodeB([path], kernel_boot=b"c" * 16)
    second.read()
    assert bool(second.ended) == is_same_boot


def test_a_disk_that_appears_late_with_a_message_does_not_count(tmp_path):
    paths = make_disks(tmp_path, 3)
    node = NodeB(paths)
    node.lost = {paths[2]}
    node.start()
    write(paths[2], DiskMessage.RESET)
    node.lost = {paths[1]}
    node.read()
    assert not node.pets_watchdog(100) and "stale reset message" in node.daemon_link.report


@pytest.mark.parametrize("trouble", ["", "lost", "message"])
def test_a_reader_disarms_the_watchdog_only_if_no_node_can_rely_on_it(tmp_path, trouble):
    (path,) = make_disks(tmp_path, 1)
    node = NodeB([path]).start()
    if not trouble:
        node.reader.shut_down()
    else:
        node.lost = {path} if trouble == "lost" else set()
        write(path, DiskMessage.RESET)
        with pytest.raises(Failed, match="stays armed"):
            node.reader.shut_down()
    assert node.watchdog.is_armed == bool(trouble)


def test_the_settings_that_people_have_are_read_and_kept():
    text = '# mine\nSBD_DEVICE="/dev/a; /dev/b;"\nSBD_DELAY_START=2m\nSBD_OPTS="-W -n n1" # x\n'
    settings = parse_settings(parse_variables(text))
    assert (settings.disks, settings.name, settings.delay_s) == (("/dev/a", "/dev/b"), "n1", 120)
    changed = with_variables(text, {"SBD_DEVICE": "/dev/c;/dev/d", "SBD_DELAY_START": "yes"})
    settings = parse_settings(parse_variables(changed))
    assert (settings.disks, settings.delay_s) == (("/dev/c", "/dev/d"), None)
    assert changed.startswith("# mine\n")


@pytest.mark.parametrize(
    "line",
    [
        "DEVICE=",
        "DEVICE='a;b;c;d'",
        "WATCHDOG_DEV=/dev/null",
        "STARTMODE=x",
        "DELAY_START=x",
        "OPTS=-y",
    ],
)
def test_settings_that_cannot_work_are_named(line):
    with pytest.raises(Failed, match=f"SBD_{line.partition('=')[0]}"):
        parse_settings(parse_variables(f"SBD_DEVICE=/dev/a\nSBD_{line}"))


def test_disk_with_a_comma_in_its_name_and_watchdog_with_blanks_are_read_as_sbd_does():
    disk = "/dev/disk/by-path/ip-192.0.2.1:3260-iscsi-iqn.2026-01.example:a,b-lun-0"
    read = parse_settings({"SBD_DEVICE": f"{disk};/dev/b, /dev/c", "SBD_WATCHDOG_DEV": " /dev/wd "})
    assert (read.disks, read.watchdog) == ((disk, "/dev/b", "/dev/c"), "/dev/wd")
