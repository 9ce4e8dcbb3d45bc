"""Only an old bootstrap key at the default path is deleted."""

import time

from pcsx.daemon.io import key_expiry
from pcsx.daemon.io.key_expiry import LIFETIME_S, delete_bootstrap_key


def test_key_at_the_default_path_is_deleted_after_a_day(tmp_path, monkeypatch):
    key = tmp_path / "bootstrap.key"
    key.touch()
    assert not delete_bootstrap_key(str(key)), "somebody has chosen this path"

    monkeypatch.setattr(key_expiry, "BOOTSTRAP_KEY", str(key))
    assert not delete_bootstrap_key(str(key), age_min_s=LIFETIME_S)
    assert key.exists()

    tomorrow_s = time.time() + LIFETIME_S + 1
    monkeypatch.setattr("time.time", lambda: tomorrow_s)
    assert delete_bootstrap_key(str(key), age_min_s=LIFETIME_S)
    assert not key.exists()
