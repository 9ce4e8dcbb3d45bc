"""The UDP socket through which the kernel receives a mirror's ESP packets.

Many clouds and firewalls drop ESP itself, but carry UDP. The kernel unwraps such packets only while
a socket is bound to their port. A `sleep` process holds it, so the link outlasts the daemon.
"""

import contextlib
import glob
import os
import signal
import socket
import subprocess
import time
from typing import Final

from pcsx.services.ocf.files import read_exactly
from pcsx.system.process_state import (
    is_alive,
)

from .ipsec import UDP_ENCAP_ESPINUDP, family_of

_UDP_ENCAP: Final = 100
_VOLUME_VARIABLE: Final = "PCSX_VOLUME"
_ENDPOINT_VARIABLE: Final = "PCSX_VOLUME_ENDPOINT"
_EXIT_WAIT_S: Final = 5
_EXIT_POLL_S: Final = 0.005


def hold_socket(volume: str, address: bytes, port: int, last_holder: int) -> int:
    """Have a process hold the socket, and return its ID. Raise `OSError`."""
    family = family_of(address)
    host = socket.inet_ntop(family, address)
    marks = {_VOLUME_VARIABLE: volume, _ENDPOINT_VARIABLE: f"{host} {port}"}
    if _has_marks(last_holder, marks):
        return last_holder

    release_socket(volume)
    with socket.socket(family, socket.SOCK_DGRAM) as receiver:
        receiver.setsockopt(socket.IPPROTO_UDP, _UDP_ENCAP, UDP_ENCAP_ESPINUDP)
        receiver.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 0)  # nobody reads what is not ESP
        receiver.bind((host, port))
        holder = subprocess.Popen(
            ("sleep", "infinity"),
            stdin=receiver.fileno(),
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            cwd="/",
            env={"PATH": os.environ.get("PATH", os.defpath), **marks},
            start_new_session=True,
        )

    # Killing it would free no memory, and would cost the volume its second copy.
    with contextlib.suppress(OSError), open(f"/proc/{holder.pid}/oom_score_adj", "w") as file:
        file.write("-1000")
    holder.returncode = 0  # nobody waits for it
    return holder.pid


def release_socket(volume: str) -> None:
    """End the process that holds the socket of *volume*, if there is one."""
    for path in glob.glob("/proc/[0-9]*"):
        pid = int(os.path.basename(path))
        if not _has_marks(pid, {_VOLUME_VARIABLE: volume}):
            continue

        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)

        # The port is in use until the process has exited.
        deadline_s = time.monotonic() + _EXIT_WAIT_S
        while is_alive(pid) and time.monotonic() < deadline_s:
            time.sleep(_EXIT_POLL_S)


def _has_marks(pid: int, marks: dict[str, str]) -> bool:
    try:
        # Reading the environment of any process would hang on one that waits for a frozen disk.
        if read_exactly(f"/proc/{pid}/comm") != "sleep\n":
            return False
        if os.stat(f"/proc/{pid}").st_uid != os.geteuid():
            return False
        variables = read_exactly(f"/proc/{pid}/environ").split("\0")
    except FileNotFoundError, ProcessLookupError:
        return False
    return all(f"{name}={value}" in variables for name, value in marks.items())
