"""Scripted peers for `raftq exec -- python3 SCRIPT`: one process each, on loopback.

The script decides every message, so the right verdict is known. It asserts nothing:
the exit code is raftq's. With the argument `control` a script leaves out the one detail
that it is about. An input that raftq refuses gives exit code 4.
"""

import http.client
import itertools
import json
import multiprocessing
import os
import socket
import ssl
import struct
import sys
import time

CONTROL = "control" in sys.argv[1:]
names = itertools.count()


def api(url, method, path, body=None):
    connection = http.client.HTTPConnection(url.split("//")[1].rstrip("/"), timeout=60)
    connection.request(
        method, path, body and json.dumps(body), {"Content-Type": "application/json"}
    )
    response = connection.getresponse()
    answer = json.load(response)
    if response.status != 200:
        print("refused:", answer)
        sys.exit(4)
    return answer


def attach(nodes, protocol, **other_addresses):
    peers = {node.name: f"{node.host}:7000" for node in nodes} | other_addresses
    return api(
        os.environ["RAFTQ_URL"], "POST", "/v1/clusters", {"nodes": peers, "protocol": protocol}
    )["url"]


def serve(host, pipe):
    listener, sockets = socket.create_server((host, 7000)), {}
    while True:
        order, name, value = pipe.recv()
        if order == "dial":
            sockets[name] = socket.create_connection((value, 7000), 20, (host, 0))
        elif order == "accept":
            sockets[name] = listener.accept()[0]
        elif order == "tls":  # without certificates, to need no files
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if value else ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            context.maximum_version = ssl.TLSVersion.TLSv1_2
            context.set_ciphers("AECDH:@SECLEVEL=0")
            sockets[name] = context.wrap_socket(sockets[name], server_side=value)
        elif order == "logged tls":  # with own.pem and keys.log of the working directory
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if value else ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            context.load_cert_chain("own.pem")
            context.keylog_filename = "keys.log"
            sockets[name] = context.wrap_socket(sockets[name], server_side=value)
        elif order == "write":
            sockets[name].sendall(value)
        elif order == "read":
            while value:
                value -= len(sockets[name].recv(value)) or value
        elif order == "close":
            sockets.pop(name).close()
        pipe.send(None)


def together(*orders):
    for node, *order in orders:
        node.pipe.send(order)
    for node, *_ in orders:
        node.pipe.recv()


class Node:
    def __init__(self, number):
        self.name, self.host = f"n{number}", f"127.0.0.{number + 1}"
        self.pipe, theirs = multiprocessing.Pipe()
        multiprocessing.get_context("fork").Process(
            target=serve, args=(self.host, theirs), daemon=True
        ).start()
        together((self, "nothing", None, None))


def cluster(size=3):
    return [Node(number) for number in range(1, size + 1)]


class Lines:
    """A connection from `a` to `b` with JSON lines."""

    def __init__(self, a, b, tls=False):
        self.a, self.b, self.name, self.stream = a, b, next(names), -1
        together((a, "dial", self.name, b.host), (b, "accept", self.name, None))
        if tls:
            together((a, "tls", self.name, False), (b, "tls", self.name, True))

    def exchange(self, there, back):
        for one, other, data in (self.a, self.b, there), (self.b, self.a, back):
            together((one, "write", self.name, data), (other, "read", self.name, len(data)))
        time.sleep(0.01)
        return self

    def call(self, request, answer):
        return self.exchange(*(json.dumps(it).encode() + b"\n" for it in (request, answer)))

    def close(self):
        together((self.a, "close", self.name, None), (self.b, "close", self.name, None))


class Http(Lines):
    def call(self, path, request, answer):
        def message(head, body):
            text = json.dumps(body)
            return f"{head}\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode()

        return self.exchange(
            message(f"POST {path} HTTP/1.1\r\nHost: peer", request),
            message("HTTP/1.1 200 OK", answer),
        )


class Grpc(Lines):
    def call(self, path, request, answer):
        def frame(kind, flags, stream, data=b""):
            return struct.pack(">IBBI", len(data), kind, flags, stream)[1:] + data

        def data(flags, body):
            return frame(0, flags, self.stream, struct.pack(">BI", 0, len(body)) + body)

        if self.stream < 0:
            self.exchange(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0), frame(4, 0, 0))
        self.stream += 2
        grpc = b"\x0f\x10\x10application/grpc"
        head = b"\x83\x86\x04" + bytes([len(path)]) + path.encode() + grpc
        done = frame(1, 5, self.stream, b"\x00\x0bgrpc-status\x010")
        return self.exchange(
            frame(1, 4, self.stream, head) + data(1, request),
            frame(1, 4, self.stream, b"\x88" + grpc) + data(0, answer) + done,
        )


def varint(n):
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def pb(*fields):
    """Protobuf with the fields 1, 2, 3 and so on: numbers, bytes, or lists of them."""
    out = b""
    for number, field in enumerate(fields, 1):
        for it in field if isinstance(field, list) else [field]:
            if isinstance(it, bytes):
                out += varint(number << 3 | 2) + varint(len(it)) + it
            elif it:
                out += varint(number << 3) + varint(it % 2**64)
    return out


# An ordinary Raft in JSON lines, and its description.
def vote(term, node, last=(0, 0)):
    return {
        "type": "vote",
        "term": term,
        "id": node.name,
        "lastIndex": last[0],
        "lastTerm": last[1],
    }


def voted(term):
    return {"type": "voted", "term": term, "ok": True}


def append(term, node, previous=(0, 0), commands=(), commit=0):
    return {
        "type": "append",
        "term": term,
        "id": node.name,
        "prevIndex": previous[0],
        "prevTerm": previous[1],
        "commit": commit,
        "entries": [{"term": term, "command": it} for it in commands],
    }


def appended(term):
    return {"type": "appended", "term": term, "ok": True}


FIELDS = {
    "all": {"term": "term"},
    "vote_request": {"from": "id", "last": {"index": "lastIndex", "term": "lastTerm"}},
    "vote_answer": {"granted": "ok"},
    "append_entries": {
        "from": "id",
        "previous": {"index": "prevIndex", "term": "prevTerm"},
        "commit": "commit",
        "entries": {"each": "entries", "term": "term", "hash": "command"},
    },
    "append_answer": {"granted": "ok"},
}
KINDS = {
    "vote": "vote_request",
    "voted": "vote_answer",
    "append": "append_entries",
    "appended": "append_answer",
}
LINES = {"framing": "json-lines", "kind": {"field": "type", "values": KINDS}, **FIELDS}
# The same in gRPC. Requests: pb(term, id, index, its term, entries, commit). Answers: pb(term, ok).
GRPC = {
    "framing": "grpc",
    "calls": {"/kv.Raft/Vote": "vote_request", "/kv.Raft/Append": "append_entries"},
    "all": {"term": 1},
    "vote_request": {"from": 2, "last": {"index": 3, "term": 4}},
    "vote_answer": {"granted": 2},
    "append_entries": {
        "from": 2,
        "previous": {"index": 3, "term": 4},
        "commit": 6,
        "entries": {"each": 5, "term": 1, "hash": 2},
    },
    "append_answer": {"granted": 2},
}
