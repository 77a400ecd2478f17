"""Raft's elections on grpcio, and a store that only the leader has: INDEX FILE OWN PEER..."""

import contextlib
import random
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from google.protobuf.empty_pb2 import Empty
from grpc_reflection.v1alpha import reflection

kv, services = grpc.protos_and_services("kv.proto")
index, file, own, *peers = sys.argv[1:]


class Node:
    """It votes only for the first candidate of a new term, so it stores only the term."""

    def __init__(self):
        self.lock, self.leads, self.data = threading.RLock(), False, {}
        self.term = Path(file).stat().st_size if Path(file).exists() else 0
        self.see(self.term)

    def see(self, term):
        with self.lock:
            if is_new := term > self.term:
                with open(file, "a") as stored:
                    stored.truncate(term)
                self.term, self.leads = term, False
            self.deadline = time.monotonic() + random.uniform(0.8, 1.6)
            return kv.Reply(result=is_new, term=self.term)

    def RequestVote(self, request, _):
        return self.see(request.term)

    def AppendEntries(self, request, _):
        term = self.see(request.term).term
        return kv.Reply(result=term == request.term, term=term)

    def Put(self, pair, context):
        if not self.leads:
            context.abort(grpc.StatusCode.FAILED_PRECONDITION, "not the leader")
        self.data[pair.key] = pair.value
        return Empty()

    def Get(self, pair, context):
        if pair.key not in self.data:
            context.abort(grpc.StatusCode.NOT_FOUND, "no such key")
        return kv.Pair(value=self.data[pair.key])

    def tick(self, stubs):
        with self.lock:
            if not self.leads and time.monotonic() < self.deadline:
                return
            method = "AppendEntries" if self.leads else "RequestVote"
            term = self.see(self.term + (not self.leads)).term
        for stub in stubs:
            with contextlib.suppress(grpc.RpcError):
                request = kv.Request(id=int(index), term=term, previous=-1)
                reply = getattr(stub, method)(request, 0.3)
                with self.lock:
                    if self.see(reply.term).term == term and reply.result:
                        self.leads = True


node, server = Node(), grpc.server(ThreadPoolExecutor(4))
services.add_NodeServicer_to_server(node, server)
reflection.enable_server_reflection(["kv.Node"], server)
server.add_insecure_port(own)
server.start()
soon = [(f"grpc.{end}_reconnect_backoff_ms", 200) for end in ("initial", "max")]
stubs = [services.NodeStub(grpc.insecure_channel(peer, soon)) for peer in peers]
while True:
    node.tick(stubs)
    time.sleep(0.1)
