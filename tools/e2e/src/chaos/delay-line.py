"""Returns each frame that a TAP device receives to it after a constant delay. Usage: delay-line.py DEVICE MS"""
import collections
import fcntl
import os
import select
import struct
import sys
import time

TUNSETIFF, IFF_TAP, IFF_NO_PI = 0x400454CA, 0x0002, 0x1000

tap = os.open("/dev/net/tun", os.O_RDWR)
fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", sys.argv[1].encode(), IFF_TAP | IFF_NO_PI))
delay_seconds = float(sys.argv[2]) / 1000
queue = collections.deque()
while True:
    timeout = max(0, queue[0][0] - time.monotonic()) if queue else None
    if select.select([tap], [], [], timeout)[0]:
        queue.append((time.monotonic() + delay_seconds, os.read(tap, 65536)))
    while queue and queue[0][0] <= time.monotonic():
        os.write(tap, queue.popleft()[1])
