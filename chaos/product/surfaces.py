"""Reads each place that shows a status, as a user or a tool would. Each reader returns whether it is green, and what it shows."""

import functools
import json
import re
import urllib.parse

from chaos.harness.clients import Connection, Response
from chaos.local.deployment import DIR
from chaos.product import backends, credentials
from chaos.product.model import PATHS, hostname

TIMEOUT_SECONDS = 20


def first_line(address, path, headers, **options):
    """Like `clients.request`, for a watch."""
    connection = Connection(address, **options)
    with connection.start(path, headers) as response:
        return Response(response.status, response.headers, response.readline())


def sum_of(metrics, name, *labels):
    """Adds up the series that have all these label values."""
    series = re.findall(rf"(?m)^{name}(\{{.*\}})? (\S+)$", metrics)
    return sum(float(value) for own, value in series if all(f'"{label}"' in own for label in labels))


def state_in(statuses, key):
    for status in statuses:
        resource = status["resource"]
        # A zone adds a suffix to its copy of a global object.
        if (resource["kind"], resource["mesh"], resource["name"].removesuffix("_global")) == key:
            return status["state"] == "Served", json.dumps(status)
    return False, "not listed"


class Surfaces:
    def __init__(self, deployment):
        self.deployment = deployment

    def torii(self, *arguments):
        return self.deployment.torii(*arguments, timeout=TIMEOUT_SECONDS)

    def of_deployment(self):
        return {"/torii/status": self.problems, "status --check": self.status_check, "torii_problems": self.problems_metric}

    def of_route(self, key):
        readers = {"REST": self.rest, "status --resources": self.status_resources, "describe": self.describe, "the console": self.console}
        if key[0] == "HTTPRoute":
            readers["the condition Served"] = self.condition
        return {name: functools.partial(read, key) for name, read in readers.items()}

    def errors(self):
        return [problem for problem in self.deployment.rest("/torii/status").echo.get("problems", []) if problem["severity"] == "error"]

    def problems(self):
        # A refused file says nothing about whether the stored resources are served.
        errors = [error for error in self.errors() if error["code"] != "FilesNotApplied"]
        return not errors, "; ".join(f"{error['code']}: {error['reason']}" for error in errors)

    def status_check(self):
        result = self.torii("status", "--check")
        return result.returncode == 0 or {error["code"] for error in self.errors()} == {"FilesNotApplied"}, result.stderr

    def problems_metric(self):
        count = sum_of(self.deployment.metrics(), "torii_problems", "error")
        return count == 0, f"{count} errors"

    def states_metric(self, kind):
        metrics = self.deployment.metrics()
        served, total = (sum_of(metrics, "torii_resource_states", kind, *labels) for labels in (["Served"], []))
        return 0 < served == total, f"{served} of {total} are served"

    def rest(self, key, at="global"):
        return state_in(self.deployment.rest("/torii/status/resources", at=at).echo, key)

    def status_resources(self, key):
        return state_in(json.loads(self.torii("status", "--resources", "-o=json").stdout or "[]"), key)

    def describe(self, key):
        state = self.torii("describe", key[0].lower(), key[2]).stdout.partition("\nState: ")[2]
        return state.startswith("Served"), state

    def condition(self, key):
        for change in self.deployment.rest("/torii/gateway-api/status", send=first_line).echo["changes"]:
            if f"{change['name']}.{change.get('namespace')}" == key[2]:
                conditions = [own for parent in change["status"]["parents"] for own in parent["conditions"] if own["type"] == "torii.io/Served"]
                return {own["status"] for own in conditions} == {"True"}, json.dumps(conditions)
        return False, "not listed"

    def console_page(self, path, user="global"):
        form = urllib.parse.urlencode({"token": (DIR / f"{user}.token").read_text(), "csrf": ""})
        login = self.deployment.rest("/gui/login", headers={"content-type": "application/x-www-form-urlencoded"}, method="POST", body=form)
        assert login.status == 200, login
        headers = {"cookie": login.headers["set-cookie"].split(";")[0], "x-csrf-token": re.search('data-csrf="(.*?)"', login.body.decode())[1]}
        return self.deployment.rest(path, headers=headers).body.decode()

    def console(self, key):
        page = self.console_page("/gui/resource?" + urllib.parse.urlencode(dict(zip(("kind", "mesh", "name"), key))))
        state = page.partition('data-state="')[2][:20]
        return state.startswith("Served"), state

    def explain(self, team, route, zone, uses_password):
        headers = [f"--header={name}: {value}" for name, value in credentials.user_headers(team, uses_password).items()]
        zones = [f"--zone={zone}"] if len(self.deployment.zones) > 1 else []
        result = self.torii("explain", f"http://{hostname(team)}{PATHS[route]}{credentials.token_query()}", *zones, f"--client-ip={backends.OFFICE_ADDRESS}", *headers)
        return result.returncode == 0, result.stdout.partition("not selected")[0] + result.stderr
