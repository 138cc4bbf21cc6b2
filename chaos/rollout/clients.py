"""The clients of the catalog. What they see, and not what Torii reports, decides whether a change breaks requests."""

import asyncio
import dataclasses
import itertools
import ssl
import time

from chaos.harness.clients import HOST
from chaos.local.deployment import ZONES
from chaos.local.services import Certificate
from chaos.rollout.traffic import Traffic, read_response

PATIENCE_SECONDS = 10
MARK_HEADER = "x-candidate"
# The results other than a backend's name or a status. MARKED is a success that has MARK_HEADER.
MARKED, CLOSED, UNTRUSTED, TIMEOUT = "marked", "closed", "untrusted", "timeout"


@dataclasses.dataclass
class Client:
    """Gets the result `before` from the stable version. `after` is its result from the candidate, if that differs."""

    after: str | int | None = None
    before: str | int = "blue"
    paths: tuple = ("/app",)
    # Requests per second to each replica in `zones`.
    rate: float = 12
    zones: tuple = tuple(ZONES)
    host: str = HOST
    port: int = 80
    headers: dict = dataclasses.field(default_factory=dict)
    # With a CA, the client uses TLS.
    ca: Certificate | None = None
    keep_alive: bool = True
    # Results that both versions have now and then.
    noise: tuple = ()
    # Whether a canary in another zone causes `after`, so that it says nothing about the version of the replica.
    is_bystander: bool = False


class ClientTraffic(Traffic):
    """Sends the requests of a `Client`. `replicas` has the zone of each address."""

    def __init__(self, client, replicas):
        super().__init__([address for address, zone in replicas.items() if zone in client.zones], rate=client.rate)
        self.client, self.addresses, self.tls = client, list(self.history), {}
        self.paths = {address: itertools.cycle(client.paths) for address in self.addresses}
        if client.ca:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.load_verify_locations(client.ca.path)
            self.tls = {"ssl": context, "server_hostname": client.host}

    async def connect(self, address):
        while self.idle[address]:
            reader, writer = self.idle[address].pop()
            if not reader.at_eof() and not writer.is_closing():
                return reader, writer
            writer.close()
        return await asyncio.open_connection(address, self.client.port, **self.tls)

    async def exchange(self, address):
        reader, writer = await self.connect(address)
        headers = "".join(f"{name}: {value}\r\n" for name, value in {"host": self.client.host, **self.client.headers}.items())
        is_reusable = False
        try:
            writer.write(f"GET {next(self.paths[address])} HTTP/1.1\r\n{headers}\r\n".encode())
            status, head, body = await read_response(reader)
            is_reusable = self.client.keep_alive and b"connection: close" not in head
        finally:
            if is_reusable:
                self.idle[address].append((reader, writer))
            else:
                writer.close()
        if status != 200 or not body:
            return status
        return MARKED if MARK_HEADER.encode() in head else body.decode()

    async def send(self, address):
        try:
            return await asyncio.wait_for(self.exchange(address), PATIENCE_SECONDS)
        except ssl.SSLCertVerificationError:
            return UNTRUSTED
        except TimeoutError:
            return TIMEOUT
        except (OSError, EOFError):
            return CLOSED

    async def generate(self):
        due = time.monotonic()
        async with asyncio.TaskGroup() as requests:
            while not self.is_done:
                # Catching up after a stall of the host would prolong it.
                due = max(due, time.monotonic() - 1)
                while due <= time.monotonic():
                    due += 1 / self.rate
                    for address in self.addresses:
                        requests.create_task(self.record(address))
                await asyncio.sleep(0.2)
        await self.close()

    def has_everywhere(self, result, since=0):
        """Returns whether the last request to each replica ended after `since`, and with `result`."""
        histories = (self.history[address] for address in self.addresses)
        return all(history and history[-1][0] >= since and history[-1][1] == result for history in histories)

    def changes(self):
        """Returns `(time, address, result)` for each result that the stable version does not have."""
        usual = (self.client.before, *self.client.noise)
        return [(at, address, result) for address, history in self.history.items() for at, result in history if result not in usual]
