"""The secrets of a history. Each has a marker that must appear in no log, and in no answer to a viewer."""

import base64
import datetime
import functools
import json
import secrets
import time

import bcrypt
import jwt
from cryptography.hazmat.primitives.asymmetric import ec

from chaos.local.services import Certificate
from chaos.product.model import TEAMS, hostname

MARKER = secrets.token_hex(12)
ISSUER = "https://id.example.com"
SIGNING_KEY = f"{MARKER}-signing-key-of-the-issuer"
# A key set that is fetched cannot have symmetric keys.
PRIVATE_KEY = ec.generate_private_key(ec.SECP256R1())
PASSWORD = f"{MARKER}-password"
PASSWORD_HASH = bcrypt.hashpw(PASSWORD.encode(), bcrypt.gensalt(4)).decode()
SESSION_COOKIE = "session=valid"
PARTNER_HOSTNAME = "partner.example.com"
EXPIRING_SECONDS = 10

markers = {MARKER, PASSWORD_HASH[-30:]}


def api_key(owner, client):
    return f"{MARKER}-{owner}-{client}"


def key_set():
    key = base64.urlsafe_b64encode(SIGNING_KEY.encode()).decode().rstrip("=")
    return json.dumps({"keys": [{"kty": "oct", "alg": "HS256", "k": key}]})


def public_key_set():
    return {"keys": [jwt.algorithms.ECAlgorithm.to_jwk(PRIVATE_KEY.public_key(), as_dict=True)]}


def token(audience, is_forged=False, **claims):
    """Each place of a token has its own audience, so a token from the wrong place is refused."""
    key, algorithm = (PRIVATE_KEY, "ES256") if audience == "header" else (SIGNING_KEY, "HS256")
    if is_forged:
        key = ec.generate_private_key(ec.SECP256R1()) if audience == "header" else secrets.token_hex(32)
    return jwt.encode({"iss": ISSUER, "aud": audience, "sub": "jo", "exp": int(time.time()) + 86_400, **claims}, key, algorithm)


@functools.cache
def token_headers(is_forged=False):
    return {"authorization": f"Bearer {token('api', is_forged)}", "cookie": f"token={token('cookie', is_forged)}", "x-token": token("header", is_forged)}


@functools.cache
def token_query(is_forged=False):
    """This token has no marker, because the routes that do not read it may log it."""
    return f"?token={token('query', is_forged)}"


@functools.cache
def user_headers(owner, uses_password):
    """Returns the credentials for every passable restriction, except `token_query`. A password and a token need the same header."""
    headers = {**token_headers(), "x-api-key": api_key(owner, "user")}
    headers["cookie"] += f"; {SESSION_COOKIE}"
    if uses_password:
        headers["authorization"] = "Basic " + base64.b64encode(f"jo:{PASSWORD}".encode()).decode()
    return headers


@functools.cache
def ca(name="trusted"):
    return Certificate.create(f"ca-{name}")


@functools.cache
def certificate(state, number):
    """Returns a certificate that is `valid`, or has the fault in `model.BAD_CERTIFICATES`."""
    day = datetime.timedelta(days=1)
    periods = {"expired": (-2 * day, -day), "not-yet-valid": (day, 2 * day), "expiring": (-day, datetime.timedelta(seconds=EXPIRING_SECONDS))}
    name, issuer = f"{state}-{number}", ca("untrusted") if state == "untrusted" else ca()
    if state == "expired-intermediate":
        issuer = Certificate.create(f"ca-{name}", ca=issuer, validity=periods["expired"])
    hostnames = [PARTNER_HOSTNAME, *map(hostname, TEAMS), *(f"*.{team}.example.com" for team in TEAMS)]
    if state == "wrong-hostname":
        hostnames = ["other.example.org"]
    created = Certificate.create(name, *hostnames, ca=issuer, validity=periods.get(state, (-day, 90 * day)))
    if state == "expired-intermediate":
        created.path.write_text(created.path.read_text() + issuer.path.read_text())
    if state == "wrong-key":
        created.key_path.write_text(ca("untrusted").key_path.read_text())
    # These characters of the PEM file are within the private number.
    markers.add(created.key_path.read_text().splitlines()[2][:24])
    return created


def has_marker(text):
    """Returns whether a text has a marker, as it is or at any offset within Base64."""
    for marker in markers:
        encoded = [base64.b64encode(bytes(offset) + marker.encode()).decode()[4:-4] for offset in range(3)]
        if any(form in text for form in [marker, *encoded]):
            return True
    return False
