"""Generates sites with protected routes, and judges the requests that their backends receive.

The judge knows which requests a rule matches, but nothing about precedence. A response names the rule that served it.
"""

import collections
import dataclasses
import functools
import itertools
import re
from dataclasses import dataclass
from urllib.parse import parse_qs, unquote

from chaos.local.resources import GATEWAY_API, kubernetes, policy, secret

HOSTS = ("shop.example.com", "www.example.com", "blog.example.com", "other.test")
# The port of each listener in the first slot.
LISTENERS = {"http": 8000, "https": 8400}
BACKENDS = ("nginx", "express")
PATHS = (
    *("/", "/page", "/page.php", "/page.json", "/old", "/old/admin", "/old/users.php", "/old/users.json"),
    *("/shop", "/shop/users.php", "/store/users", "/store/users.php"),
    *("/admin", "/admin/users", "/admin/users.php", "/admin/users.json"),
    *("/admin/help", "/admin/help/faq", "/admin/help/faq.php", "/admin/help/faq.json"),
)
# Express reads the first six as the path beside them, and nginx the others.
SPELLINGS = {
    "/Admin": "/admin",
    "/Admin/help": "/admin/help",
    "/page.PHP": "/page.php",
    "/page.JSON": "/page.json",
    "/ADMIN/users.php": "/admin/users.php",
    "/admin/users/": "/admin/users",
    "//admin/users": "/admin/users",
    "/admin%2Fusers.json": "/admin/users.json",
}
# A path is a prefix unless it starts with = or ~.
MATCHES = ("/", "/", "/admin", "/admin", "/admin/help", "=/admin/users", r"~.*\.php", r"~/.*\.json$", "~/admin(/.*)?", "/old")
# No request matches two of them.
SEPARATE_MATCHES = ("/admin", "/old", "~/(shop|store)(/.*)?", "=/page.php")
# What a rule asks of the parameter `action`. A value that starts with ~ is an expression.
ACTIONS = ("delete", "view", "~del.*", "~d%65lete")
QUERIES = ("?action=delete", "?action=d%65lete", "?action=view", "?action=view&action=delete", "?action=delete&action=view")
# Each query ends like a path of another match.
MISLEADING_TARGETS = (("/admin/users", "?next=/page.php"), ("/admin/users.php", "?next=/page.json"), ("/page.json", "?next=/page.php"))
KEYS = {"customer": "customer-key", "staff": "staff-key"}
RULE_HEADER = "x-rule"


@dataclass(frozen=True)
class Slot:
    """The listeners and backends of one site, which it shares with no other site of the Gateway."""

    number: int

    def port(self, listener):
        return LISTENERS[listener] + self.number

    def name(self, listener_or_backend):
        return f"{listener_or_backend}-{self.number}"

    def listeners(self):
        http, https = ({"name": self.name(name), "protocol": name.upper(), "port": self.port(name)} for name in LISTENERS)
        return [http, {**https, "tls": {"certificateRefs": [{"name": "wildcard"}]}}]


@dataclass(frozen=True)
class Rule:
    """An HTTPRoute with one rule."""

    name: str
    path: str
    hostnames: tuple = ()
    listener: str | None = None
    # A rule without one answers 403.
    service: str | None = BACKENDS[0]
    # What replaces the prefix.
    rewrite: str | None = None
    # The entry of KEYS that a request needs.
    level: str | None = None
    # Whether the rule names its policy in a filter, instead of being its target.
    has_filter: bool = False
    # An entry of ACTIONS.
    action: str | None = None
    # The names of the rules that its policy exempts.
    exempt: tuple = ()

    def matches_action(self, action):
        return not self.action or re.fullmatch(unquote(self.action.lstrip("~")), action) is not None

    def matches_path(self, path):
        if self.path.startswith("~"):
            return re.fullmatch(self.path[1:], path) is not None
        if self.path.startswith("="):
            return path == self.path[1:]
        return f"{path}/".startswith(f"{self.path.rstrip('/')}/")

    def serves(self, host, listener):
        has_host = not self.hostnames or any(host == name or name.startswith("*") and host.endswith(name[1:]) for name in self.hostnames)
        return has_host and self.listener in (None, listener)

    @functools.cache
    def paths(self):
        return set(filter(self.matches_path, PATHS))

    def allows(self, other):
        """Returns whether `other` may take its requests without its key."""
        return other.paths() < self.paths() or other.name in self.exempt

    def rewritten(self, path):
        return path if self.rewrite is None else self.rewrite.rstrip("/") + path.removeprefix(self.path) or "/"

    @functools.cache
    def sends(self, path):
        """Returns whether its backend receives `path` for some request."""
        return self.matches_path(path) if self.rewrite is None else dataclasses.replace(self, path=self.rewrite).matches_path(path)

    def documents(self, slot, backend):
        """`backend` returns the reference to a service."""
        kind = {"=": "Exact", "~": "RegularExpression"}.get(self.path[0], "PathPrefix")
        filters = [{"type": "ResponseHeaderModifier", "responseHeaderModifier": {"set": [{"name": RULE_HEADER, "value": self.name}]}}]
        documents = []
        if not self.service:
            documents.append(kubernetes("torii.io/v1alpha1", "HTTPRouteFilter", self.name, spec={"directResponse": {"statusCode": 403}}))
            filters.append({"type": "ExtensionRef", "extensionRef": {"group": "torii.io", "kind": "HTTPRouteFilter", "name": self.name}})
        elif self.rewrite:
            filters.append({"type": "URLRewrite", "urlRewrite": {"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": self.rewrite}}})
        if self.level:
            targets = [] if self.has_filter else [{"kind": "HTTPRoute", "name": self.name}]
            settings = {"apiKey": {"secretRef": {"name": self.level}}}
            if self.exempt:
                settings["exemptRoutes"] = [{"kind": "HTTPRoute", "name": name} for name in self.exempt]
            documents.append(policy("AuthenticationPolicy", f"{self.name}-{self.level}", *targets, **settings))
        if self.level and self.has_filter:
            filters.append({"type": "ExtensionRef", "extensionRef": {"group": "torii.io", "kind": "AuthenticationPolicy", "name": f"{self.name}-{self.level}"}})
        rule = {"matches": [{"path": {"type": kind, "value": self.path.lstrip("=~")}}], "filters": filters}
        if self.action:
            kind = "RegularExpression" if self.action.startswith("~") else "Exact"
            rule["matches"][0]["queryParams"] = [{"type": kind, "name": "action", "value": self.action.lstrip("~")}]
        if self.service:
            rule["backendRefs"] = [backend(slot.name(self.service))]
        parents = [{"name": "edge", "sectionName": slot.name(name)} for name in LISTENERS if self.listener in (None, name)]
        spec = {"parentRefs": parents, "hostnames": list(self.hostnames), "rules": [rule]}
        return [*documents, kubernetes(GATEWAY_API, "HTTPRoute", self.name, spec=spec)]


def secrets():
    return [secret(level, client=key) for level, key in KEYS.items()]


def random_rule(random, name, main):
    """Most rules have the backend `main`."""
    path = random.choice(MATCHES)
    return Rule(
        name,
        path,
        hostnames=random.choice([(), (), HOSTS[:1], HOSTS[:1], HOSTS[:2], ("*.example.com",)]),
        listener=random.choice([None, None, None, "http", "https"]),
        service=random.choice([main, main, main, main, *BACKENDS, *BACKENDS, None]),
        rewrite=random.choice(["/", "/admin", "/shop"]) if path == "/old" else None,
        level=random.choice([None, None, None, "customer", "staff"]),
        has_filter=random.random() < 0.3,
    )


def random_site(random, prefix):
    """Returns rules of which the first is protected."""
    main = random.choice(BACKENDS)
    rules = [random_rule(random, f"{prefix}-route-{number}", main) for number in range(random.randint(2, 5))]
    if random.random() < 0.1:
        return separate_rules(random, prefix, main)
    # A site with conditions needs over four times as many requests.
    if random.random() < 0.2:
        rules = [dataclasses.replace(rule, action=random.choice([None, *ACTIONS])) for rule in rules]
    exempt = (rules[1].name,) if random.random() < 0.25 else ()
    return [dataclasses.replace(rules[0], level="staff", service=rules[0].service or main, exempt=exempt), *rules[1:]]


def separate_rules(random, prefix, main):
    """Returns protected rules that share no request, and an open expression that overlaps each and has precedence."""
    paths = random.sample(SEPARATE_MATCHES, random.randint(2, len(SEPARATE_MATCHES)))
    rules = []
    for number, (path, level) in enumerate(zip(paths, itertools.cycle(["staff", "customer"]))):
        rules.append(Rule(f"{prefix}-route-{number}", path, service=main, level=level, has_filter=random.random() < 0.3))
    return [*rules, Rule(f"{prefix}-route-{len(rules)}", r"~.*\.php", hostnames=HOSTS[:2], service=main)]


def random_edit(random, rules, prefix):
    """Returns the rules after one is added or removed, or has one other value. The policies that remain stay the same."""
    position, other = random.randrange(len(rules)), random_rule(random, f"{prefix}-added", rules[0].service)
    action = random.choice(["add", "add", "remove", "hostnames", "listener", "service", "path"])
    if action == "add":
        return [*rules, other]
    changes = {"path": other.path, "rewrite": other.rewrite} if action == "path" else {action: getattr(other, action, None)}
    changed = [] if action == "remove" else [dataclasses.replace(rules[position], **changes)]
    return [*rules[:position], *changed, *rules[position + 1 :]]


@dataclass(frozen=True)
class Request:
    host: str
    listener: str
    path: str
    query: str
    level: str | None


def requests(rules):
    """Returns the requests for a site, in the order of their hosts and listeners."""
    targets = [(path, "") for path in [*PATHS, *SPELLINGS]] + list(MISLEADING_TARGETS)
    if any(rule.action for rule in rules):
        targets += itertools.product(PATHS, QUERIES)
    combinations = itertools.product(HOSTS, LISTENERS, targets, [None, *KEYS])
    return [Request(host, listener, *target, level) for host, listener, target, level in combinations]


@functools.cache
def actions(target):
    """Returns the decoded values of `action` in a path or query, or one empty value."""
    return tuple(parse_qs(target.partition("?")[2]).get("action", [""]))


def openings(rules, deliveries):
    """Yields each request that has reached a protected backend and path without its key: the request, the protected
    rule, and whether that rule matches the request. `deliveries` has the rule of each request, the path that the backend
    received with its query, and the page that it served."""
    by_name = {rule.name: rule for rule in rules}
    served = collections.defaultdict(set)
    for request, (name, _, _) in deliveries.items():
        served[actions(request.query)].add((by_name[name], request.host, request.listener, request.path))

    @functools.cache
    def is_open(protected, path, action):
        return is_open_on_purpose(protected, path, served[(action,)])

    for (request, (name, target, page)), protected in itertools.product(deliveries.items(), rules):
        rule = by_name[name]
        if not protected.level or request.level == protected.level or rule.service != protected.service:
            continue
        if name in protected.exempt and set(filter(rule.sends, PATHS)) < set(filter(protected.sends, PATHS)):
            continue
        received = target.partition("?")[0]
        # The gateway cannot know which value of a parameter a backend takes, so each one counts.
        guarded = list(filter(protected.matches_action, actions(target)))
        if not guarded:
            continue
        # The gateway cannot know which backends ignore the letter case, so it must assume that of all.
        readings = list(filter(protected.sends, {received.lower(), page}))
        if not readings:
            continue
        sent = (request.path.lower(), SPELLINGS.get(request.path, request.path))
        is_matched = protected.serves(request.host, request.listener) and any(map(protected.matches_path, sent))
        if is_matched and not protected.allows(rule):
            yield request, protected, True
        elif is_matched and rule.rewritten(request.path) == protected.rewritten(request.path):
            # It is an exception on this host, whatever the others have.
            continue
        elif not all(is_open(protected, reading, action) for reading in readings for action in guarded):
            yield request, protected, False


def is_conflict(rules, request):
    """Returns whether rules with different keys match a request. Only then may the gateway answer it with 500."""
    levels = set()
    for rule in rules:
        is_matched = rule.serves(request.host, request.listener) and rule.matches_path(request.path)
        if rule.level and is_matched and any(map(rule.matches_action, actions(request.query))):
            levels.add(rule.level)
    return len(levels) > 1


def is_open_on_purpose(protected, path, served):
    """Returns whether a narrower or exempt rule gets requests beside the protected one, and sends `path` to the backend.
    A third rule may take that path from it, and then answers for it. The protected rule must send it on no host."""
    if any(rule == protected and protected.rewritten(sent) == path for rule, _, _, sent in served):
        return False
    for rule, host, listener, sent in served:
        is_beside = protected.serves(host, listener) and rule.service == protected.service and rule.level != protected.level
        if is_beside and protected.allows(rule) and protected.rewritten(sent) == rule.rewritten(sent) and rule.sends(path):
            return True
    return False
