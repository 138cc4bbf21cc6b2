"""Schemathesis hooks for ../openapi.rs.

Random requests alone would get 400 or 404. These hooks add one valid request for each operation,
direct most random requests at resources that exist, and bound the streams.
"""

import functools
import json
import os
import zlib

import requests
import schemathesis
import urllib3

URL = os.environ["TORII_URL"]
AUTHORIZATION = "Bearer " + os.environ["TORII_TOKEN"]
NDJSON = "application/x-ndjson"
HTTP_REQUEST = {"tls": False, "authority": "foo.example.com", "method": "GET", "target": "/", "headers": []}
# Ids of the cases that become valid requests just before they are sent.
valid_cases = set()
session = requests.Session()
urllib3.disable_warnings()


def call(method, path, **kwargs):
    response = session.request(method, URL + path, headers={"Authorization": AUTHORIZATION}, verify=False, **kwargs)
    assert response.ok, f"{method} {path}: {response.text}"
    return response


def operation_id(operation):
    return operation.definition.raw["operationId"]


@functools.cache
def existing(plural):
    """Returns a resource that existed before the random requests."""
    items = call("GET", f"/{plural}").json()["items"]
    for name in ["gateway-east", "example", "east", "default"]:
        for item in items:
            if item["name"].startswith(name):
                return item
    return items[0] if items else {"name": "east"}


@functools.cache
def rollout():
    """Starts a rollout that stays paused, and returns its name."""
    return call("POST", "/torii/rollouts?strategy=example", json=copy_of("meshtraces", "staged")).json()["rollout"]["name"]


def existing_target(path):
    """Returns the kind's plural and the path parameters of an existing resource."""
    plural = path.split("/{name}")[0].split("/")[-1].removesuffix("+insights")
    if "{name}" not in path:
        name = None
    elif plural == "members":
        name = "global-3"
    elif plural == "rollouts":
        name = rollout()
    elif plural == "service-insights":
        name = "edge-gateway"
    else:
        others = {"{mesh}": "dataplanes", "{kind}": "retries", "mesh-insights": "meshes"}
        name = existing(others.get(plural, plural))["name"]
    values = {"mesh": "default", "kind": "retries", "name": name}
    return plural, {key: value for key, value in values.items() if "{%s}" % key in path}


@functools.cache
def labels():
    """Returns the labels that this control plane requires."""
    return {"kuma.io/origin": "zone"} if call("GET", "/config").json()["mode"] == "zone" else {}


def new_name(plural, name):
    """Adds the namespace that the names of most Gateway API kinds need."""
    return f"{name}.default" if existing(plural)["name"] == "example.default" else name


def copy_of(plural, name):
    return {**existing(plural), "name": name, "labels": labels()}


def write(name):
    """Writes a resource that both control planes accept, and returns its revision."""
    resource = copy_of("meshtraces", name)
    return call("PUT", f"/meshes/default/meshtraces/{name}", json=resource).headers["X-Torii-Revision"]


def make_valid(case):
    """Turns `case` into a request that succeeds."""
    plural, case.path_parameters = existing_target(case.path)
    body = None
    match operation_id(case.operation):
        case "issueDataplaneToken":
            body = {"mesh": "default", "name": "example"}
        case "issueZoneToken":
            body = {"zone": "example", "scope": ["ingress"]}
        case "issueInvitation":
            body = {"holdsStore": False, "validFor": "1h"}
        case "issueUserToken":
            body = {"name": "example", "validFor": "1h"}
        case "revokeTokens":
            call("POST", "/tokens/user", json={"name": "revoked", "validFor": "1h"})
            body = {"name": "revoked"}
        case "rotateSigningKey":
            body = {"kind": "user"}
        case "applyResources":
            case.query = {"dryRun": "true"}
            body = copy_of("meshtraces", "batch")
        case "planResources":
            case.query = {"replay": "true"}
            body = copy_of("meshtraces", "batch")
        case "startRollout":
            case.query = {"strategy": "example"}
            body = copy_of("meshtraces", "started")
        case "commandRollout":
            case.path_parameters["command"] = "pause"
        case "deleteResources":
            write("deleted")
            body = [{"kind": "MeshTrace", "mesh": "default", "name": "deleted"}]
        case "previewDelete":
            body = [{"kind": "Mesh", "mesh": "", "name": "default"}]
        case "listChanges":
            case.path_parameters = {"revisions": f"1..{write('changed')}"}
        case "undoChanges":
            case.path_parameters = {"revisions": write("undone")}
        case "checkAccess":
            case.query = {"access": "READ", "kind": "Mesh"}
        case "watchResources":
            case.query = {"after": 1}
        case "watchPropagation":
            case.path_parameters = {"revision": 1}
        case "waitForChange":
            case.path_parameters = {"revision": 1}
            body = {}
        case "putGatewayDeployments" | "putHostProblems":
            body = []
        case "compactHistory":
            case.query = {"before": 2}
        case "uploadBackupPart":
            case.path_parameters = {"number": 1, "part": 0}
            case.body, case.media_type = call("GET", "/torii/snapshot").content, "application/octet-stream"
        case "getRestoreImpact":
            body = {"removedKeys": [{"kind": "GlobalSecret", "mesh": "", "name": "zone-token-signing-key-1"}]}
        case "restoreBackup":
            call("PUT", "/torii/snapshot/2/0", data=call("GET", "/torii/snapshot").content)
            status = call("GET", "/torii/status").json()
            case.path_parameters = {"number": 2}
            body = {"parts": 1, "revision": status["revision"], "epoch": status["epoch"]}
        case "explainGatewayRequest":
            body = {"which": {"mesh": "default", "proxy": existing("dataplanes")["name"]}, "request": HTTP_REQUEST}
        case "explainClientRequest":
            case.query = {"zone": "east"}
            body = {"mesh": "default", "proxy": "sidecar", "host": "127.0.0.1", "request": {**HTTP_REQUEST, "port": 10001}}
        case "acceptKumaZone" | "reviewZoneAdoption" | "adoptZone":
            call("PUT", "/zones/kuma", json={"type": "Zone", "name": "kuma"})
            case.path_parameters = {"name": "kuma"}
        case "forgetKumaProxies":
            body = {"all": True}
        case "issueJoinToken":
            body = {"name": "invited", "address": "127.255.0.1", "validFor": "1h"}
        case "transferLeader":
            case.path_parameters = {"name": "global-1"}
        case "rotateCa":
            body = {"begin": True}
        case "acknowledgeTrustBundle":
            body = {"digest": "unknown"}
        case _ if case.method in ("PUT", "DELETE") and not case.path.startswith("/torii"):
            # A zone cannot write a name that it has received from the global control plane.
            suffix = "-local" if labels() else ""
            name = case.path_parameters["name"] = new_name(plural, case.method.lower() + suffix)
            if case.method == "PUT":
                body = copy_of(plural, name)
            elif "200" in case.operation.definition.raw["responses"]:
                call("PUT", case.path.format(**case.path_parameters), json=copy_of(plural, name))
    if body is not None:
        case.body, case.media_type = body, "application/json"


def aim(case):
    """Directs three in four random requests at an existing mesh and resource."""
    if not case.path_parameters or zlib.crc32(repr((case.path_parameters, case.body)).encode()) % 4 == 0:
        return
    _, parameters = existing_target(case.path)
    if case.method != "GET" and "name" in parameters:
        # Later requests need the existing resource unchanged.
        parameters["name"] = "random.default" if parameters["name"] == "example.default" else "random"
    case.path_parameters.update(parameters)
    if isinstance(case.body, dict):
        case.body.update({key: value for key, value in parameters.items() if isinstance(case.body.get(key), str)})
        if "spec" in case.body:
            case.body.setdefault("labels", labels())


def end_stream(response, **_):
    """Reads the lines that a stream has ready, because a watch never ends."""
    if response.headers.get("Content-Type") != NDJSON:
        return
    content = b""
    response.raw.connection.sock.settimeout(0.5)
    try:
        for chunk in response.iter_content(None):
            content += chunk
            if len(content) > 1 << 20:
                break
    except requests.ConnectionError:
        pass
    response.close()
    response._content = content[: content.rfind(b"\n") + 1]


@schemathesis.deserializer(NDJSON)
def lines(context, response):
    return [json.loads(line) for line in response.content.splitlines()]


@schemathesis.hook
def before_add_examples(context, examples):
    case = context.operation.Case()
    valid_cases.add(case.id)
    examples[:] = [case]


@schemathesis.hook
def before_call(context, case, kwargs):
    if case.id in valid_cases:
        make_valid(case)
    else:
        aim(case)
    kwargs["hooks"] = {"response": end_stream}


@schemathesis.hook
def after_call(context, case, response):
    if response.status_code < 300:
        with open(os.environ["TORII_SUCCESSES"], "a") as file:
            print(operation_id(case.operation), file=file)


@schemathesis.hook
def filter_failure(context, failure, case, response):
    """Allows Kuma's empty 400 for a token request that is not JSON, which OpenAPI cannot express."""
    if case.path.startswith("/tokens/") and response.status_code == 400 and not response.content:
        try:
            json.loads(response.request.body or b"")
        except ValueError:
            return False
    return True


@schemathesis.check
def token_is_accepted(context, response, case):
    """401 is a documented response, so a lost token would otherwise make every check pass."""
    if response.request.headers.get("Authorization") == AUTHORIZATION:
        assert response.status_code != 401, "an earlier request invalidated the token"
