"""Reports in archives, mails and directories."""

import gzip
import io
import lzma
import tarfile
import zipfile
from compression import zstd
from email.message import EmailMessage

import pytest

from pcsx.shell.pacemaker import archives
from tests.shell.pacemaker.cibs import corosync_conf, running, stored
from tests.shell.support import shell

__all__ = ["shell"]

CIB = running().to_bytes()
CONF = corosync_conf(votes="112").encode()
"""With these votes, n3 must not fail, which shows that the file has been read."""
SOS = {
    "sosreport-n1/sos_commands/pacemaker/crm_report/n1/cib.xml.live": CIB,
    "sosreport-n1/var/lib/pacemaker/cib/cib.xml": stored().to_bytes(),
    "sosreport-n1/etc/corosync/corosync.conf": CONF,
}
HA_TXT = b"".join(
    b"\n#==[ %s ]====#\n# %s\n%s\n" % section
    for section in (
        (b"Configuration File", b"/etc/corosync/corosync.conf", CONF),
        (b"Configuration File", b"/etc/sysconfig/sbd - File not found", b""),
        (b"Command", b"/usr/sbin/cibadmin -Q", CIB),
    )
)
FAILED_FENCING = """Cluster Summary:
  * Current DC: n1 (version 2.1.5) - partition with quorum

Failed Fencing Actions:
  * reboot of n3 {}
"""


def tar(files: dict[str, bytes]) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name, data in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    return buffer.getvalue()


def zipped(files: dict[str, bytes]) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, data in files.items():
            archive.writestr(name, data)
    return buffer.getvalue()


def mail(text: str, files: dict[str, bytes]) -> bytes:
    message = EmailMessage()
    message["Subject"] = "Would it fail over?"
    message.set_content(text, cte="quoted-printable")
    for name, data in files.items():
        message.add_attachment(data, "application", "octet-stream", filename=name)
    return message.as_bytes()


def check(shell, data: bytes):
    shell.path.write_bytes(data)
    return shell("cluster check")


def write_files(top, files: dict[str, bytes]) -> None:
    for name, data in files.items():
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_bytes(data)


REPORTS = {
    "zip": lambda: zipped(SOS),
    "any-name": lambda: zipped({"case/out.txt": b"# cibadmin -Q\n" + CIB, "corosync.conf": CONF}),
    "sos-collect": lambda: tar({"collect/sosreport-n1.tar.xz": lzma.compress(tar(SOS), preset=0)}),
    "zip-in-tar": lambda: gzip.compress(tar({"a/b/c/d/report.zip": zipped(SOS)})),
    "supportconfig": lambda: tar(
        {"scc_n1/messages.txt": b"#==[ Log ]#\n", "scc_n1/ha.txt": HA_TXT}
    ),
    "ha.txt": lambda: HA_TXT,
    "mail": lambda: mail(f"Hello,\n{CIB.decode()}", {"corosync.conf": CONF}),
    "attachment": lambda: mail("Hello", {"sos.tgz": gzip.compress(tar(SOS))}),
}


@pytest.mark.parametrize("name", REPORTS)
def test_report_is_found(shell, name):
    ran = check(shell, REPORTS[name]())
    assert "n3 must not fail" in ran.out and "Warning" not in ran.err


@pytest.mark.parametrize("skipped_frame", [b"", b"\x50\x2a\x4d\x18\x04\0\0\0size"])
def test_zstd_is_read(shell, skipped_frame):
    data = skipped_frame + zstd.compress(tar(SOS))
    assert "n3 must not fail" in check(shell, data).out
    assert "n3 must not fail" in check(shell, tar({"sos.tar.zst": data, "later": b""})).out
    assert "damaged" in check(shell, data[:-30]).err
    assert "damaged" in check(shell, data[:4] + bytes(range(255, 0, -1))).err


def test_damaged_inner_archive_is_skipped(shell):
    whole = gzip.compress(tar(SOS))
    ran = check(shell, tar({"n0.tar.gz": whole[:200], "n1.tar.gz": whole}))
    assert "n0.tar.gz is damaged" in ran.err and "n3 must not fail" in ran.out
    assert "damaged" in check(shell, zipped(SOS)[:-40]).err


def test_encrypted_zip_is_named(shell):
    data = bytearray(zipped({"cib.xml": CIB}))
    data[data.index(b"PK\x01\x02") + 8] |= 1
    assert "is encrypted" in check(shell, bytes(data)).err


def test_only_a_backup_is_to_be_restored(shell):
    text = check(shell, tar({"status.txt": b"Hello"})).err
    assert "cibadmin -Q" in text and "config restore" not in text
    assert "config restore" in check(shell, tar({"backup.json": b"{}"})).err


def test_limits_apply_to_inner_archives_together(shell, monkeypatch):
    inner = gzip.compress(tar({"log": bytes(60_000)}))
    monkeypatch.setattr(archives, "UNPACKED_MAX", 100_000)
    assert "has more than" in check(shell, tar({"1.tgz": inner, "2.tgz": inner})).err

    data = tar(SOS)
    for _ in range(archives.NESTING_MAX):
        data = zipped({"inner.zip": data})
    assert "inside 4 other archives" in check(shell, data).err


@pytest.mark.parametrize(
    ("details", "status"),
    [
        ("by n1 for pacemaker-controld.229@n1 last failed at {}", 1),
        ("failed: delegate=, client=stonith_admin.1, origin=n1, last-failed='{}'", 1),
        ("for crmd.1@n1 failed (a later attempt succeeded) at {}", 0),
        ("for crmd.1@n1 failed (a later attempt from a human succeeded) at {}", 1),
        ("by n1 for crmd.1@n1 successful at {}", 0),
    ],
)
def test_failed_fencing_is_read_from_a_report(shell, details, status):
    text = FAILED_FENCING.format(details.format("2026-03-01 10:00:00Z")).encode()
    ran = check(shell, tar({"n1/cib.xml": CIB, "n1/crm_mon.txt": text}))
    assert ran.status == status and "fence history" not in ran.out
    assert ("fence n3 failed at 2026-03-01 10:00:00" in ran.out) == status


@pytest.mark.parametrize(("parent", "is_found"), [("", True), ("a", True), ("a/b", False)])
def test_report_is_looked_for_only_near_the_top(shell, tmp_path, parent, is_found):
    write_files(tmp_path / "top" / parent, SOS)
    ran = shell.bare("-f", str(tmp_path / "top"), "cluster", "check")
    assert ("n3 must not fail" in ran.out) is is_found
    assert is_found or "2 levels deep" in ran.err


@pytest.mark.parametrize("files", [{"sosreport-n1.tar": tar(SOS)}, {"scc_n1/ha.txt": HA_TXT}])
def test_directory_can_have_packed_reports(shell, tmp_path, files):
    write_files(tmp_path / "top", files)
    assert "n3 must not fail" in shell.bare("-f", str(tmp_path / "top"), "cluster", "check").out


def test_this_machine_is_not_a_report(shell):
    assert "--pacemaker" in shell.bare("-f", "/", "status").err
