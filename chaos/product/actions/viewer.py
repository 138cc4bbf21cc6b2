"""A viewer looks for secrets."""

import contextlib
import json
import re

from chaos.product import credentials
from chaos.product.actions import action
from chaos.product.documents import kuma
from chaos.product.model import hostname
from chaos.product.session import UNAVAILABLE, require

# The reports, and the kinds that hold or use a secret.
RELEVANT = re.compile("^/torii|secrets|/dataplanes/|authenticationpolicies|/gateways|/meshgateways$")
# These stream their answers.
WATCHES = re.compile("watch|/gateway-api/status")


def leaves(value, pointer=""):
    """Yields the JSON pointer and the value of each scalar."""
    if isinstance(value, (dict, list)):
        for key, child in value.items() if isinstance(value, dict) else enumerate(value):
            yield from leaves(child, f"{pointer}/{key}")
    else:
        yield pointer, value


def answers(session):
    """Yields the name and the text of each answer."""
    deployment, revision = session.deployment, session.deployment.rest("/torii/status").echo["revision"]
    proxy = deployment.rest("/torii/status").echo["zones"][0]["proxies"][0]["id"]
    secret = "shop-keys.shop"
    # The first request generates the document, which takes an unoptimized build seconds.
    for template, operations in deployment.rest("/torii/openapi.json", timeout=60).echo["paths"].items():
        name = secret if template.startswith("/opaquesecrets") else proxy.partition("/")[2]
        path = template.replace("{mesh}", "default").replace("{revisions}", f"1..{revision}")
        if template.startswith(("/opaquesecrets", "/torii/proxies", "/meshes/{mesh}/dataplanes")):
            path = path.replace("{name}", name)
        if "get" in operations and "{" not in path and RELEVANT.search(path) and not WATCHES.search(path):
            # An endpoint can answer 5xx, for example about a proxy that is down.
            with contextlib.suppress(ConnectionError):
                yield path, deployment.rest(path, user="viewer").body.decode(errors="replace")
    yield "the console", session.surfaces.console_page(f"/gui/resource?kind=OpaqueSecret&mesh=&name={secret}", "viewer")

    def run(*arguments, **options):
        result = session.torii(*arguments, user="viewer", **options)
        return f"torii {arguments[0]}", result.stdout + result.stderr

    yield run("inspect", "proxy", proxy, "--type=config-dump")
    yield run("explain", f"https://{hostname('shop')}/admin", "-o=json")
    # A patch can move a masked value to a field whose error would show it.
    config = json.loads(session.torii("inspect", "proxy", proxy, "-o=json", user="viewer").stdout or "{}")
    pointers = {re.sub(r".*/virtualHosts/\d+", "", pointer) for pointer, _ in leaves(config) if "/virtualHosts/" in pointer and pointer.endswith("/credentials/0/key")}
    for pointer in sorted(pointers)[:2]:
        patch = {"operation": "Patch", "match": {"name": session.documents.route_hostname("shop")}, "jsonPatches": [{"op": "copy", "from": pointer, "path": "/requireTls"}]}
        yield run("plan", "--no-replay", "--xds", "-f", "-", documents=[kuma("MeshProxyPatch", "probe", spec={"default": {"appendModifications": [{"virtualHost": patch}]}})])


@action()
def look_as_viewer(session):
    require(not session.state.impaired)
    with contextlib.suppress(*UNAVAILABLE):
        # Without these, the search would prove nothing.
        assert session.deployment.rest("/meshes", user="viewer").status == 200
        assert credentials.has_marker(session.deployment.rest("/opaquesecrets").body.decode())
        for name, text in answers(session):
            if credentials.has_marker(text):
                session.report("secret-shown", f"{name} shows a viewer the marker of a secret")
        session.judged["Secrets"] += 1
