"""A store on grpcio with types of an edition, and compressed responses: ADDRESS"""

import sys
from concurrent.futures import ThreadPoolExecutor

import grpc
from google.protobuf.message import Message
from grpc_reflection.v1alpha import reflection

messages, services = grpc.protos_and_services("edition.proto")
# grpcio compresses a message only if that makes it shorter.
PADDING = "x" * 2000


class Store(dict[str, str]):
    def Put(self, pair: Message, context: grpc.ServicerContext) -> Message:
        context.set_compression(grpc.Compression.Deflate)
        self[pair.key] = pair.value
        return messages.Pair(padding=PADDING)

    def Get(self, pair: Message, _: grpc.ServicerContext) -> Message:
        return messages.Pair(value=self.get(pair.key), padding=PADDING)


server = grpc.server(ThreadPoolExecutor(4), compression=grpc.Compression.Gzip)
services.add_StoreServicer_to_server(Store(), server)
reflection.enable_server_reflection(["edition.Store"], server)
server.add_insecure_port(sys.argv[1])
server.start()
server.wait_for_termination()
