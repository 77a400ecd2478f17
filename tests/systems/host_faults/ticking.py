"""A register on one node that accepts writes only while it ticks. MODE is how it waits for that.

ticking.py ADDRESS PORT PEER_PORT MODE
"""

import ctypes
import os
import select
import socket
import socketserver
import struct
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler

address, port, peer, mode = sys.argv[1:]
libc = ctypes.CDLL(None)
values, ticked = {}, threading.Condition()


def in_100_ms(clock):
    return struct.pack("qq", *divmod(time.clock_gettime_ns(clock) + 100_000_000, 10**9))


def tick(pipe):
    """Runs in a process of its own, where no other thread reads the clock."""
    never, timer = ctypes.create_string_buffer(32), libc.timerfd_create(time.CLOCK_REALTIME, 0)
    libc.sem_init(never, 0, 0)
    start = time.time_ns()  # Read once, so that a jump between two waits stops it, too.
    for n in range(1, 10**9):
        if mode == "wall-wait":  # A bug: it stands still when the wall clock is set back.
            libc.sem_timedwait(never, struct.pack("qq", *divmod(start + n * 100_000_000, 10**9)))
        elif mode == "wall-timer":
            libc.timerfd_settime(timer, 1, bytes(16) + in_100_ms(time.CLOCK_REALTIME), None)
            os.read(timer, 8)
        elif n % 15 == 0:  # Correct, and after many other system calls.
            libc.sem_clockwait(never, time.CLOCK_MONOTONIC, in_100_ms(time.CLOCK_MONOTONIC))
        else:
            for _ in range(200):
                time.monotonic()
            select.select([], [], [], 0.1)
        os.write(pipe, b".")


def follow(pipe):
    while os.read(pipe, 1):
        with ticked:
            ticked.notify_all()


class Handler(BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1

    def respond(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        found = self.path in values or self.path == "/state"
        self.respond(200 if found else 404, values.get(self.path, b""))

    def do_POST(self):
        value = self.rfile.read(int(self.headers["Content-Length"]))
        with ticked:
            ticked.wait()
            values[self.path] = value
        self.respond(204)


reading, writing = os.pipe()
if os.fork() == 0:
    tick(writing)
threading.Thread(target=follow, args=[reading], daemon=True).start()
listener = socket.create_server((address, int(peer)))
socketserver.ThreadingTCPServer((address, int(port)), Handler).serve_forever()
