"""Random sites and edits: no request reaches a protected backend and path unreported, and harmless edits raise no alarm.

TORII_POLICY_SITES sets the number of sites, and TORII_POLICY_SEED the first seed. TORII_POLICY_RESULTS names a file for the counts.
"""

import itertools
import json
import os
import random
import re
from pathlib import Path

from chaos.edge import sites
from chaos.harness.wait import wait_until
from chaos.local.resources import Site

SITES = int(os.environ.get("TORII_POLICY_SITES", "6"))
FIRST_SEED = int(os.environ.get("TORII_POLICY_SEED", "1"))
VERSION_HOST = "version.example.com"
# Status lists this many ways for one policy and backend.
MAX_LISTED = 3
BYPASS = re.compile(r"is bypassed on host (\S+), port (\d+)")
versions = itertools.count()


def serve(site, documents, is_confirmed=True):
    """Returns whether the documents were stored. If so, both listeners serve them."""
    version = str(next(versions))
    edit = {"type": "ResponseHeaderModifier", "responseHeaderModifier": {"set": [{"name": "x-version", "value": version}]}}
    marker = site.route("version", "/version", ["green"], [VERSION_HOST], filters=[edit])
    site.confirmation = Site.confirmation if is_confirmed else ()
    result = site.try_serve(marker, *sites.secrets(), *documents)
    if result.returncode == 1 and not is_confirmed and "--allow-unprotected" in result.stderr:
        return False
    assert result.returncode in (0, 3), result.stderr
    for options in ({}, {"tls": True}):
        wait_until(lambda: site.get("/version", host=VERSION_HOST, **options).headers.get("x-version") == version)
    return True


def documents_of(rules):
    return [document for rule in rules for document in rule.documents()]


def observe(site):
    """Returns the rule and the received path of each delivered request, and the requests that lacked a key."""
    deliveries, refused = {}, set()
    for request in sites.REQUESTS:
        headers = {"x-api-key": sites.KEYS[request.level]} if request.level else {}
        response = site.get(request.path, headers, host=request.host, tls=request.listener == "https")
        if response.status == 200:
            deliveries[request] = response.headers[sites.RULE_HEADER], response.echo["path"]
        elif response.status == 401:
            refused.add(request)
    return deliveries, refused


def reported_ways(site):
    """Returns the hosts and ports on which status says that each policy is bypassed."""
    ways = {}
    for problem in json.loads(site.deployment.run("status", "-o", "json").stdout)["problems"]:
        text = json.dumps(problem)
        name = re.search(r"(route-\d|added)-(staff|customer)", text)
        for host, port in BYPASS.findall(text)[:1]:
            ways.setdefault(name[1], []).append((host, int(port)))
    return ways


def silent_openings(rules, found, ways):
    silent = []
    for request, protected, is_matched in found:
        listed = ways.get(protected.name, [])
        port = sites.LISTENERS[request.listener][1]
        is_listed = any(way_port == port and request.host.endswith(host.lstrip("*")) for host, way_port in listed)
        if is_matched or not (is_listed or len(listed) >= MAX_LISTED):
            silent.append(f"{request} avoids {protected.name} among {rules}")
    return silent


def test_protection_holds_in_every_state(deployment):
    site = Site(deployment, "HTTPRoute")
    silent, harmless, false_alarms = [], 0, []
    for seed in range(FIRST_SEED, FIRST_SEED + SITES):
        generator = random.Random(seed)
        rules = sites.random_site(generator)
        documents = documents_of(rules)
        generator.shuffle(documents)
        serve(site, [])
        for count in range(1, len(documents)):
            assert site.try_serve(*sites.secrets(), *documents[:count], flags=()).returncode == 0
        serve(site, documents)
        (deliveries, refused), ways = observe(site), reported_ways(site)
        before = list(sites.openings(rules, deliveries))
        silent += [f"seed {seed}: {text}" for text in silent_openings(rules, before, ways)[:1]]

        edited = sites.random_edit(generator, rules)
        is_accepted = serve(site, documents_of(edited), is_confirmed=False)
        if not is_accepted:
            serve(site, documents_of(edited))
        (deliveries, _), new_ways = observe(site), reported_ways(site)
        after = list(sites.openings(edited, deliveries))
        silent += [f"seed {seed}, edited: {text}" for text in silent_openings(edited, after, new_ways)[:1]]

        known = {(request, protected.name) for request, protected, _ in before}
        if not refused & set(deliveries) and all((request, protected.name) in known for request, protected, _ in after):
            harmless += 1
            opened = {protected.name for _, protected, _ in after}
            if not is_accepted or set(new_ways) - set(ways) - opened:
                false_alarms.append(f"seed {seed}: {'warned about' if is_accepted else 'refused'} {set(rules) ^ set(edited)} among {rules}")

    site.confirmation = Site.confirmation
    serve(site, [])
    counts = {"sites": SITES, "silent_openings": len(silent), "harmless_edits": harmless, "false_alarms": len(false_alarms) / max(harmless, 1)}
    if path := os.environ.get("TORII_POLICY_RESULTS"):
        Path(path).parent.mkdir(parents=True, exist_ok=True)
        Path(path).write_text(json.dumps(counts, indent=2) + "\n")
    assert not silent and counts["false_alarms"] <= 0.02, "\n".join([str(counts), *silent, *false_alarms])
