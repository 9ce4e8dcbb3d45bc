"""Only one daemon uses a state directory."""

import pytest

from pcsx.daemon.io.state_lock import lock_state_directory
from pcsx.errors import Failed


def test_second_lock_is_refused(tmp_path):
    lock_state_directory(str(tmp_path / "state"))
    with pytest.raises(Failed, match="another daemon is using"):
        lock_state_directory(str(tmp_path / "state"))
