# Opens more concurrent WebSockets to one service than Envoy allows by default, then requests a page from the same service.
import asyncio
import urllib.request

from websockets.asyncio.client import connect

COUNT = 1100


async def echo(websocket):
    await websocket.send('hello')
    return await websocket.recv() == 'hello'


async def main():
    handshake_limit = asyncio.Semaphore(20)

    async def open_websocket():
        async with handshake_limit:
            return await connect('ws://shop.example.com:8080/chat', open_timeout=60)

    websockets = await asyncio.gather(*(open_websocket() for _ in range(COUNT)))
    page = await asyncio.to_thread(urllib.request.urlopen, 'http://shop.example.com:8080/chat', None, 20)
    body = page.read().decode()
    print(sum([await echo(websocket) for websocket in websockets]), 'talk, and there is', body)


asyncio.run(main())
