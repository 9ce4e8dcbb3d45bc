"""Ask for an address every 10 ms by ICMP and ARP, until SIGTERM; then print what came.

`probe.py ADDRESS [DEVICE]`; ARP questions leave by that device, eth0 if none is named.

Lines `echo MOMENT ANSWERED` and `arp MOMENT HARDWARE_ADDRESS`. An echo counts as answered if the
answer to that very number came within 0.5 s. The question by ARP goes to everybody, so that two
machines with one address both answer.
"""

import contextlib
import os
import select
import signal
import socket
import struct
import sys
import time

STEP_S = 0.01


def checksum(data: bytes) -> int:
    total = sum(struct.unpack(f"!{len(data) // 2}H", data))
    total = (total & 0xFFFF) + (total >> 16)
    return ~(total + (total >> 16)) & 0xFFFF


def main(address: str, device: str = "eth0") -> None:
    ended: list[int] = []
    signal.signal(signal.SIGTERM, lambda *_: ended.append(1))
    echo = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
    arp = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(0x0806))
    arp.bind((device, 0x0806))
    for each in (echo, arp):
        each.setblocking(False)
    mine = arp.getsockname()[4]
    ours = socket.inet_aton("10.79.0.250")
    target = socket.inet_aton(address)
    question = b"\xff" * 6 + mine + struct.pack("!HHHBBH", 0x0806, 1, 0x0800, 6, 4, 1)
    question += mine + ours + bytes(6) + target
    ident = os.getpid() & 0xFFFF
    sent: list[list[float]] = []
    claims: list[tuple[float, str]] = []
    due = time.monotonic()
    while not ended:
        number = len(sent)
        head = struct.pack("!BBHHH", 8, 0, 0, ident, number & 0xFFFF)
        head = struct.pack("!BBHHH", 8, 0, checksum(head), ident, number & 0xFFFF)
        for send in (lambda h=head: echo.sendto(h, (address, 0)), lambda: arp.send(question)):
            with contextlib.suppress(OSError):  # no way there counts as unanswered
                send()
        sent.append([time.time(), 0])
        due += STEP_S
        while (left := due - time.monotonic()) > 0:
            ready, _, _ = select.select([echo, arp], [], [], left)
            for each in ready:
                try:
                    data = each.recv(2048)
                except OSError:
                    continue
                if each is echo:
                    take_echo(data, ident, sent)
                elif data[20:22] == b"\x00\x02" and data[28:32] == target:
                    claims.append((time.time(), data[22:28].hex(":")))
    for moment, answered in sent:
        print(f"echo {moment:.6f} {answered:.0f}")
    for moment, hardware in claims:
        print(f"arp {moment:.6f} {hardware}")


def take_echo(data: bytes, ident: int, sent: list[list[float]]) -> None:
    start = (data[0] & 15) * 4
    if data[start] != 0 or struct.unpack("!H", data[start + 4 : start + 6])[0] != ident:
        return
    low = struct.unpack("!H", data[start + 6 : start + 8])[0]
    number = len(sent) - 1 - ((len(sent) - 1 - low) & 0xFFFF)
    if number >= 0 and time.time() - sent[number][0] < 0.5:
        sent[number][1] = 1


if __name__ == "__main__":
    main(*sys.argv[1:])
