"""What the write probe of a Filesystem resource reports."""

import pytest

from pcsx.common.health import Condition
from pcsx.services.filesystem import adapter
from pcsx.services.filesystem.probe import WriteProbe, WriteState
from pcsx.services.ocf.instance import ObservedInstance


@pytest.fixture
def observe(tmp_path, monkeypatch):
    monkeypatch.setenv("PCSX_RUN_DIR", str(tmp_path))
    monkeypatch.setenv("OCF_RESOURCE_INSTANCE", "fs")

    def call(state, directory="/proc/", options=""):
        monkeypatch.setattr(adapter, "probe_writes", lambda *_, **__: WriteProbe(state))
        params = {"directory": directory, "options": options}
        health = adapter.observe(ObservedInstance(params, is_promoted=False, timeout_s=1))
        return health.severity, Condition.NEEDS_REMOUNT in health.conditions

    return call


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        (WriteState.WRITABLE, ("", False)),
        (WriteState.DEAD, ("critical", True)),
        (WriteState.READ_ONLY, ("critical", True)),
        (WriteState.FULL, ("critical", False)),
        (WriteState.NO_ANSWER, ("warning", False)),
    ],
)
def test_only_a_dead_or_read_only_file_system_is_mounted_again(observe, state, expected):
    assert observe(state) == expected


def test_mount_that_is_configured_as_read_only_is_healthy(observe):
    assert observe(WriteState.READ_ONLY, options="noatime,ro") == ("", False)
    assert observe(WriteState.READ_ONLY, options="errors=remount-ro") == ("critical", True)


def test_directory_without_a_mount_is_not_probed(observe, tmp_path):
    assert observe(WriteState.DEAD, directory=str(tmp_path)) == ("", False)
