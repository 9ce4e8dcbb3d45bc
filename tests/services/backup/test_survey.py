"""A volume restarts for its backups only if release 0.7.0 has mounted it."""

from types import SimpleNamespace

import pytest

from pcsx.apps.keys import Table
from pcsx.services.app.build import AppSpec
from pcsx.shell.services.backup.survey import resolve_backup


@pytest.mark.parametrize(
    ("source", "backup", "restarts"),
    [
        ("/dev/drbd100", Table({"to": "/vault"}), True),
        ("/dev/drbd100", "none", False),
        ("/dev/drbd101", Table({"to": "/vault"}), False),
        ("/dev/drbd-pcsx/pcsx-volume-shop.0", Table({"to": "/vault"}), False),
    ],
)
def test_only_a_volume_without_a_mapping_is_remounted(source, backup, restarts):
    node = SimpleNamespace(lines=lambda _: [f"{source} /srv/shop ext4 rw 0 0"])
    site = SimpleNamespace(nodes=[node], findings=[], configured=SimpleNamespace(has=bool))
    spec = AppSpec(id="shop", command="/serve", backup=backup, present_volume={"minor": "100"})

    assert ("snapshots" in resolve_backup(spec, site).request_volume()) == restarts
    assert len(site.findings) == restarts
