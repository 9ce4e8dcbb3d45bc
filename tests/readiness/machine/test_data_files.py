"""Logs, caches and files that follow the service are not local data."""

import pytest

from pcsx.readiness.machine.data_files import FileSystems, is_data, is_searchable
from pcsx.text.mount_table import parse_mounts

MOUNTS = parse_mounts(
    [
        "/dev/sda1 / ext4 rw",
        "/dev/sda2 /var ext4 rw",
        "systemd-1 /srv/my\\040share autofs rw",
        "filer:/export /srv/my\\040share nfs4 rw",
        "/dev/drbd0 /srv/mirror xfs rw",
        "/dev/sdb /srv/disk xfs rw",
        "tank /tank zfs rw",
        "tmpfs /srv/memory tmpfs rw",
    ]
)
STORAGE = FileSystems(MOUNTS, MOUNTS[:2], moving=("/srv/disk",), has_providers=False)


@pytest.mark.parametrize(
    "path", ["/var/lib/misc/dnsmasq.leases", "/srv/blog/catalog", "/etc/dns/zones.db", "/tmpl/a"]
)
def test_written_file_is_data(path):
    assert is_data(path)


@pytest.mark.parametrize(
    "path",
    [
        "/run/shop/state",
        "/tmp/shop.db",
        "/var/cache/shop/index",
        "/var/log/shop/access",
        "/opt/shop/logs/today",
        "/opt/shop/error.log.1",
        "/opt/shop/access_log",
        "/opt/shop/shop.pid",
        "/root/.cache/shop/index",
        "/var/lib/containers/storage/db.sql",
    ],
)
def test_log_cache_or_runtime_file_is_not_data(path):
    assert not is_data(path)


def test_directories_of_the_whole_system_are_not_searched():
    assert not any(map(is_searchable, ["/", "/var/lib", "/etc/shop", "/usr/bin", "/opt/a/.git"]))
    assert all(map(is_searchable, ["/data", "/opt/shop", "/usr/local/shop", "/var/lib/shop"]))


def test_only_disks_that_stay_behind_are_local():
    for directory in ("/srv/my share", "/srv/mirror", "/srv/disk", "/srv/memory"):
        assert not STORAGE.is_local(f"{directory}/orders")
    for directory in ("/srv/disk2", "/var/lib/shop", "/tank"):
        assert STORAGE.is_local(f"{directory}/orders")


def test_dependency_may_provide_a_mount_that_is_not_mounted_at_boot():
    storage = STORAGE._replace(has_providers=True)
    assert not storage.is_local("/tank/orders")
    assert storage.is_local("/var/lib/shop/orders") and storage.is_local("/opt/orders")
