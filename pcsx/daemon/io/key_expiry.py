"""Deletes the bootstrap key once it has served its purpose.

Whoever has the key gets root on any machine that waits to join with it. A key at another path than
the default one is left alone, because somebody has chosen to manage it there.
"""

import os
import time
from typing import Final

from pcsx.daemon.settings import BOOTSTRAP_KEY

LIFETIME_S: Final = 24 * 3600
"""How long a node of a cluster keeps the key, for a setup to be repeated or a remote node added."""
CHECK_S: Final = 3600


def delete_bootstrap_key(path: str, *, age_min_s: float = 0) -> bool:
    """Delete the key in *path* if it was installed long enough ago; return whether it was."""
    if path != BOOTSTRAP_KEY:
        return False

    try:
        # A copy can keep its modification time, but not this one.
        if age_min_s and time.time() - os.lstat(path).st_ctime < age_min_s:
            return False
        os.unlink(path)
    except OSError:  # it is gone, or /etc is read-only, and then `cluster check` reports it
        return False
    return True
