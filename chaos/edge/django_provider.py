"""Usage: python django_provider.py PORT

Runs Django OAuth Toolkit, which logs `jo` in without a form. PUT /settings takes the `Settings` of providers.py, and keeps all sessions.
"""

import json
import secrets
import sys
from wsgiref.simple_server import make_server

import django
from django.conf import settings

settings.configure(
    ALLOWED_HOSTS=["*"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "django.contrib.sessions", "oauth2_provider"],
    LOGGING={"version": 1, "handlers": {"stderr": {"class": "logging.StreamHandler"}}, "loggers": {"django.request": {"handlers": ["stderr"]}}},
    LOGIN_URL="/interaction/",
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware", "django.contrib.auth.middleware.AuthenticationMiddleware"],
    ROOT_URLCONF=__name__,
    SECRET_KEY=secrets.token_hex(),
    SECURE_PROXY_SSL_HEADER=("HTTP_X_FORWARDED_PROTO", "https"),
    STATIC_URL="/static/",
    TEMPLATES=[{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}],
)
django.setup()

# Models can be imported only after the setup.
from django.contrib import auth
from django.core.management import call_command
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse, HttpResponseRedirect
from django.urls import include, path
from oauth2_provider.models import Application
from oauth2_provider.oauth2_validators import OAuth2Validator
from oauth2_provider.settings import oauth2_settings


class Validator(OAuth2Validator):
    oidc_claim_scope = {**OAuth2Validator.oidc_claim_scope, "groups": "openid", "padding": "large"}

    def get_additional_claims(self, request):
        return {"groups": ["admin"], "email": "jo@example.com", "padding": "x" * 8000}

    def refresh_id_token(self, request):
        return settings.REFRESHES_ID_TOKEN


def configure(request):
    wanted = json.loads(request.body)
    settings.REFRESHES_ID_TOKEN = wanted["refreshes_id_token"]
    settings.OAUTH2_PROVIDER = {
        "ACCESS_TOKEN_EXPIRE_SECONDS": wanted["access_token_seconds"],
        "ALWAYS_RELOAD_OAUTHLIB_CORE": True,
        "ID_TOKEN_EXPIRE_SECONDS": wanted["id_token_seconds"],
        "OAUTH2_VALIDATOR_CLASS": f"{__name__}.Validator",
        "OIDC_ENABLED": True,
        "OIDC_ISS_ENDPOINT": wanted["issuer"],
        "OIDC_RP_INITIATED_LOGOUT_ENABLED": wanted["has_logout"],
        "OIDC_RSA_PRIVATE_KEY": wanted["keys"][0],
        "OIDC_RSA_PRIVATE_KEYS_INACTIVE": wanted["keys"][1:],
        "OIDC_TOKEN_ENDPOINT_AUTH_METHODS_SUPPORTED": wanted["client_authentication"],
        "REFRESH_TOKEN_REUSE_PROTECTION": wanted["rotates_refresh_tokens"],
        "ROTATE_REFRESH_TOKEN": wanted["rotates_refresh_tokens"],
        "SCOPES": {name: name for name in ("openid", "email", "large")},
    }
    oauth2_settings.reload()
    client = {
        "algorithm": Application.RS256_ALGORITHM,
        "authorization_grant_type": Application.GRANT_AUTHORIZATION_CODE,
        "client_secret": wanted["client_secret"],
        "client_type": Application.CLIENT_CONFIDENTIAL,
        "hash_client_secret": False,
        "post_logout_redirect_uris": " ".join(wanted["post_logout_urls"]),
        "redirect_uris": wanted["callback_url"],
        "skip_authorization": True,
    }
    Application.objects.update_or_create(client_id="gateway", defaults=client)
    return HttpResponse()


def log_in(request):
    user, _ = auth.get_user_model().objects.get_or_create(username="jo")
    auth.login(request, user)
    return HttpResponseRedirect(request.GET["next"])


urlpatterns = [
    path("settings", configure),
    path("interaction/", log_in),
    # A logout ends here by default.
    path("", lambda _: HttpResponse("Home")),
    path("", include("oauth2_provider.urls")),
]

call_command("migrate", verbosity=0)
make_server("127.0.0.1", int(sys.argv[1]), get_wsgi_application()).serve_forever()
