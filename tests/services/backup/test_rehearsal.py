"""A copy under another name cannot reach what belongs to the original."""

from pcsx.apps.keys import Table
from pcsx.common.app_environment import META, list_unit_settings
from pcsx.services.app.build import AppSpec
from pcsx.shell.services.backup.rehearsal import list_copy_texts

SANDBOX = "/var/lib/pcsx-sandboxes/test"


def test_copy_has_no_network_and_sees_its_own_data_and_files():
    files = Table({"/etc/shop.conf": "shop.conf"})
    original = AppSpec(id="shop", command="/serve", directories=("/srv/shop",), files=files)
    texts = {name: text for name, text in list_copy_texts(original, "test").items() if text}
    copy = AppSpec.from_values({**AppSpec.parse_texts(texts), "id": "test", "command": "/serve"})

    assert copy.listed_directories == [f"{SANDBOX}/srv/shop"] and not copy.backup_entries
    assert {
        "PrivateNetwork=yes",
        "ProtectSystem=strict",
        f"BindPaths={SANDBOX}/srv/shop:/srv/shop",
        f"BindPaths={SANDBOX}/etc/shop.conf:/etc/shop.conf",
    } <= {*list_unit_settings(copy.environment_meta[META], "/run/pcsx")}
