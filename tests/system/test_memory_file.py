"""Files in memory."""

import os

import pytest

from pcsx.system.memory_file import memory_file


@pytest.mark.parametrize("is_missing", [False, True])
def test_a_file_in_memory_keeps_what_is_written_and_has_no_name(monkeypatch, is_missing):
    if is_missing:
        monkeypatch.delattr(os, "memfd_create", raising=False)
    fd = memory_file("test")
    try:
        os.write(fd, b"secret")
        assert os.pread(fd, 100, 0) == b"secret"
        assert os.fstat(fd).st_nlink == 0 and not os.get_inheritable(fd)
    finally:
        os.close(fd)
