"""The events of `make bench-backends`."""

import asyncio
import signal
import subprocess

from chaos.bench.backend_lab import GUNICORN, NODE, THREE, TTL, UVICORN, A, B, C


def drop_packets(address):
    subprocess.run(["nft", f"table ip lost {{ chain input {{ type filter hook input priority 0; ip daddr {address} drop; }}; }}"], check=True)


async def idle(lab, command, keep_alive):
    """The worst case: 12 clients poll at the interval after which the backend closes idle connections."""
    await lab.start([A], command=command)

    async def poll():
        for _ in range(40 // keep_alive):
            await lab.request(lab.method())
            await asyncio.sleep(keep_alive - lab.random.uniform(0, 0.01))

    await asyncio.gather(*(poll() for _ in range(12)))


async def recycle(lab):
    await lab.start([A], command=GUNICORN + " --workers 2 --max-requests 50 --max-requests-jitter 50")
    await lab.traffic()
    await asyncio.sleep(25)


async def restart(lab, is_service=True, **options):
    """Stops each of three backends in turn with SIGTERM, for 2 s."""
    await lab.start(THREE, is_service=is_service, **options)
    await lab.traffic()
    for address in THREE:
        lab.apps[address].terminate()
        await asyncio.sleep(2)
        await lab.start_app(address)
        await asyncio.sleep(6)


async def restart_only_backend(lab):
    await lab.start([A])
    await lab.traffic()
    lab.apps[A].terminate()
    await asyncio.sleep(1)
    await lab.start_app(A)
    await asyncio.sleep(5)


async def lose(lab, fault, is_service=True, **options):
    """One of three backends fails for 30 s. There are no POSTs, because no proxy may repeat one that the backend got."""
    await lab.start(THREE, is_service=is_service, **options)
    await lab.traffic(posts=0)
    # Some requests must be open at that moment.
    lab.tasks += [asyncio.create_task(lab.request("slow GET")) for _ in range(12)]
    await asyncio.sleep(1)
    drop_packets(A) if fault == "drop" else lab.apps[A].send_signal(fault)
    await asyncio.sleep(30)


async def dns_move(lab, end):
    """The name gets another address. Ten TTLs later, the old server gets the signal `end`. After SIGUSR1, it answers 404."""
    await lab.start(["app.test"], [A, B])
    await lab.traffic()
    lab.dns.records["app"] = [B]
    await asyncio.sleep(10 * TTL)
    lab.apps[A].send_signal(end)
    await asyncio.sleep(10)


async def dns_failure(lab, **settings):
    """DNS answers SERVFAIL for 20 s."""
    await lab.start(["app.test"], [A])
    await lab.traffic()
    lab.dns.is_failing = True
    await asyncio.sleep(5)
    if settings:
        await lab.change(**settings)
    await asyncio.sleep(15)
    lab.dns.is_failing = False
    if lab.version != lab.site.version:
        # A product may refuse a change while it cannot resolve its backends.
        await lab.product.apply()
    await asyncio.sleep(10)


async def switch(lab, client=None):
    await lab.start([A], THREE, client=client)
    await lab.traffic(streams=True)
    for address in (B, C, A, B, C):
        await lab.change(backends=[address])
        await asyncio.sleep(3)


async def switch_with_slow_dns(lab):
    await lab.start(["app.test"], [A, B])
    await lab.traffic()
    lab.dns.delay = 4
    await lab.change(backends=["new.test"])
    await asyncio.sleep(25)


async def reconfigure(lab, client=None, **settings):
    await lab.start([A], client=client)
    await lab.traffic(streams=True)
    await (lab.change(**settings) if settings else lab.product.reload())
    await asyncio.sleep(10)


async def outage(lab, fault=None, backends=(A,), protocol="http", **change):
    """All backends fail for 35 s, by a signal, by lost packets, or by a change."""
    await lab.start(backends, protocol=protocol)
    await lab.traffic()
    if change:
        await lab.change(**change)
    for address in backends if fault else ():
        drop_packets(address) if fault == "drop" else lab.apps[address].send_signal(fault)
    await asyncio.sleep(35)


EVENTS = {
    "idle-gunicorn": lambda lab: idle(lab, GUNICORN, 2),
    "idle-uvicorn": lambda lab: idle(lab, UVICORN, 5),
    # Node closes a connection one second later than it announces.
    "idle-node": lambda lab: idle(lab, NODE, 2),
    "recycle-gunicorn": recycle,
    "restart-only-backend": restart_only_backend,
    "restart-service": restart,
    "restart-hosts": lambda lab: restart(lab, is_service=False),
    "kill-service": lambda lab: lose(lab, signal.SIGKILL),
    "kill-hosts": lambda lab: lose(lab, signal.SIGKILL, is_service=False),
    "hang-service": lambda lab: lose(lab, signal.SIGSTOP),
    "black-hole-service": lambda lab: lose(lab, "drop"),
    "dns-move-old-stops": lambda lab: dns_move(lab, signal.SIGTERM),
    "dns-move-old-stays": lambda lab: dns_move(lab, signal.SIGUSR1),
    "dns-failure": dns_failure,
    "dns-failure-and-change": lambda lab: dns_failure(lab, backend_timeout=True),
    "switch": switch,
    "switch-slow-dns": switch_with_slow_dns,
    "backend-timeout": lambda lab: reconfigure(lab, backend_timeout=True),
    "address-rule": lambda lab: reconfigure(lab, address_rule=True),
    "client-timeout": lambda lab: reconfigure(lab, client_timeout=True),
    "access-log": lambda lab: reconfigure(lab, access_log=True),
    "reload": reconfigure,
    "restart-hosts-reused": lambda lab: restart(lab, is_service=False, client="HTTP/1.1"),
    "restart-hosts-http2": lambda lab: restart(lab, is_service=False, client="HTTP/2"),
    "restart-hosts-tls": lambda lab: restart(lab, is_service=False, protocol="tls"),
    "restart-hosts-grpc": lambda lab: restart(lab, is_service=False, protocol="grpc"),
    "kill-hosts-tls": lambda lab: lose(lab, signal.SIGKILL, is_service=False, protocol="tls"),
    "switch-reused": lambda lab: switch(lab, client="HTTP/1.1"),
    "switch-http2": lambda lab: switch(lab, client="HTTP/2"),
    "reload-reused": lambda lab: reconfigure(lab, client="HTTP/1.1"),
    "reload-http2": lambda lab: reconfigure(lab, client="HTTP/2"),
}

# No product can serve these, so only Torii runs them, for its status and its list of failures.
OUTAGES = {
    "outage-killed": lambda lab: outage(lab, signal.SIGKILL, THREE),
    "outage-hang": lambda lab: outage(lab, signal.SIGSTOP),
    "outage-black-hole": lambda lab: outage(lab, "drop"),
    "outage-grpc": lambda lab: outage(lab, signal.SIGKILL, protocol="grpc"),
    "outage-certificate": lambda lab: outage(lab, protocol="tls", server_name="other.test"),
}

STOPPED = {"CONNECTION_REFUSED", "RESET"}
SILENT = {"CONNECT_TIMEOUT", "TIMEOUT", "UNANSWERED"}
# The right codes in `torii failures`, by a word of the event's name. The first counts. Without one, no code is right.
CAUSES = {
    "certificate": {"CERTIFICATE_NAME"},
    "hang": {"TIMEOUT", "UNANSWERED"},
    "black-hole": SILENT | {"RESET"},
    "idle": {"RESET"},
    "recycle": {"RESET"},
    # A gRPC server that is shutting down answers CANCELLED to the calls that it has not started.
    "restart-hosts-grpc": STOPPED | {"BACKEND_RESPONSE"},
    "restart": STOPPED,
    "kill": STOPPED,
    "old-stops": STOPPED,
    "outage-grpc": STOPPED,
    "dns": {"NO_HEALTHY_UPSTREAM"},
}
