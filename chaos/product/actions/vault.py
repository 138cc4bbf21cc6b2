"""Policies that only their own clients can judge. They are on the listener `vault`, beside the traffic of the teams."""

import functools

from chaos.harness.clients import Connection
from chaos.local.deployment import DIR
from chaos.product import backends, credentials
from chaos.product.actions import action
from chaos.product.documents import CDN_SETTINGS, VAULT_PORT, kuma
from chaos.product.model import PLATFORM, TEAMS
from chaos.product.session import PATIENCE_SECONDS, require

VAULT_HOSTNAME = "www.vault.example.com"
LIMIT_KEYS = ("address", "header", "claim", "claim-or-client")
LIMIT = 3


class Vault:
    def __init__(self, session):
        state = session.state
        require("cluster" not in state.options and state.gets_changes("east-gateway") and not session.rollout)
        require(not state.mistakes() and not state.versions[PLATFORM].current.restriction)
        self.session, self.documents = session, session.documents
        self.open_route = self.route("open")

    def route(self, name):
        return self.documents.route(PLATFORM, f"vault-{name}", [VAULT_HOSTNAME], f"/{name}", "prefix", backends.VAULT)

    def policy(self, kind, spec, target=None):
        """The default target is the route `secret`. Each step has new names, and so new counters."""
        targets = [target or {"kind": self.documents.api, "name": "vault-secret"}]
        return self.documents.object(PLATFORM, "torii.io/v1alpha1", kind, f"vault-step-{self.session.position}", spec={"targetRefs": targets, **spec})

    def connect(self, source=backends.OUTSIDE_ADDRESS):
        return Connection(self.session.deployment.proxies["east-gateway"], VAULT_HOSTNAME, port=VAULT_PORT, source=source)

    def write(self, *documents):
        self.session.succeeds("apply", "-f", "-", "--owner=vault", "--prune", documents=[*self.documents.login_secrets(PLATFORM), *documents])

    def expect(self, status, path, headers=None, check="change-not-served", client="a client"):
        """Repeats a request through the CDN until it gets `status`."""

        def other_status():
            received = self.connect(backends.CDN_ADDRESS).send(path, headers).status
            return received != status and received

        if received := self.session.wait(other_status, self.session.patience(check)):
            self.session.report(check, f"{client} got {received} for the vault's {path.partition('?')[0]}, expected {status}")

    def open(self, *documents):
        self.write(self.open_route, *documents)
        self.expect(200, "/open")

    def close(self):
        self.write()
        self.expect(404, "/open")


@action("apply")
def set_listener_default(session, setting):
    """Gives a listener `timeouts` or `retry`, which must change the response to a request."""
    vault = Vault(session)
    value, path, before, after = {
        "timeouts": ({"request": "1s"}, backends.SLOW_PATH, 200, 504),
        "retry": ({"attempts": 1, "codes": [500]}, backends.FLAKY_PATH, 500, 200),
    }[setting]
    if not session.documents.is_kuma:
        # A rule's timeout overrides that of the listener.
        del vault.open_route["spec"]["rules"][0]["timeouts"]
    vault.open()
    vault.expect(before, path)
    vault.open(vault.policy("ClientTrafficPolicy", {setting: value}, session.documents.vault_listener()))
    vault.expect(after, path)
    vault.close()


def limit_clients(key):
    """Returns the restriction that a limit needs, its `key`, and the headers of clients that must each have their own counter."""

    def bearer(**claims):
        return {"authorization": f"Bearer {credentials.token('api', **claims)}"}

    addresses = ["198.51.100.7", "198.51.100.8", "::ffff:198.51.100.9", "::ffff:198.51.100.10", "2001:db8:1::1", "2001:db8:2::1"]
    tokens = [bearer(tenant=tenant) for tenant in ("a", "b", 123456781, 123456782, True, ["c"], ["d"])]
    keys = [{"x-api-key": credentials.api_key(team, "user")} for team in TEAMS]
    return {
        "address": (None, [{"clientAddress": True}], [{backends.CDN_HEADER: address} for address in addresses]),
        "header": (None, [{"header": "x-tenant"}], [{}, {"x-tenant": "a"}, {"x-tenant": "b"}]),
        "claim": ("jwt", [{"claim": ["tenant"]}], [bearer(), *tokens]),
        "claim-or-client": ("token-or-key", [{"claim": "tenant"}, {"client": True}], [*tokens[:2], *keys]),
    }[key]


@action("apply")
def exhaust_limit(session, key):
    """One client after another uses up its requests, also one that lacks the key. The next must still be served."""
    vault = Vault(session)
    method, parts, clients = limit_clients(key)
    policies = [vault.policy("RateLimitPolicy", {"requests": LIMIT, "interval": "1h", "key": parts})]
    if method:
        policies.append(vault.policy(*session.documents.restriction(PLATFORM, method)))
    if key == "address":
        policies.append(vault.policy("ClientTrafficPolicy", {"clientAddress": CDN_SETTINGS}, session.documents.vault_listener()))
    vault.open(vault.route("secret"), *policies)
    for number, headers in enumerate(clients):
        client = f"client {number} of a limit by {key}"
        vault.expect(200, "/secret", headers, "request-failed", client)
        vault.expect(429, "/secret", headers, "not-enforced", client)
        session.judged["Protection"] += 1
    vault.close()


@action("apply")
def log_query_token(session):
    """Sends an accepted and a refused token in the query, until the access log has both requests. `logs_are_clean` looks for the tokens."""
    vault, log = Vault(session), DIR / "access.log"
    to = [{"targetRef": {"kind": "Mesh"}, "default": {"backends": [{"type": "File", "file": {"path": str(log)}}]}}]
    vault.open(vault.route("secret"), vault.policy(*session.documents.restriction(PLATFORM, "jwt-query")), kuma("MeshAccessLog", "vault", spec={"to": to}))
    vault.expect(401, "/secret", check="not-enforced")

    def is_unlogged(status, path, token):
        vault.expect(status, f"{path}?token={token}", check="request-failed" if status == 200 else "opened")
        return path not in log.read_text()

    for status in (200, 401):
        token = credentials.token("query", is_forged=status == 401, sub="vault")
        credentials.markers.add(token.rpartition(".")[2])
        if session.wait(functools.partial(is_unlogged, status, f"/secret/{session.position}-{status}", token), PATIENCE_SECONDS):
            session.report("change-not-served", f"the access log lacks the request that got {status}")
    vault.close()
