"""Clients that connect to a proxy's address, whatever the hostname."""

import asyncio
import concurrent.futures
import dataclasses
import http.client
import json
import socket
import ssl

from aioquic.asyncio import QuicConnectionProtocol, connect
from aioquic.h3.connection import H3_ALPN, H3Connection
from aioquic.h3.events import HeadersReceived
from aioquic.quic.configuration import QuicConfiguration
from aioquic.quic.events import ConnectionTerminated

HOST = "shop.example.com"
TIMEOUT_SECONDS = 30


@dataclasses.dataclass
class Response:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def echo(self):
        """What the application received."""
        assert self.status == 200, self
        return json.loads(self.body)


def open_socket(address, port, source="127.0.0.1", preamble=b"", server_name=None, certificate=None):
    """Connects, sends `preamble`, and starts TLS if there is a `server_name`."""
    connection = socket.create_connection((address, port), TIMEOUT_SECONDS, (source, 0))
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.sendall(preamble)
    if not server_name:
        return connection
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if certificate:
        context.load_cert_chain(certificate.path, certificate.key_path)
    return context.wrap_socket(connection, server_hostname=server_name)


class Connection:
    """One HTTP/1.1 connection, which is never opened again."""

    def __init__(self, address, host=HOST, tls=False, port=None, **options):
        self.host, self.http = host, http.client.HTTPConnection(host)
        self.http.auto_open = 0
        options.setdefault("server_name", host if tls else None)
        self.http.sock = open_socket(address, port or (443 if tls else 80), **options)

    def start(self, path="/", headers=None, method="GET", body=None):
        """Sends a request, and returns the response before its body."""
        try:
            self.http.request(method, path, body, {"Host": self.host, **(headers or {})})
        except (BrokenPipeError, ConnectionResetError):
            # A refusal can come before the end of the body.
            pass
        return self.http.getresponse()

    def send(self, *arguments, **options):
        response = self.start(*arguments, **options)
        return Response(response.status, response.headers, response.read())


def request(address, path="/", headers=None, method="GET", body=None, **options):
    connection = Connection(address, **options)
    try:
        return connection.send(path, headers, method, body)
    finally:
        connection.http.close()


class Http3(QuicConnectionProtocol):
    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self.http, self.status = H3Connection(self._quic), asyncio.get_running_loop().create_future()

    def quic_event_received(self, event):
        statuses = [int(dict(own.headers)[b":status"]) for own in self.http.handle_event(event) if isinstance(own, HeadersReceived)]
        if not self.status.done() and (statuses or isinstance(event, ConnectionTerminated)):
            self.status.set_result(statuses[0] if statuses else None)


def http3_status(address, path="/", headers=None, host=HOST, server_name=None):
    """Returns the status of a request over HTTP/3, or None if the connection is refused."""

    async def send():
        configuration = QuicConfiguration(alpn_protocols=H3_ALPN, server_name=server_name or host, verify_mode=ssl.CERT_NONE)
        async with connect(address, 443, configuration=configuration, create_protocol=Http3) as client:
            fields = {":method": "GET", ":scheme": "https", ":authority": host, ":path": path, **(headers or {})}
            encoded = [(name.encode(), value.encode()) for name, value in fields.items()]
            # With TLS 1.3, the server refuses a client only after the client has finished its handshake.
            if client._quic.is_closing():
                return None
            client.http.send_headers(client._quic.get_next_available_stream_id(), encoded, end_stream=True)
            client.transmit()
            return await client.status

    try:
        # Playwright has the event loop of the main thread.
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            return thread.submit(asyncio.run, asyncio.wait_for(send(), TIMEOUT_SECONDS)).result()
    except ConnectionError:
        return None
