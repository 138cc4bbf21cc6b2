"""An HTTP/3 client."""

import asyncio
import concurrent.futures
import ssl

from aioquic.asyncio import QuicConnectionProtocol, connect
from aioquic.h3.connection import H3_ALPN, H3Connection
from aioquic.h3.events import HeadersReceived
from aioquic.quic.configuration import QuicConfiguration
from aioquic.quic.events import ConnectionTerminated

from chaos.harness.clients import HOST, TIMEOUT_SECONDS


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
