"""A key-value server whose reads are local. n1 always leads, and sends each write to the others.

It is no Raft. With --hasty, n1 acknowledges a write that reached no other node, and forgets it.
"""

import json
import socket
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

name, address, peers, *flags = sys.argv[1:]
data: dict[str, str] = {}
lock = threading.Lock()


def follow() -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as own:
        own.bind((address, 7000))
        while True:
            message, leader = own.recvfrom(1 << 16)
            data.update(json.loads(message))
            own.sendto(b"ok", leader)


def write(key: str, value: str) -> bool:
    with lock, socket.socket(type=socket.SOCK_DGRAM) as own:
        own.settimeout(0.05)
        for peer in peers.split():
            own.sendto(json.dumps(data | {key: value}).encode(), (peer, 7000))
        try:
            own.recv(2)
        except OSError:
            if "--hasty" in flags:
                return True
            data[key] = value
            return False
        data[key] = value
        return True


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        pass

    def respond(self, status: int, body: object) -> None:
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def do_GET(self) -> None:
        self.respond(200, {"leads": name == "n1", "leader": "n1", "value": data.get(self.path)})

    def do_PUT(self) -> None:
        value = self.rfile.read(int(self.headers["Content-Length"])).decode()
        if not value:  # The client gave up after the headers.
            return
        self.respond(421 if name != "n1" else 200 if write(self.path, value) else 503, {})


threading.Thread(target=follow, daemon=True).start()
ThreadingHTTPServer.request_queue_size = 64
ThreadingHTTPServer((address, 8000), Handler).serve_forever()
