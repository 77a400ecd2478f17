"""A server that closes each connection first, without SO_REUSEADDR. The lowest address leads."""

import argparse
import contextlib
import socket

parser = argparse.ArgumentParser()
parser.add_argument("own")
parser.add_argument("--peer", action="append", required=True)
args = parser.parse_args()
listener = socket.socket()
listener.bind((args.own, 7000))
listener.listen()
while True:
    with contextlib.suppress(ConnectionError), listener.accept()[0] as client:
        client.recv(100)
        client.send(b"leader\n" if args.own < min(args.peer) else b"follower\n")
