"""Starts TLS handshakes for names that the gateway does not serve."""

import contextlib
import socket
import ssl
import struct

from chaos.bench.gateways import ADDRESS
from chaos.harness.clients import TIMEOUT_SECONDS


def unknown_name(index):
    return f"u{index:09}.example.com"


def client_hello(name):
    sent = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(ssl.MemoryBIO(), sent, server_hostname=name).do_handshake()
    return sent.read()


def send_unknown_names(indexes):
    """Sends one ClientHello for each, and waits for its answer. All share their keys, or the client would be the bottleneck."""
    before, _, after = client_hello(unknown_name(0)).partition(unknown_name(0).encode())
    for index in indexes:
        with socket.create_connection((ADDRESS, 443), TIMEOUT_SECONDS) as connection:
            # Without TIME_WAIT, which would use up the ports.
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            connection.sendall(before + unknown_name(index).encode() + after)
            with contextlib.suppress(ConnectionResetError):
                connection.recv(1)
