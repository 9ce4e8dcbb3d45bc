"""api_rate.py cib|attrd SECONDS LABEL: changes per second by one client of Pacemaker's C library.

Keeps one connection (the command-line tools pay for a process and a connection each change); the
struct offsets are those of 2.1.5 on a 64-bit machine. Prints how many changes were acknowledged.
"""

import sys
import time
from ctypes import CDLL, CFUNCTYPE, POINTER, byref, c_char_p, c_int, c_uint32, c_void_p, cast

kind = sys.argv[1]
seconds = float(sys.argv[2])
label = sys.argv[3]
common = CDLL("libcrmcommon.so.34")
n = 0
if kind == "cib":
    lib = CDLL("libcib.so.27")
    lib.cib_new.restype = c_void_p
    common.string2xml.restype = c_void_p
    common.string2xml.argtypes = [c_char_p]
    common.free_xml.argtypes = [c_void_p]
    cib = lib.cib_new()
    cmds = cast(cib + 56, POINTER(c_void_p))[0]

    def call(i, *t):
        return CFUNCTYPE(c_int, c_void_p, *t)(cast(cmds, POINTER(c_void_p))[i])

    rc = call(0, c_char_p, c_int)(cib, b"rate", 0)
    if rc:
        sys.exit(f"signon: {rc}")
    modify = call(22, c_char_p, c_void_p, c_int)

    def change(i):
        x = common.string2xml(
            f"<crm_config><cluster_property_set id='ps'><nvpair id='z{label}' name='z{label}'"
            f" value='{i}'/></cluster_property_set></crm_config>".encode()
        )
        rc = modify(cib, b"crm_config", x, 0x1000 | 0x8)  # cib_sync_call, cib_can_create
        common.free_xml(x)
        return rc
else:
    api = c_void_p()
    common.pcmk_new_ipc_api(byref(api), 0)  # pcmk_ipc_attrd
    rc = common.pcmk_connect_ipc(api, 2)
    if rc:
        sys.exit(f"connect: {rc}")
    common.pcmk__attrd_api_update.argtypes = [c_void_p] + [c_char_p] * 6 + [c_uint32]

    def change(i):
        return common.pcmk__attrd_api_update(
            api, None, f"z{label}".encode(), str(i).encode(), None, None, None, 1 << 3
        )  # pcmk__node_attr_value


end = time.time() + seconds
while time.time() < end:
    rc = change(n)
    if rc:
        sys.exit(f"change {n}: {rc}")
    n += 1
print(n)
