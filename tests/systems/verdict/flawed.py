#!/usr/bin/env python3
"""A key-value server with flaws that a test switches on by files in a node's data directory.

n1 always leads and has the data; the other nodes ask it. It is no Raft.

no-status    /state fails
names-n3     /state names n3 as the leader
no-reads     reads of the workload's keys fail
panics       the node exits with a traceback at its next request
no-replica   local reads find nothing
sealed       after its next start, the node answers every request with 503
one-write    after its next start, n1 takes one write and then no more
"""

import json
import os
import sys
import traceback
import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

name, directory, address, leader = sys.argv[1:]
flaws_at_start = {path.name for path in Path(directory).iterdir()}
data = {}
print(f"{name} is starting", flush=True)


def has(flaw):
    return (Path(directory) / flaw).exists()


def ask_leader(path, body):
    try:
        with urllib.request.urlopen(f"http://{leader}{path}", data=body) as response:
            return response.status, response.read()
    except urllib.error.HTTPError as error:
        return error.code, b""
    except OSError:
        return 503, b""


def respond(path, body):
    if has("panics") and "panics" not in flaws_at_start:
        try:
            raise IndexError("entry 7 is not in the log")
        except IndexError:
            print(traceback.format_exc(), end="", file=sys.stderr, flush=True)
            os._exit(70)
    if "sealed" in flaws_at_start:
        return 503, b""
    if path == "/state":
        named = "n3" if has("names-n3") else "n1"
        state = json.dumps({"leads": name == named, "leader": named}).encode()
        return (500, b"") if has("no-status") else (200, state)
    if path.startswith("/local/"):
        return (404, b"") if has("no-replica") else respond(path.removeprefix("/local"), None)
    if name != "n1":
        return ask_leader(path, body)
    if body is None:
        if has("no-reads") and "probe" not in path:
            return 503, b""
        return (200, data[path]) if path in data else (404, b"")
    if "one-write" in flaws_at_start and ("probe" not in path or data):
        return 503, b""
    data[path] = body
    return 200, b""


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_GET(self):
        length = self.headers["Content-Length"]
        status, body = respond(self.path, self.rfile.read(int(length)) if length else None)
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        self.do_GET()


ThreadingHTTPServer.request_queue_size = 64
ThreadingHTTPServer((address, 8000), Handler).serve_forever()
