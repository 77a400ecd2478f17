#!/usr/bin/env python3
"""with_tls.py CERTIFICATE VERSION ARGS...: server.py, with TLS between its peers."""

import asyncio
import functools
import ssl
import sys

import server

certificate, version = sys.argv.pop(1), ssl.TLSVersion[sys.argv.pop(1)]
# These contexts write their secrets to $SSLKEYLOGFILE.
dialling = ssl.create_default_context()
dialling.check_hostname, dialling.verify_mode = False, ssl.CERT_NONE
dialling.maximum_version = version
listening = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
listening.load_cert_chain(certificate)
Loop = asyncio.BaseEventLoop
create_server = Loop.create_server


def listen(loop, factory, host, port):
    is_peer = isinstance(factory(), server.Peer)
    return create_server(loop, factory, host, port, ssl=listening if is_peer else None)


Loop.create_server = listen
Loop.create_connection = functools.partialmethod(Loop.create_connection, ssl=dialling)
server.main()
