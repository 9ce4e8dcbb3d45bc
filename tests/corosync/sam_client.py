"""A program with Debian's libsam, by ctypes. Its first instance hangs, its second stays healthy.

It needs quorum to start, and has its state in the cmap. Each instance prints its number and what
the one before has stored.
"""

import ctypes
import time

OK = 1
RESTART = 0x02
QUORUM = 0x08
CMAP = 0x10
INTERVAL_MS = 2000


def main() -> None:
    """Run under libsam until killed."""
    sam = ctypes.CDLL("libsam.so.4")
    instance = ctypes.c_uint()
    assert sam.sam_initialize(INTERVAL_MS, RESTART | QUORUM | CMAP) == OK
    assert sam.sam_register(ctypes.byref(instance)) == OK
    stored = ctypes.create_string_buffer(16)
    assert sam.sam_data_restore(stored, ctypes.c_size_t(16)) == OK
    assert sam.sam_data_store(b"kept", ctypes.c_size_t(4)) == OK
    assert sam.sam_start() == OK
    print(instance.value, stored.value.decode(), flush=True)
    while True:
        time.sleep(0.1)
        assert instance.value == 1 or sam.sam_hc_send() == OK


if __name__ == "__main__":
    main()
