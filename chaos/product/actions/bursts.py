"""Many writes in a short time, which meet the gaps that single steps miss."""

import concurrent.futures
import contextlib
import itertools
import json
import random
import threading

from chaos.product import backends
from chaos.product.actions import action
from chaos.product.actions.vault import VAULT_HOSTNAME, Vault
from chaos.product.documents import POLICIES, kuma
from chaos.product.model import LOCKOUTS, PASSABLE, PLATFORM
from chaos.product.session import PATIENCE_SECONDS, UNAVAILABLE, require

MAX_WRITES, WRITE_INTERVAL = 150, 0.4
CHANGES, MAX_REQUESTS = 12, 50_000


@action()
def keep_writing(session, at):
    """Creates resources at a control plane beside the next steps. It ends like a fault."""
    require(("writes", at) not in session.faults)
    path, prefix = "/meshes/default/secrets" if at == "global" else "/backendservices", f"entry-{session.position}"
    acknowledged, is_done = set(), threading.Event()

    def write():
        for name in (f"{prefix}-{number}.shop" for number in range(MAX_WRITES)):
            document = kuma("Secret", name, data="YQ==") if at == "global" else {"type": "BackendService", "name": name, "spec": {"ports": [{"port": 80}]}}
            with contextlib.suppress(*UNAVAILABLE):
                if session.deployment.rest(f"{path}/{name}", at=at, method="PUT", body=json.dumps(document)).status in (200, 201):
                    acknowledged.add(name)
            if is_done.wait(WRITE_INTERVAL):
                return

    def are_stored():
        expected = set(acknowledged)
        return expected <= {item["name"] for item in session.deployment.rest(f"{path}?name={prefix}-&size=1000", at=at).echo["items"]}

    threading.Thread(target=write, daemon=True).start()
    session.faults["writes", at] = is_done.set
    description = f"a write of step {session.position} at {at}"
    session.facts[description] = "write-lost", are_stored
    if at == "global":
        session.restorable_facts.add(description)
    if not session.state.impaired and session.wait(lambda: not acknowledged, PATIENCE_SECONDS):
        session.report("change-refused", f"{at} accepts no write")


def protected_state(documents, generator, names):
    """Returns new routes for /secret/N, and new policies that protect them in some way."""

    def route(name, hostnames, path):
        return documents.route(PLATFORM, name, hostnames, path, "prefix", backends.VAULT)

    def policy(target, kind, spec):
        return documents.object(PLATFORM, "torii.io/v1alpha1", kind, next(names), spec={"targetRefs": [target], **spec})

    paths = {next(names): f"/secret/{number}" for number in generator.sample(range(3), generator.randint(1, 3))}
    hostnames = generator.choice([[VAULT_HOSTNAME], ["*.vault.example.com"], [VAULT_HOSTNAME, "api.vault.example.com"]])
    state = [route(name, hostnames, path) for name, path in paths.items()]
    # From 50 hosts, a gateway has another form of route table.
    for group in range(generator.choice([0, 0, 4])):
        state.append(route(f"vault-hosts-{group}", [f"host-{group}-{number}.vault.example.com" for number in range(15)], "/open"))
    routes = [{"kind": documents.api, "name": name} for name in paths]
    is_on_listener = generator.random() < 0.5
    for target in [documents.vault_listener()] if is_on_listener else routes:
        state.append(policy(target, *documents.restriction(PLATFORM, generator.choice(PASSABLE + LOCKOUTS))))
    # A route cannot opt out of what its listener demands.
    if is_on_listener and generator.random() < 0.3:
        state.append(policy(generator.choice(routes), "AuthenticationPolicy", {"none": {}}))
    for kind in generator.sample(sorted(filter(documents.accepts, POLICIES)), generator.randint(0, 3)):
        state.append(policy(generator.choice(routes), kind, POLICIES[kind]))
    generator.shuffle(state)
    return state


@action("apply")
def replace_restrictions(session, seed):
    """Replaces all routes and policies of a listener again and again, while a stranger tries every few milliseconds."""
    vault, is_done = Vault(session), threading.Event()

    def intrude():
        connection = None
        for number in range(MAX_REQUESTS):
            if is_done.wait(0.004):
                return
            try:
                connection = connection or vault.connect()
                response = connection.send(f"/secret/{number % 3}")
            except UNAVAILABLE:
                connection = None
                continue
            session.judged["Protection"] += 1
            if "x-backend" in response.headers:
                session.report("opened", f"a stranger got {response.status} from the vault")

    # Without this, a refusal would prove nothing.
    vault.open()
    generator, names = random.Random(seed), (f"vault-{number}" for number in itertools.count())
    with concurrent.futures.ThreadPoolExecutor() as threads:
        intruder = threads.submit(intrude)
        try:
            for _ in range(CHANGES):
                vault.write(vault.open_route, *protected_state(session.documents, generator, names))
            vault.close()
        finally:
            is_done.set()
        intruder.result()
