"""A long cable between two interfaces: delay.py FILE ONE OTHER. FILE has the milliseconds."""

import select
import socket
import sys
import time
from collections import deque
from pathlib import Path

SOL_PACKET = 263
# Keeps the marks of checksums and segments that the sender has left to its network card.
PACKET_VNET_HDR = 15
PACKET_IGNORE_OUTGOING = 23
SO_RCVBUFFORCE = 33
EVERY_PROTOCOL = 3


def end(interface: str) -> socket.socket:
    opened = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    opened.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
    opened.setsockopt(SOL_PACKET, PACKET_IGNORE_OUTGOING, 1)
    opened.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 1 << 24)
    opened.bind((interface, EVERY_PROTOCOL))
    return opened


def relay(setting: Path, one: socket.socket, other: socket.socket) -> None:
    under_way: deque[tuple[float, socket.socket, bytes]] = deque()
    delay, next_look = 0.0, 0.0
    while True:
        now = time.monotonic()
        if now >= next_look:
            delay, next_look = float(setting.read_text() or delay * 1000) / 1000, now + 0.2
        wait = max(0.0, under_way[0][0] - now) if under_way else 0.2
        try:
            for source in select.select([one, other], [], [], wait)[0]:
                target = other if source is one else one
                under_way.append((time.monotonic() + delay, target, source.recv(1 << 17)))
            while under_way and under_way[0][0] <= time.monotonic():
                _, target, frame = under_way.popleft()
                target.send(frame)
        except OSError:
            # The machine at one end is off, so the frame is lost.
            continue


if __name__ == "__main__":
    relay(Path(sys.argv[1]), end(sys.argv[2]), end(sys.argv[3]))
