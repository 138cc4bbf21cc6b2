"""Runs the cases of one application behind one gateway, and writes "passed" or the error of each to outcomes.json.

test_defaults.py starts this as the first process of new namespaces, so the servers end with it.
"""

import json
import os
import shlex
import sys
import traceback
from concurrent.futures import ThreadPoolExecutor

from chaos.applications import host
from chaos.applications.cases import APPLICATIONS
from chaos.harness.files import write_results
from chaos.harness.wait import wait_until
from chaos.local.deployment import DIR, clear_directory

INHERITED_VARIABLES = {"HOME", "NODE_PATH", "PATH", "PYTHONDONTWRITEBYTECODE", "TORII_BINARY", "TORII_ENVOY"}
CA_VARIABLES = ("AWS_CA_BUNDLE", "CURL_CA_BUNDLE", "GIT_SSL_CAINFO", "NODE_EXTRA_CA_CERTS", "REQUESTS_CA_BUNDLE", "SSL_CERT_FILE")


def other_routes(backends):
    """Returns a redirect and a protected route on the application's hostname. They make Torii guard all its paths."""

    def document(version, kind, name, **fields):
        return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": "default"}, **fields}

    def route(name, **rule):
        spec = {"parentRefs": [{"name": "edge", "sectionName": "https"}], "rules": [{"matches": [{"path": {"value": f"/{name}"}}], **rule}]}
        return document("gateway.networking.k8s.io/v1", "HTTPRoute", name, spec=spec)

    redirect = {"type": "RequestRedirect", "requestRedirect": {"path": {"type": "ReplaceFullPath", "replaceFullPath": "/"}}}
    office = {"targetRefs": [{"kind": "HTTPRoute", "name": "internal"}], "sourceIPs": {"allow": ["192.0.2.200"]}}
    return [
        route("moved", filters=[redirect]),
        route("internal", backendRefs=backends),
        document("torii.io/v1alpha1", "AuthorizationPolicy", "office", spec=office),
    ]


def start_torii(application):
    binary = shlex.quote(os.environ["TORII_BINARY"])
    host.start("torii", f"{binary} run --from {host.HOSTNAME} --to {application.backend} {application.torii_flags}", 443)
    # After a slow start, the log does not say that the site is served.
    wait_until(lambda: "pending" not in host.run(f"{host.ON_HOST} {binary} status --check"), host.TIMEOUT_SECONDS, 1)
    rules = json.loads(host.run(f"{host.ON_HOST} {binary} get httproute app -o json"))["spec"]["rules"]
    host.write("others.yaml", "\n---\n".join(map(json.dumps, other_routes(rules[0]["backendRefs"]))))
    host.run(f"{host.ON_HOST} {binary} apply --wait -f {DIR / 'others.yaml'}")
    return DIR / ".local/share/torii/run/local-ca/ca.crt"


def start_caddy(application):
    backend = f"{application.backend} {{\n{application.caddy_options}\n}}"
    # `caddy reverse-proxy` would add its CA to the trust store of the real host.
    host.write("Caddyfile", f"{{\n\tlocal_certs\n\tskip_install_trust\n}}\n\n{host.HOSTNAME} {{\n\treverse_proxy {backend}\n}}\n")
    host.start("caddy", "caddy run", 443, "certificate obtained successfully")
    return DIR / ".local/share/caddy/pki/authorities/local/root.crt"


# Each function returns the path of the gateway's CA.
GATEWAYS = {"caddy": start_caddy, "torii": start_torii}


def outcome_of(case):
    try:
        case()
    except Exception as error:
        traceback.print_exc()
        return f"{type(error).__name__}: {error}"
    return "passed"


def run_cases(application, start_gateway):
    cases = {name.removeprefix("check_"): getattr(application, name) for name in dir(application) if name.startswith("check_")}
    application.start()
    try:
        ca = start_gateway(application)
    except AssertionError as error:
        return dict.fromkeys(cases, str(error))
    os.environ.update(dict.fromkeys(CA_VARIABLES, str(ca)))
    wait_until(host.certificate)
    with ThreadPoolExecutor(len(cases)) as pool:
        return dict(zip(cases, pool.map(outcome_of, cases.values())))


def main(name, gateway):
    assert os.getpid() == 1, "a trial needs its own namespaces. Run `make test-applications`"
    # The user's proxies, credentials and XDG directories must not affect the programs.
    for variable in os.environ.keys() - INHERITED_VARIABLES:
        del os.environ[variable]
    clear_directory()
    os.chdir(DIR)
    host.create()
    write_results("outcomes.json", run_cases(APPLICATIONS[name], GATEWAYS[gateway]))


if __name__ == "__main__":
    main(*sys.argv[1:])
