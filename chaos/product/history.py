"""Generates a history from a seed, and shrinks one that fails.

A history has several episodes. Each takes a few features, mixes some of their steps, and ends with `recover`. Most steps of an
episode concern the same route and zone, because features that do not touch the same thing cannot break each other.
"""

import dataclasses
import functools
import inspect
import itertools
import random

from chaos.product import backends, model
from chaos.product.actions import ACTIONS, edits, faults, vault
from chaos.product.actions.operations import EXTRAS

# The variants of the deployment, and the probability of each if no feature of the history needs it.
OPTIONS = {
    # west runs `torii zone run` and `torii dp run` on two hosts, in place of `torii run`.
    "separate-parts": 0.3,
    # west has three nodes.
    "zone-nodes": 0.05,
    # Workload certificates last a minute.
    "short-lifetimes": 0.05,
    "three-nodes": 0.1,
    # west also has a sidecar and a zone ingress.
    "mesh": 0.05,
    # The shop saves files for `torii run -f`, in place of `torii apply`.
    "files": 0.15,
    # Each team has a wildcard listener.
    "wildcards": 0.4,
    # The blog's HTTPS listener is in a ListenerSet. It excludes `wildcards`.
    "listener-set": 0.1,
}
PARTS = {"east": ["east-zone", "east-gateway", "replica", "global"], "west": ["west-zone", "west-gateway"]}
MANNERS = "drop|reset|one-way|lose"
ARGUMENTS = {"team": (*model.TEAMS, model.PLATFORM), "route": (*model.PATHS, "tcp"), "extent": ("alone", "with-policy")}
EPISODES = 4
FOCUS = 0.85
# Every fifth history on hosts starts with this. It is not mixed with other faults: a proxy that also loses its saved configuration goes back.
REWIND_EPISODE = ("protect blog checkout api-key", "apply-and-rewind-zone", "wait 20", "recover")


def any_of(values):
    return "|".join(values)


@dataclasses.dataclass
class Feature:
    """In a step, `a|b` is a choice, NUMBER is any number, and TEAM, ROUTE, ZONE and PART are usually those of the episode."""

    steps: list
    # These come before and after the other steps of the episode.
    first: str = ""
    last: str = ""
    options: tuple = ()
    # How often a small group has the feature.
    weight: int = 1
    # What the episode must be about.
    focus: dict = dataclasses.field(default_factory=dict)


FEATURES = {
    "routes": Feature(["set-backend TEAM ROUTE first|second|second", "set-match TEAM ROUTE prefix|regex", "rename TEAM ROUTE with-policy", "toggle-many-hosts TEAM"]),
    "mistakes": Feature(["rename TEAM ROUTE alone", "set-match TEAM ROUTE invalid-regex", "set-backend TEAM ROUTE wrong|wrong|missing", "misspell-target TEAM ROUTE"], weight=3),
    "prune": Feature(["remove TEAM ROUTE|main", "unprotect TEAM ROUTE"]),
    "rejections": Feature(["set-match TEAM ROUTE rejected-regex", "patch rejected", "replace-key shop|blog"], weight=3),
    "authentication": Feature(
        [
            "protect TEAM ROUTE api-key|password|jwt",
            f"protect TEAM ROUTE {any_of(model.ALTERNATIVES)}",
            f"protect TEAM ROUTE {any_of(model.TOKEN_SOURCES)}",
            "protect TEAM ROUTE missing-secret|dead-issuer|login",
            "protect-gateway api-key|none",
            "replace-restrictions NUMBER",
            "log-query-token",
        ],
        weight=2,
    ),
    "authorization": Feature(["protect TEAM ROUTE addresses|external", "protect TEAM ROUTE nobody|missing-service|claims-without-token", "protect-gateway addresses|none", "exempt TEAM ROUTE", "trust-cdn", "replace-restrictions NUMBER"]),
    "limits": Feature(["toggle-policy TEAM ROUTE RateLimitPolicy|BodyLimitPolicy", "limit-headers 50Ki|70Ki", f"exhaust-limit {any_of(vault.LIMIT_KEYS)}"]),
    "responses": Feature(["toggle-policy TEAM ROUTE CompressionPolicy|CORSPolicy|ErrorPagePolicy|HTTPRouteFilter|SessionPersistencePolicy|BackendTrafficPolicy", "set-listener-default timeouts|retry"]),
    "secrets": Feature(["replace-key TEAM", "replace-certificate valid same-secret|new-secret", f"replace-certificate {any_of(model.BAD_CERTIFICATES)} same-secret|new-secret", "look-as-viewer"]),
    "on-demand-certificates": Feature(
        ["load-certificates eagerly", "replace-certificate valid same-secret|new-secret", "replace-certificate wrong-key|deleted same-secret"],
        first="load-certificates on-demand",
        options=("listener-set",),
        focus={"TEAM": "blog"},
    ),
    "patches": Feature(["patch none|rejected|rejected", f"patch {any_of(model.BREAKING_PATCHES)}", "protect TEAM checkout api-key|addresses"], first="patch valid", weight=2),
    "roles": Feature(["rename TEAM ROUTE with-policy", "grant-and-withdraw-role TEAM"], weight=2),
    "undo": Feature(["undo"], last="undo"),
    "plan": Feature(["set-backend TEAM ROUTE first|second|missing", "remove TEAM ROUTE|main"]),
    "rollouts": Feature(["set-backend TEAM ROUTE second|wrong", "control-rollout pause|promote|abort|retry"], weight=3),
    "health": Feature(["remove TEAM main", "drain ZONE"], first="enable health", weight=2),
    "drains": Feature(["drain ZONE", "drain ZONE", "undrain ZONE"], first="enable health"),
    "failover": Feature(["scale-to-zero TEAM ROUTE ZONE", "break-backend TEAM ROUTE ZONE refuse|hang|503", "set-backend TEAM ROUTE second"], first="enable failover", weight=5),
    "mesh": Feature(
        ["kill|stop|freeze sidecar|ingress", f"partition-zones {MANNERS}", "deny-stock", "drain west", "rotate mesh-ca"],
        first="set-backend shop ROUTE stock",
        options=("mesh",),
        focus={"TEAM": "shop", "ZONE": "west"},
    ),
    "external-services": Feature([f"break-backend shop ROUTE everywhere {any_of(backends.PARTNER_MODES)}"], first="set-backend shop ROUTE partner", focus={"TEAM": "shop"}),
    "tokens": Feature(["revoke global|ZONE", "write-in-zone ZONE"]),
    "rotations": Feature(["rotate mesh-ca|ca|keys", "rotate-signing-key dataplane|dataplane|user|zone"]),
    "backups": Feature(["replace-key TEAM", "revoke global", "rotate-signing-key dataplane|user"], first="back-up", last="restore"),
    "other-kinds": Feature([f"add-resources {any_of(EXTRAS['resources'])}"]),
    "other-commands": Feature([f"run-commands {any_of(EXTRAS['commands'])}"]),
    "kills": Feature(["kill|freeze PART", "power-off PART"], first="keep-writing global|ZONE"),
    "restarts": Feature(["stop PART", "stop replica|west-gateway", "upgrade PART", "reload east-gateway|replica|west-gateway"], weight=3),
    "partitions": Feature([f"partition PART {MANNERS}", f"partition PART {MANNERS}", f"partition-zones {MANNERS}"], weight=3),
    "disks": Feature(["fill-disk PART 0|20"], first="keep-writing global|ZONE"),
    "clocks": Feature(["shift-clock PART 30|-30|7200|-7200|259200"]),
    "backends": Feature(
        [
            f"break-backend TEAM ROUTE ZONE|everywhere {any_of(backends.FAILING_MODES + backends.HARMLESS_MODES)}",
            "break-backend platform tcp everywhere refuse",
            "scale-to-zero TEAM ROUTE ZONE",
        ]
    ),
    "short-lifetimes": Feature(
        [f"partition west-zone {MANNERS}", "freeze global|west-zone", "stop west-gateway"],
        first="shorten-token",
        last="wait 5|40",
        options=("separate-parts", "short-lifetimes"),
        focus={"ZONE": "west"},
    ),
    "zone-nodes": Feature(
        [
            "kill|stop|freeze|power-off west-zone|west-2|west-3",
            f"partition-node west-zone|west-2|west-3 {MANNERS}",
            "revoke|write-in-zone west",
            "wait 20",
        ],
        options=("separate-parts", "zone-nodes"),
        focus={"ZONE": "west"},
    ),
    "three-nodes": Feature(
        ["kill|freeze|power-off global|node-2|node-3", f"partition global|node-2|node-3 {MANNERS}", "transfer-leader east|node-2|node-3", "lag-node"],
        first="keep-writing global",
        options=("three-nodes",),
    ),
}
# A cluster has one zone, and only kubectl writes to it.
CLUSTER_FEATURES = {
    **{name: FEATURES[name] for name in ("routes", "mistakes", "prune", "rejections", "authentication", "authorization", "limits", "responses", "secrets", "on-demand-certificates", "patches", "backends")},
    "kills": Feature(["crash-container global|zone|kube|gateway"], weight=3),
    "restarts": Feature(["delete-pod control-plane|gateway"], weight=3),
    "partitions": Feature(["stop-api-server"]),
}
# A step that writes belongs to the feature by which it writes.
WRITES = {"apply": None, "apply-and-wait": None, "plan-and-apply": "plan", "roll-out everywhere|everywhere|east|west": "rollouts"}


@dataclasses.dataclass(frozen=True)
class History:
    api: str
    options: tuple
    steps: tuple
    # The feature of each step that has one. Only a generated history has these.
    features: tuple = ()

    @classmethod
    def parse(cls, document):
        """Raises `ValueError` for a document of another shape, and for unknown or missing words."""
        if not isinstance(document, dict) or not {"steps"} <= document.keys() <= {"api", "options", "steps"}:
            raise ValueError("a history must have `steps`, and may have only `api` and `options` besides")
        api, options, steps = str(document.get("api", "HTTPRoute")), document.get("options", []), document["steps"]
        for entries in (options, steps):
            if not isinstance(entries, list) or not all(isinstance(entry, str) and entry.strip() for entry in entries):
                raise ValueError("`options` and `steps` must be lists of text")
        history = cls(api, consistent(api, options), tuple(steps))
        unknown = ({history.api} - set(model.APIS)) | (set(history.options) - {*OPTIONS, "cluster"}) | ({step.split()[0] for step in history.steps} - set(ACTIONS))
        if unknown:
            raise ValueError(f"the history has an unknown API, option or action: {', '.join(sorted(unknown))}")
        for name, *arguments in map(str.split, history.steps):
            parameters = list(inspect.signature(ACTIONS[name]).parameters)[1:]
            if len(arguments) != len(parameters):
                raise ValueError(f"a step has the wrong number of words. Write `{name} {' '.join(parameters).upper()}`")
            for parameter, word in zip(parameters, arguments):
                if word not in ARGUMENTS.get(parameter, [word]):
                    raise ValueError(f"the {parameter} of `{name}` cannot be {word}. Write one of: {', '.join(ARGUMENTS[parameter])}")
        return history

    def document(self):
        return {"api": self.api, "options": list(self.options), "steps": list(self.steps)}


@functools.cache
def covering_groups(names):
    """Returns groups of five features that together have every pair."""
    generator, missing, groups = random.Random(0), set(itertools.permutations(names, 2)), []
    while missing:
        group = list(generator.choice(sorted(missing)))
        while len(group) < 5:
            candidates = [name for name in generator.sample(names, len(names)) if name not in group]
            group.append(max(candidates, key=lambda name: sum((name, own) in missing for own in group)))
        missing -= set(itertools.permutations(group, 2))
        groups.append(group)
    return groups


def generate(seed, is_cluster=False, episodes=EPISODES):
    generator, table = random.Random(seed), CLUSTER_FEATURES if is_cluster else FEATURES
    api = "HTTPRoute" if is_cluster else generator.choice(["HTTPRoute"] * 3 + list(model.APIS))
    options, parts = {name for name, probability in OPTIONS.items() if generator.random() < probability}, []
    groups = covering_groups(tuple(table))
    for number in range(seed * episodes, (seed + 1) * episodes):
        # Large groups make all pairs meet. In small ones, fewer faults excuse a failure.
        if number % 2:
            names = groups[number // 2 % len(groups)]
        else:
            names = generator.choices(list(table), [feature.weight for feature in table.values()], k=2)
        features = {name: table[name] for name in names}
        options.update(*(feature.options for feature in features.values()))
        parts.append(Episode(generator, features, is_cluster).generate())
    # A short token stays, and would change all later episodes.
    parts.sort(key=lambda steps: ("shorten-token", "short-lifetimes") in steps)
    if is_cluster:
        options = options & {"wildcards", "listener-set"} | {"cluster"}
    elif seed % 5 == 0 and "zone-nodes" not in options:
        parts.insert(0, [(step, None) for step in REWIND_EPISODE])
    return History(api, consistent(api, options), *zip(*itertools.chain(*parts)))


def consistent(api, options):
    options = set(options)
    if options & {"zone-nodes", "short-lifetimes"}:
        options.add("separate-parts")
    if api != "HTTPRoute":
        options -= {"wildcards", "listener-set"}
    if "listener-set" in options:
        options.discard("wildcards")
    return tuple(sorted(options))


class Episode:
    def __init__(self, generator, features, is_cluster):
        self.generator, self.features, self.is_cluster = generator, features, is_cluster
        self.choices = {"TEAM": model.TEAMS, "ROUTE": model.EDITED_ROUTES, "ZONE": model.ZONES[:1] if is_cluster else model.ZONES}
        self.focus = {name: generator.choice(values) for name, values in self.choices.items()}
        for feature in features.values():
            self.focus |= feature.focus
        self.steps, self.has_edits, self.faults = [], False, 0

    def sometimes(self, probability):
        return self.generator.random() < probability

    def word(self, template):
        word = self.generator.choice(template.split("|"))
        if word == "NUMBER":
            return str(self.generator.randrange(1000))
        if word == "PART":
            return self.generator.choice(PARTS[self.word("ZONE")])
        if word in self.focus:
            return self.focus[word] if self.sometimes(FOCUS) else self.generator.choice(self.choices[word])
        return word

    def add(self, template, feature=None):
        words = [self.word(word) for word in template.split()]
        self.steps.append((" ".join(words), feature))
        self.has_edits |= ACTIONS[words[0]].__module__ == edits.__name__
        self.faults += ACTIONS[words[0]].__module__ == faults.__name__ and words[0] not in ("end", "wait")

    def write(self, is_plain=False):
        if not self.has_edits:
            return
        weights = [6 if feature in self.features else 1 for feature in WRITES.values()]
        [template] = ["apply"] if is_plain or self.is_cluster else self.generator.choices(list(WRITES), weights)
        self.add(template, WRITES[template])
        if WRITES[template] == "rollouts" and self.sometimes(0.6):
            self.add("finish-rollout")
        self.has_edits = False

    def generate(self):
        """Returns each step with its feature."""
        mixed = []
        for name, feature in self.features.items():
            if feature.first:
                self.add(feature.first, name)
            # With few features, each gets more steps.
            count = self.generator.randint(1, min(len(feature.steps), 7 - len(self.features)))
            mixed += [(template, name) for template in self.generator.sample(feature.steps, count)]
        if self.has_edits:
            self.write(is_plain=True)
            self.add("check")
        self.generator.shuffle(mixed)
        for template, name in mixed:
            self.add(template, name)
            if self.sometimes(0.7):
                self.write()
            if not self.has_edits and self.sometimes(0.4):
                self.add("check")
            if self.faults > 1 and self.sometimes(0.25):
                self.add("end oldest|newest")
        self.write()
        for name, feature in self.features.items():
            if feature.last:
                self.add(feature.last, name)
        self.add("check")
        if self.faults > 1 and self.sometimes(0.7):
            self.add("end oldest|oldest|newest")
            self.add("wait 1|20")
            self.add("check")
        self.add("recover")
        return self.steps


def all_pairs(is_cluster):
    """Returns the pairs that can meet. A history has only one route API."""
    features, apis = (CLUSTER_FEATURES, model.APIS[:1]) if is_cluster else (FEATURES, model.APIS)
    return {tuple(sorted(pair)) for pair in [*itertools.combinations(features, 2), *itertools.product(features, apis)]}


def pairs_met(history, executed):
    """Returns the pairs of features that had steps in one episode, or that one step had with the deployment."""
    always = {history.api, *(set(history.options) & set(FEATURES))}
    pairs, present = set(), set(always)
    for position in executed:
        if history.steps[position] == "recover":
            present = set(always)
        elif history.features[position]:
            present.add(history.features[position])
            pairs.update(itertools.combinations(sorted(present), 2))
    return pairs


def shrink(history, first_failing):
    """Returns a shorter history that fails in the same way.

    `first_failing` takes a list of histories. It returns one that fails, without the steps that did not run, or else `None`.
    """

    def without(start, end):
        return History(history.api, history.options, history.steps[:start] + history.steps[end:])

    ends = [position + 1 for position, step in enumerate(history.steps[:-1]) if step == "recover"]
    history = first_failing([without(0, end) for end in reversed(ends)]) or history
    size = len(history.steps) // 2
    while size:
        shorter = first_failing([without(start, start + size) for start in range(0, len(history.steps), size)])
        history = shorter or history
        size = min(size, len(history.steps) // 2) if shorter else size // 2
    while True:
        fewer = {consistent(history.api, set(history.options) - {option}) for option in history.options if option != "cluster"}
        simpler = first_failing([History(history.api, options, history.steps) for options in sorted(fewer - {history.options})])
        if not simpler:
            return history
        history = simpler
