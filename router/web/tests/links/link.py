"""An emulated IP link from this network namespace to a new one, which `nsenter --net --target PID` enters.

    link.py NAME SERVER_ADDRESS CLIENT_ADDRESS

Each direction is a drop-tail queue, a rate limit, random loss and a delay, between two TUN devices, so the kernel needs
no netem. Each line of JSON on stdin sets the shape of both directions, or keeps it if it is `null`. The response is a
line with the counters. The link ends with stdin.
"""

import ctypes
import fcntl
import json
import os
import random
import select
import struct
import subprocess
import sys
import time
from collections import deque
from dataclasses import dataclass

TUNSETIFF = 0x400454CA
IFF_TUN_NO_PI = 0x1001
CLONE_NEWNET = 0x40000000
QUEUE_BYTES = 60_000


@dataclass(frozen=True)
class Shape:
    kbps: float
    rtt_ms: float
    loss: float


class Direction:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.queue: deque[bytes] = deque()
        self.queued_bytes = 0
        # When the first packet of the queue began to be transmitted.
        self.started_s = 0.0
        self.in_flight: deque[tuple[float, bytes]] = deque()
        self.counters = {"sent_bytes": 0, "delivered_bytes": 0, "overflowed_bytes": 0}

    def push(self, now_s: float, packet: bytes) -> None:
        self.counters["sent_bytes"] += len(packet)
        if self.queued_bytes + len(packet) > QUEUE_BYTES:
            self.counters["overflowed_bytes"] += len(packet)
            return
        if not self.queue:
            self.started_s = now_s
        self.queue.append(packet)
        self.queued_bytes += len(packet)

    def transmitted_s(self, shape: Shape) -> float:
        return self.started_s + len(self.queue[0]) * 8 / (shape.kbps * 1_000)

    def pop_due(self, now_s: float, shape: Shape) -> list[bytes]:
        while self.queue and self.transmitted_s(shape) <= now_s:
            self.started_s = self.transmitted_s(shape)
            packet = self.queue.popleft()
            self.queued_bytes -= len(packet)
            if self.random.random() >= shape.loss:
                self.in_flight.append((self.started_s + shape.rtt_ms / 2_000, packet))
        due = []
        while self.in_flight and self.in_flight[0][0] <= now_s:
            due.append(self.in_flight.popleft()[1])
        self.counters["delivered_bytes"] += sum(map(len, due))
        return due

    def next_due_s(self, now_s: float, shape: Shape) -> float:
        if self.in_flight:
            return self.in_flight[0][0]
        return self.transmitted_s(shape) + shape.rtt_ms / 2_000 if self.queue else now_s + 1


def ip(arguments: str) -> None:
    subprocess.run(["ip", *arguments.split()], check=True)


def open_tun(name: str) -> int:
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN_NO_PI))
    # The kernel must not drop a burst before it is counted.
    ip(f"link set {name} txqueuelen 10000 up")
    return device


def relay(server: int, client: int) -> None:
    down = Direction(seed=1)
    up = Direction(seed=2)
    shape = Shape(kbps=1_000, rtt_ms=0, loss=0)
    while True:
        now_s = time.monotonic()
        wait_s = min(down.next_due_s(now_s, shape), up.next_due_s(now_s, shape)) - now_s
        readable, _, _ = select.select([server, client, sys.stdin.fileno()], [], [], max(0, wait_s))
        now_s = time.monotonic()
        for source, direction, target in ((server, down, client), (client, up, server)):
            for packet in direction.pop_due(now_s, shape):
                os.write(target, packet)
            if source in readable:
                direction.push(now_s, os.read(source, 2_048))
        if sys.stdin.fileno() in readable:
            if not (line := sys.stdin.readline()):
                return
            if fields := json.loads(line):
                shape = Shape(**fields)
            print(json.dumps({"down": down.counters, "up": up.counters}), flush=True)


def main(name: str, server_address: str, client_address: str) -> None:
    if os.environ.get("RUSHROOM_NETNS") != "1":
        sys.exit("link.py adds a route, so run it in a network namespace (.ci/netns)")
    server = open_tun(name)
    ip(f"route add {client_address} dev {name} src {server_address}")
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot create a network namespace")
    client = open_tun("eth0")
    ip("link set lo up")
    ip(f"address add {client_address}/32 dev eth0")
    ip(f"route add {server_address} dev eth0")
    relay(server, client)


if __name__ == "__main__":
    main(*sys.argv[1:])
