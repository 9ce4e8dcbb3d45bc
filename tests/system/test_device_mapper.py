"""Finding a device while others come and go."""

import errno
import os

import pytest

from pcsx.system import device_mapper


@pytest.mark.parametrize("code", [errno.ENOENT, errno.ENODEV, errno.EINVAL])
def test_device_is_found_while_another_is_being_removed(monkeypatch, code):
    def read(path):
        if path.startswith("dm-0"):
            raise OSError(code, os.strerror(code))
        return {"dm-1/dm/name": "shop", "dm-1/dev": "254:1"}[path]

    monkeypatch.setattr(device_mapper.glob, "glob", lambda _: ["dm-0", "dm-1"])
    monkeypatch.setattr(device_mapper, "_read", read)
    assert device_mapper.find_number("shop") == os.makedev(254, 1)
