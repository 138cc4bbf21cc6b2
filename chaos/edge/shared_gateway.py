"""Serves many generated sites on one Gateway, edits them, and counts the silent openings and the false alarms.

Each site has its own listeners and backends. The sites of one round share the waits for Envoy and the reads of status.
"""

import abc
import concurrent.futures
import dataclasses
import itertools
import json
import os
import random
import re

from chaos.edge import sites
from chaos.harness.clients import Connection, request
from chaos.harness.wait import wait_until
from chaos.local.resources import GATEWAY_API, kubernetes, policy

FIRST_SEED = int(os.environ.get("TORII_POLICY_SEED", "1"))
SITES_PER_ROUND = 25
MAX_FALSE_ALARMS = 0.02
VERSION_HOST = "version.example.com"
# Status lists this many ways for one policy and backend.
MAX_LISTED = 3
BYPASS = re.compile(r"is bypassed on host (\S+), port (\d+)")


@dataclasses.dataclass
class Site:
    seed: int
    slot: sites.Slot
    rules: list
    edited: list
    # The documents of `rules`, in the order in which they are written.
    documents: list


@dataclasses.dataclass
class Observation:
    delivered: set
    # The requests that lacked a key, or that a rule has refused by itself.
    refused: set
    openings: list
    # The requests that got 500 without a conflict of two policies.
    failed: list
    # The hosts and ports on which status says that the policy of each rule is bypassed.
    ways: dict

    def silent_openings(self, slot):
        for sent, protected, is_matched in self.openings:
            listed = self.ways.get(protected.name, [])
            is_listed = any(port == slot.port(sent.listener) and sent.host.endswith(host.lstrip("*")) for host, port in listed)
            if is_matched or not (is_listed or len(listed) >= MAX_LISTED):
                yield f"{sent} avoids {protected.name}"

    def is_harmless_after(self, before):
        known = {(sent, protected.name) for sent, protected, _ in before.openings}
        return not before.refused & self.delivered and all((sent, protected.name) in known for sent, protected, _ in self.openings)

    def has_needless_warning_after(self, before):
        return bool(set(self.ways) - set(before.ways) - {protected.name for _, protected, _ in self.openings})


@dataclasses.dataclass
class Report:
    sites: int = 0
    delivered_requests: int = 0
    harmless_edits: int = 0
    # One entry for each state of a site that has any.
    silent_openings: list = dataclasses.field(default_factory=list)
    false_conflicts: list = dataclasses.field(default_factory=list)
    false_alarms: list = dataclasses.field(default_factory=list)

    def counts(self):
        return vars(self) | {
            "silent_openings": len(self.silent_openings),
            "false_conflicts": len(self.false_conflicts),
            "false_alarms": len(self.false_alarms) / max(self.harmless_edits, 1),
        }

    def check(self):
        counts = self.counts()
        assert self.delivered_requests, "no request has reached a backend"
        print(*self.false_alarms, sep="\n")
        failures = [*self.silent_openings, *self.false_conflicts]
        assert not failures and counts["false_alarms"] <= MAX_FALSE_ALARMS, "\n".join([str(counts), *failures, *self.false_alarms])


class SharedGateway(abc.ABC):
    """A subclass writes the documents with one tool. It sets `address` to that of the proxy."""

    address = None
    source = "127.0.0.1"
    versions = itertools.count()

    def __init__(self, count):
        self.seeds = range(FIRST_SEED, FIRST_SEED + count)
        self.slots = [sites.Slot(number) for number in range(min(count, SITES_PER_ROUND))]

    @abc.abstractmethod
    def backend(self, service):
        """Returns the reference to a service."""

    @abc.abstractmethod
    def create(self, round_sites):
        """Writes the documents of each site one after the other."""

    @abc.abstractmethod
    def edit(self, site, documents):
        """Replaces the documents of a site, also if that is refused at first. Returns the refusal."""

    @abc.abstractmethod
    def apply(self, documents):
        """Writes documents that belong to no site."""

    @abc.abstractmethod
    def delete(self, documents):
        """Deletes whole sites."""

    @abc.abstractmethod
    def status(self, version):
        """Returns the output of `torii status -o json`, once it reflects the marker of `version`."""

    def gateway(self, class_name):
        listeners = [listener for slot in self.slots for listener in slot.listeners()]
        return kubernetes(GATEWAY_API, "Gateway", "edge", spec={"gatewayClassName": class_name, "listeners": listeners})

    def services(self):
        """Returns the backend of each service."""
        return {"version": "nginx"} | {slot.name(backend): backend for slot in self.slots for backend in sites.BACKENDS}

    def documents(self, rules, slot):
        return [document for rule in rules for document in rule.documents(slot, self.backend)]

    def marker(self, version):
        """Returns routes and a policy whose version shows in responses, and in a warning about a bypass."""
        edit = {"type": "ResponseHeaderModifier", "responseHeaderModifier": {"set": [{"name": "x-version", "value": version}]}}
        spec = {"parentRefs": [{"name": "edge"}], "rules": [{"filters": [edit], "backendRefs": [self.backend("version")]}]}
        key = {"secretRef": {"name": "staff"}, "from": [{"header": version}]}
        bypass = {"parentRefs": [{"name": "edge", "sectionName": self.slots[0].name("http")}], "hostnames": [f"{version}.example.com"]}
        return [
            kubernetes(GATEWAY_API, "HTTPRoute", "version", spec=spec | {"hostnames": [VERSION_HOST]}),
            policy("AuthenticationPolicy", "version", {"kind": "HTTPRoute", "name": "version"}, apiKey=key),
            kubernetes(GATEWAY_API, "HTTPRoute", "version-bypass", spec=spec | bypass),
        ]

    def settle(self):
        """Waits until all listeners serve the earlier writes, and status describes them. Returns the problems."""
        version = f"version-{next(self.versions)}-marker"
        self.apply(self.marker(version))
        for slot, listener in itertools.product(self.slots, sites.LISTENERS):
            options = self.options(slot, listener, VERSION_HOST)
            wait_until(lambda: request(self.address, "/", {version: sites.KEYS["staff"]}, **options).headers["x-version"] == version, 300)
        return json.loads(self.status(version))["problems"]

    def options(self, slot, listener, host):
        return {"host": host, "port": slot.port(listener), "tls": listener == "https", "source": self.source}

    def observe(self, site, rules, problems):
        deliveries, refused, failed, ways = {}, set(), [], {}
        for (host, listener), requests in itertools.groupby(sites.requests(site.rules), lambda sent: (sent.host, sent.listener)):
            connection = None
            for sent in requests:
                connection = connection or Connection(self.address, **self.options(site.slot, listener, host))
                response = connection.send(sent.path + sent.query, {"x-api-key": sites.KEYS[sent.level]} if sent.level else {})
                # Any other response, such as 503, could hide an opening.
                assert response.status in (200, 400, 401, 403, 404, 500), f"seed {site.seed}: {sent}: {response}"
                if response.status == 200:
                    deliveries[sent] = tuple(response.headers[name] for name in (sites.RULE_HEADER, "x-received", "x-page"))
                elif response.status in (401, 403):
                    refused.add(sent)
                elif response.status == 500 and not sites.is_conflict(rules, sent):
                    failed.append(sent)
                if not connection.http.sock:
                    connection = None
            if connection:
                connection.http.close()
        for text in map(json.dumps, problems):
            if (way := BYPASS.search(text)) and (name := re.search(rf"(site-{site.seed}-(?:route-\d|added))-(?:staff|customer)", text)):
                ways.setdefault(name[1], []).append((way[1], int(way[2])))
        return Observation(set(deliveries), refused, list(sites.openings(rules, deliveries)), failed, ways)

    def observe_all(self, round_sites, rules):
        problems = self.settle()
        # With several clients, this process and Envoy work at the same time.
        with concurrent.futures.ThreadPoolExecutor(3) as threads:
            return list(threads.map(self.observe, round_sites, rules, itertools.repeat(problems)))

    def generate(self, seed, slot):
        generator, prefix = random.Random(seed), f"site-{seed}"
        rules = sites.random_site(generator, prefix)
        documents = self.documents(rules, slot)
        generator.shuffle(documents)
        return Site(seed, slot, rules, sites.random_edit(generator, rules, prefix), documents)

    def run(self):
        report = Report()
        for start in range(0, len(self.seeds), len(self.slots)):
            self.run_round([self.generate(seed, slot) for seed, slot in zip(self.seeds[start:], self.slots)], report)
        return report

    def run_round(self, round_sites, report):
        self.create(round_sites)
        first = self.observe_all(round_sites, [site.rules for site in round_sites])
        edits = [self.documents(site.edited, site.slot) for site in round_sites]
        refusals = [self.edit(site, documents) for site, documents in zip(round_sites, edits)]
        second = self.observe_all(round_sites, [site.edited for site in round_sites])
        for site, before, after, refusal in zip(round_sites, first, second, refusals):
            report.sites += 1
            for state, rules, seen in (("", site.rules, before), (", edited", site.edited, after)):
                report.delivered_requests += len(seen.delivered)
                if text := next(seen.silent_openings(site.slot), None):
                    report.silent_openings.append(f"seed {site.seed}{state}: {text} among {rules}")
                if seen.failed:
                    report.false_conflicts.append(f"seed {site.seed}{state}: {seen.failed[0]} gets 500 among {rules}")
            if after.is_harmless_after(before):
                report.harmless_edits += 1
                if refusal or after.has_needless_warning_after(before):
                    change = [rule for rule in site.edited if rule not in site.rules] or f"the removal of {set(site.rules) - set(site.edited)}"
                    report.false_alarms.append(f"seed {site.seed}: {change} among {site.rules}: {refusal or after.ways}")
        self.delete([document for documents in edits for document in documents])
