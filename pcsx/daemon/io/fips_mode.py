"""Whether this machine is in FIPS mode, and which cipher suites it can use."""

from functools import cache
from pathlib import Path
from typing import Final

from pcsx.ring.cipher_suites import CipherSuites
from pcsx.ring.transport.primitives import find_usable_suites

KERNEL_FLAG: Final = Path("/proc/sys/crypto/fips_enabled")


@cache
def usable_suites() -> CipherSuites:
    """Return the suites that work here, in FIPS mode `fips` first; raise `Failed` if none does.

    A kernel in FIPS mode only changes the order. Its libraries may still provide the default suite,
    and a node that has always used it must stay in its cluster.
    """
    try:
        is_kernel_fips = KERNEL_FLAG.read_bytes().strip() == b"1"
    except OSError:
        is_kernel_fips = False
    return find_usable_suites(prefers_fips=is_kernel_fips)
