"""probe.py IP STEP: one ICMP echo each STEP seconds until SIGTERM, then "send_time answered" lines.

A reply counts for the request of its own sequence number if it comes within 0.5 s.
"""

import contextlib
import os
import select
import signal
import socket
import struct
import sys
import time

ip = sys.argv[1]
step = float(sys.argv[2])
s = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
s.setblocking(False)
ident = os.getpid() & 0xFFFF
sent = []
stop = []
signal.signal(signal.SIGTERM, lambda *a: stop.append(1))


def packet(seq):
    h = struct.pack("!BBHHH", 8, 0, 0, ident, seq & 0xFFFF)
    c = sum(struct.unpack("!4H", h))
    c = ~((c & 0xFFFF) + (c >> 16)) & 0xFFFF
    return struct.pack("!BBHHH", 8, 0, c, ident, seq & 0xFFFF)


nxt = time.monotonic()
while not stop:
    with contextlib.suppress(OSError):
        s.sendto(packet(len(sent)), (ip, 0))
    sent.append([time.time(), 0])
    nxt += step
    while (left := nxt - time.monotonic()) > 0:
        try:
            r, _, _ = select.select([s], [], [], left)
        except InterruptedError:
            break
        while r:
            try:
                d = s.recv(2048)
            except OSError:
                break
            o = (d[0] & 15) * 4
            if d[o] == 0 and struct.unpack("!H", d[o + 4 : o + 6])[0] == ident:
                seq = struct.unpack("!H", d[o + 6 : o + 8])[0]
                base = len(sent) - 1
                seq = base - ((base - seq) & 0xFFFF)
                if seq >= 0 and time.time() - sent[seq][0] < 0.5:
                    sent[seq][1] = 1
print("\n".join(f"{t:.6f} {a}" for t, a in sent))
