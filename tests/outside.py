"""Other projects' data, which the repository does not hold. CONTRIBUTING.md says where to get it.

`PCSX_TEST_DATA` names the folder. A test that needs a missing part is skipped with that reason.
"""

import os
from pathlib import Path
from typing import Final

import pytest

DATA: Final = Path(os.environ.get("PCSX_TEST_DATA") or Path(__file__).parents[2] / "shared")
SCHEDULER_CASES: Final = DATA / "conformance/scheduler"
NOISE_VECTORS: Final = DATA / "conformance/noise/cacophony.json"
PEER_CHECKOUTS: Final = DATA / "peers"
SELINUX_POLICIES: Final = DATA / "selinux"


def _needs(path: Path, what: str) -> pytest.MarkDecorator:
    reason = f"needs {what}: see PCSX_TEST_DATA in CONTRIBUTING.md"
    return pytest.mark.skipif(not path.exists(), reason=reason)


needs_scheduler_cases: Final = _needs(SCHEDULER_CASES, "Pacemaker's scheduler cases")
needs_noise_vectors: Final = _needs(NOISE_VECTORS, "the test vectors of Noise")
