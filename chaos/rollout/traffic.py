"""Clients whose rate does not depend on the responses, and backends. Both are cheap enough for 600 requests per second."""

import asyncio
import collections
import itertools
import re
import threading
import time

import grpc

from chaos.harness.clients import HOST
from chaos.harness.wait import wait_until

LOOP = asyncio.new_event_loop()
threading.Thread(target=LOOP.run_forever, daemon=True).start()
TICKS_PER_SECOND = 10
BACKEND_SECONDS = 0.05


def run(coroutine):
    return asyncio.run_coroutine_threadsafe(coroutine, LOOP).result()


async def read_response(reader):
    """Returns the status, head and body of an HTTP/1.1 response."""
    head = await reader.readuntil(b"\r\n\r\n")
    body = await reader.readexactly(int(re.search(rb"content-length: (\d+)", head)[1]))
    return int(head[9:12]), head, body


class Backend:
    """Answers with its name after `seconds`, and with each of `statuses` in turn."""

    def __init__(self, name, port, seconds=BACKEND_SECONDS, statuses=(200,)):
        self.port, self.seconds, self.is_down = port, seconds, False
        self.responses = itertools.cycle(f"HTTP/1.1 {own} -\r\ncontent-length: {len(name)}\r\n\r\n{name}".encode() for own in statuses)
        self.server = run(asyncio.start_server(self.serve, "0.0.0.0", port, backlog=1024))

    async def serve(self, reader, writer):
        try:
            while await reader.readuntil(b"\r\n\r\n") and not self.is_down:
                LOOP.call_later(self.seconds, writer.write, next(self.responses))
        except (OSError, EOFError):
            pass
        writer.close()


async def start_grpc_backend(port, code):
    """Ends each call of `/app/Call` with a status code in the trailers."""

    async def call(_, context):
        await context.send_initial_metadata(())
        await asyncio.sleep(BACKEND_SECONDS)
        context.set_code(code)
        return b""

    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler("app", {"Call": grpc.unary_unary_rpc_method_handler(call)})])
    server.add_insecure_port(f"0.0.0.0:{port}")
    await server.start()
    return server


class Traffic:
    """Sends `rate` requests per second to each address while the context is open.

    `history` has `(time, result)` for each address. A result is the name of the backend, a status other than 200, or an error.
    """

    def __init__(self, addresses, path="/app", rate=100):
        self.path, self.rate, self.is_done = path, rate, False
        self.history, self.idle = {address: [] for address in addresses}, collections.defaultdict(list)

    async def send(self, address):
        idle = self.idle[address]
        reader, writer = idle.pop() if idle else await asyncio.open_connection(address, 80)
        writer.write(f"GET {self.path} HTTP/1.1\r\nhost: {HOST}\r\n\r\n".encode())
        status, head, body = await read_response(reader)
        if b"connection: close" in head:
            writer.close()
        else:
            idle.append((reader, writer))
        return body.decode() if status == 200 else status

    async def close(self):
        for _, writer in itertools.chain(*self.idle.values()):
            writer.close()

    async def record(self, address):
        try:
            result = await self.send(address)
        except (OSError, EOFError) as error:
            result = type(error).__name__
        self.history[address].append((time.monotonic(), result))

    async def generate(self):
        async with asyncio.TaskGroup() as requests:
            while not self.is_done:
                for address in list(self.history) * (self.rate // TICKS_PER_SECOND):
                    requests.create_task(self.record(address))
                await asyncio.sleep(-time.monotonic() % (1 / TICKS_PER_SECOND))
        await self.close()

    def __enter__(self):
        self.task = asyncio.run_coroutine_threadsafe(self.generate(), LOOP)
        return self

    def __exit__(self, *_):
        self.is_done = True
        self.task.result()

    def results(self, since=0):
        return {result for history in self.history.values() for at, result in history if at >= since}

    def first(self, result):
        """Returns when each address first had a result, the earliest first."""
        times = ((next((at for at, own in history if own == result), None), address) for address, history in self.history.items())
        return {address: at for at, address in sorted(entry for entry in times if entry[0])}

    def wait_for(self, result, addresses=None, count=30):
        """Waits until each address has `count` new results in a row that equal `result`."""
        starts = {address: len(self.history[address]) for address in addresses or self.history}

        def check():
            for address, start in starts.items():
                last = collections.Counter(own for _, own in self.history[address][start:][-count:])
                assert last == {result: count}, f"expected {result} from {address}, got {last}"
            return True

        wait_until(check, 120)


class GrpcTraffic(Traffic):
    """Its results are the names of status codes."""

    async def send(self, address):
        if address not in self.idle:
            self.idle[address] = grpc.aio.insecure_channel(f"{address}:80", [("grpc.default_authority", HOST), ("grpc.enable_http_proxy", 0)])
        return (await self.idle[address].unary_unary("/app/Call")(b"").code()).name

    async def close(self):
        for channel in self.idle.values():
            await channel.close()
