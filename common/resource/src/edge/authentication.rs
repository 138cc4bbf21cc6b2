//! AuthenticationPolicy, and what a zone keeps of the issuers that such policies name.

mod methods;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::bypass::{IntendedBypass, check_bypasses};
use super::key_set::{IssuerProtocol, KeyServer, KeySetSource};
use super::target::{ExemptRoute, check_exempt_routes, has_gateway};
use super::values::secure_url;
use super::{KeyRef, NameRef, TargetReference};
use crate::gateway_api::{BackendRef, NamespacedName, SourceMeta, descriptor};
use crate::json_kind::JsonKind;
use crate::kind::{Descriptor, SyncFlags};
use crate::meta::Resource;
use crate::validation::FieldChecker;

pub use methods::{AuthenticationMethod, CredentialSource};

/// The parameters of an authorization request on which the gateway's flow depends.
const FLOW_PARAMETERS: [&str; 8] = [
    "client_id",
    "code_challenge",
    "code_challenge_method",
    "redirect_uri",
    "response_mode",
    "response_type",
    "scope",
    "state",
];

/// Requires credentials. Set exactly one of `jwt`, `oidc`, `apiKey`, `basic`, `anyOf` and `none`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct AuthenticationPolicy {
    /// The gateways, listeners, routes or rules that the policy applies to. May be empty if rules name
    /// the policy in an `ExtensionRef` filter.
    pub target_refs: Vec<TargetReference>,
    /// The routes of the targeted gateways and listeners that the policy does not apply to, and those that
    /// may serve the requests of a targeted route without it. At most 64.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exempt_routes: Vec<ExemptRoute>,
    /// The hostnames and ports on which routes may reach the same backends and paths without the policy.
    /// Status has a warning for any other. It changes no request. At most 64.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub intended_bypasses: Vec<IntendedBypass>,
    /// Requires a JSON Web Token, by default in the header `Authorization: Bearer`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jwt: Option<JwtAuthentication>,
    /// Sends browsers to an OpenID Connect provider to log in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oidc: Option<OidcAuthentication>,
    /// Requires an API key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api_key: Option<ApiKeyAuthentication>,
    /// Requires a user name and password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub basic: Option<BasicAuthentication>,
    /// Alternative methods, each at most once. A client in `sourceIPs` needs no credentials. For others,
    /// the first method whose token, key or password the request has decides, and otherwise the login.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub any_of: Vec<AuthenticationMethod>,
    /// Requires nothing, in place of a broader policy. Write `none: {}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub none: Option<NoAuthentication>,
    /// Whether the policy of a ListenerSet or route may replace this one. Defaults to false.
    pub overridable: bool,
}

/// The absence of authentication.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
#[expect(
    clippy::empty_structs_with_brackets,
    reason = "it is written as an empty object"
)]
pub struct NoAuthentication {}

/// The tokens to accept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct JwtAuthentication {
    /// A token must be valid for one of these, and have an expiry. Required.
    pub providers: Vec<JwtProvider>,
    /// Where a request has its token. The first that is present counts. Defaults to `Authorization: Bearer`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub from: Vec<CredentialSource>,
    /// Claims that backends receive as headers.
    pub claim_to_headers: Vec<ClaimHeader>,
    /// Whether to remove the token before the request is forwarded. Defaults to false.
    pub remove_token: bool,
}

/// An issuer of tokens.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct JwtProvider {
    /// The claim `iss`, which must match exactly, including a trailing slash. Required.
    pub issuer: String,
    /// The claim `aud` must have one of these. Without them, every audience is accepted.
    pub audiences: Vec<String>,
    /// Where the keys are. By default, OpenID Connect discovery finds them from the issuer's URL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jwks: Option<KeySetSource>,
    /// A ConfigMap with the key `ca.crt` that verifies the issuer's server. Defaults to the system's CAs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_ref: Option<NameRef>,
}

/// A claim that backends receive as a header.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ClaimHeader {
    /// The name or path of the claim, such as `sub` or `[realm_access, roles]`. Required.
    #[serde(deserialize_with = "super::claim_path::required")]
    #[schemars(with = "serde_json::Value")]
    pub claim: Vec<String>,
    /// Name of the header. A client cannot set it. Required.
    pub header: String,
}

/// A login with the authorization code flow of OpenID Connect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct OidcAuthentication {
    /// The URL of the provider, from which its endpoints and keys are discovered. Required.
    pub issuer: String,
    /// The Service or Host that gets the requests for discovery, keys and tokens in place of the issuer's
    /// host, as in the `backendRefs` of an HTTPRoute. Browsers still use the provider's public URLs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backend_ref: Option<BackendRef>,
    /// What `backendRef` speaks: `HTTPS` (the default) or `HTTP`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backend_protocol: Option<IssuerProtocol>,
    /// The client ID that the provider has for the gateway. Required.
    pub client_id: String,
    /// The Secret with the client secret. Required.
    pub client_secret_ref: KeyRef,
    /// Scopes to request besides `openid`.
    pub scopes: Vec<String>,
    /// The path to which the provider sends the browser back. Defaults to `/oauth2/callback`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub callback_path: Option<String>,
    /// The path that ends the session. Defaults to `/oauth2/logout`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logout_path: Option<String>,
    /// Whether to renew expired tokens with the refresh token. Defaults to true. Turn it off if the
    /// provider's refresh tokens can be used only once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refresh: Option<bool>,
    /// Whether backends receive the access token as `Authorization: Bearer`. Defaults to false.
    pub forward_access_token: bool,
    /// Whether backends and authorization services receive the ID token in `x-id-token`. Defaults to false.
    #[serde(rename = "forwardIDToken", skip_serializing_if = "std::ops::Not::not")]
    pub forward_id_token: bool,
    /// Where the provider sends the browser after a logout. It must be registered there. By default, the
    /// provider shows its own page.
    #[serde(
        rename = "postLogoutRedirectURL",
        skip_serializing_if = "Option::is_none"
    )]
    pub post_logout_redirect_url: Option<String>,
    /// Additional parameters of the authorization request, such as `prompt: consent`. At most 16.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub authorization_parameters: BTreeMap<String, String>,
    /// Claims of the ID token that backends receive as headers.
    pub claim_to_headers: Vec<ClaimHeader>,
    /// A ConfigMap with the key `ca.crt` that verifies the provider. Defaults to the system's CAs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_ref: Option<NameRef>,
}

/// The API keys to accept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ApiKeyAuthentication {
    /// A Secret with one entry per client: its name and its key. Required.
    pub secret_ref: NameRef,
    /// Where a request has its key. Defaults to the header `x-api-key`. Backends do not receive it.
    pub from: Vec<CredentialSource>,
    /// The header in which backends receive the client's name. Defaults to `x-client`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_header: Option<String>,
}

/// The users to accept with HTTP basic authentication.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct BasicAuthentication {
    /// The Secret with a file that `htpasswd -B` wrote. Required.
    pub secret_ref: KeyRef,
    /// The name that browsers show when they ask for the password. Defaults to `Restricted`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub realm: Option<String>,
    /// The header in which backends receive the user's name. Defaults to `x-user`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_header: Option<String>,
}

impl AuthenticationPolicy {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        check_exempt_routes(&self.exempt_routes, &self.target_refs, checker);
        let has_open_routes = self.overridable || !self.exempt_routes.is_empty();
        check_bypasses(
            &self.intended_bypasses,
            &self.target_refs,
            has_open_routes,
            checker,
        );
        checker.reject_if(
            self.overridable && !has_gateway(&self.target_refs),
            "overridable",
            "needs a Gateway, ListenerSet or MeshGateway in targetRefs: a rule can always override its route",
        );
        checker.exactly_one(&[
            ("jwt", self.jwt.is_some()),
            ("oidc", self.oidc.is_some()),
            ("apiKey", self.api_key.is_some()),
            ("basic", self.basic.is_some()),
            ("anyOf", !self.any_of.is_empty()),
            ("none", self.none.is_some()),
        ]);
        self.single_method().check_settings(checker);
        methods::check_alternatives(&self.any_of, checker);
    }

    /// Returns what a zone must fetch for this spec of `policy`.
    pub fn issuer_requests(&self, policy: &Resource) -> Vec<IssuerRequest> {
        let mut requests = Vec::new();
        for method in self.methods() {
            let providers = method.jwt.iter().flat_map(|jwt| &jwt.providers);
            requests.extend(providers.filter_map(|provider| provider.request(policy)));
            requests.extend(method.oidc.iter().map(|oidc| oidc.request(policy)));
        }
        requests
    }
}

fn identity_header(name: &str, checker: &mut FieldChecker<'_>) {
    checker.written_header("", name);
    let is_credential = ["authorization", "cookie"].contains(&&*name.to_ascii_lowercase());
    checker.reject_if(
        is_credential,
        "",
        "carries the client's credentials: use another header",
    );
}

pub(super) fn check_claim(claim: &[String], checker: &mut FieldChecker<'_>) {
    checker.entries("claim", claim, 1, |name, checker| {
        checker.printable("", name)
    });
}

impl ClaimHeader {
    fn check(&self, checker: &mut FieldChecker<'_>) {
        check_claim(&self.claim, checker);
        identity_header(&self.header, &mut checker.at("header"));
    }
}

impl JwtProvider {
    fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.printable("issuer", &self.issuer);
        checker.entries("audiences", &self.audiences, 0, |name, checker| {
            checker.printable("", name)
        });
        checker.optional("caRef", self.ca_ref.as_ref(), NameRef::check);
        let Some(jwks) = &self.jwks else {
            let reason = secure_url(&self.issuer)
                .err()
                .map(|cause| format!("{cause}, unless jwks is set"));
            return checker.reject_if_some("issuer", reason);
        };
        let is_unused = jwks.secret_ref.is_some() && self.ca_ref.is_some();
        checker.reject_if(
            is_unused,
            "caRef",
            "has no effect with jwks.secretRef: remove it",
        );
        jwks.check(&mut checker.at("jwks"));
    }

    /// Returns what to fetch, or `None` if the keys are in a Secret.
    pub fn request(&self, policy: &Resource) -> Option<IssuerRequest> {
        let key_set_url = match &self.jwks {
            Some(jwks) => Some(jwks.url.clone()?),
            None => None,
        };
        Some(IssuerRequest {
            server: self.jwks.as_ref().and_then(|jwks| jwks.server(policy)),
            key_set_url,
            ..IssuerRequest::new(&self.issuer, self.ca_ref.as_ref(), policy)
        })
    }
}

impl OidcAuthentication {
    fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.reject_if_some("issuer", secure_url(&self.issuer).err());
        if let Some(backend) = &self.backend_ref {
            KeyServer::check(backend, checker);
            checker.reject_if(
                secure_url(&self.issuer).is_ok_and(|url| url.domain().is_none()),
                "issuer",
                "must have a DNS name as its host if backendRef is set",
            );
        } else if self.backend_protocol.is_some() {
            checker.reject(
                "backendProtocol",
                "has no effect without backendRef: remove it",
            );
        }
        checker.printable("clientId", &self.client_id);
        self.client_secret_ref
            .check(&mut checker.at("clientSecretRef"));
        checker.entries("scopes", &self.scopes, 0, |scope, checker| {
            checker.printable("", scope);
            checker.reject_if(scope.contains(' '), "", "must be one scope");
        });
        checker.optional(
            "postLogoutRedirectURL",
            self.post_logout_redirect_url.as_deref(),
            |url, checker| {
                checker.printable("", url);
                checker.reject_if_some("", secure_url(url).err());
            },
        );
        let field = "authorizationParameters";
        checker.reject_if(
            self.authorization_parameters.len() > 16,
            field,
            "must have at most 16 entries",
        );
        for (name, value) in &self.authorization_parameters {
            checker.printable(field, name);
            checker.printable(field, value);
            checker.reject_if(
                FLOW_PARAMETERS.contains(&name.as_str()),
                field,
                format_args!("has {name}, which the gateway decides: remove it"),
            );
        }
        checker.literal_path("callbackPath", self.callback_path.as_deref());
        checker.literal_path("logoutPath", self.logout_path.as_deref());
        checker.reject_if(
            self.callback() == self.logout(),
            "logoutPath",
            "must differ from callbackPath",
        );
        checker.entries(
            "claimToHeaders",
            &self.claim_to_headers,
            0,
            ClaimHeader::check,
        );
        checker.optional("caRef", self.ca_ref.as_ref(), NameRef::check);
    }

    /// Returns `callbackPath` or its default.
    pub fn callback(&self) -> &str {
        self.callback_path.as_deref().unwrap_or("/oauth2/callback")
    }

    /// Returns `logoutPath` or its default.
    pub fn logout(&self) -> &str {
        self.logout_path.as_deref().unwrap_or("/oauth2/logout")
    }

    /// Returns what to fetch.
    pub fn request(&self, policy: &Resource) -> IssuerRequest {
        let mut request = IssuerRequest::new(&self.issuer, self.ca_ref.as_ref(), policy);
        if let Some(backend) = &self.backend_ref {
            request.server = KeyServer::parse(backend, &request.namespace);
            request.is_plaintext = self.backend_protocol == Some(IssuerProtocol::Http);
        }
        request
    }
}

/// The documents of one issuer that a zone must fetch. Policies of one namespace with equal requests
/// share the result.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct IssuerRequest {
    /// The issuer.
    pub issuer: String,
    /// `None` selects discovery.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_set_url: Option<String>,
    /// Where to connect in place of the host of that URL, or of the issuer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<KeyServer>,
    /// Whether the `server` of a login speaks HTTP without TLS.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_plaintext: bool,
    /// Name of the ConfigMap with the CA certificates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The namespace of the policy.
    pub namespace: String,
    /// Whether the policy was written at the global control plane.
    pub is_global: bool,
    /// Whether private networks are out of reach.
    pub is_tenant: bool,
}

impl IssuerRequest {
    fn new(issuer: &str, ca: Option<&NameRef>, policy: &Resource) -> Self {
        let meta = SourceMeta::of(policy);
        Self {
            issuer: issuer.to_owned(),
            key_set_url: None,
            server: None,
            is_plaintext: false,
            ca: ca.map(|ca| ca.name.clone()),
            namespace: meta.name.namespace.to_string(),
            is_global: meta.is_global,
            is_tenant: super::is_tenant(policy),
        }
    }

    /// Returns the name of the [`IssuerMetadata`] with the result.
    pub fn name(&self) -> NamespacedName {
        NamespacedName::new(&self.namespace, &super::acme::digest(self))
    }
}

/// What a zone has fetched from an issuer. The zone writes it, and it never leaves the zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct IssuerMetadata {
    /// The issuer.
    pub issuer: String,
    /// The last usable JSON Web Key Set. Absent if none was ever fetched.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<String>,
    /// From discovery, the URL of the login page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub authorization_endpoint: Option<String>,
    /// From discovery, the URL that exchanges a code for tokens.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_endpoint: Option<String>,
    /// From discovery, the URL that ends the session at the provider.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end_session_endpoint: Option<String>,
    /// Whether the token endpoint takes the client secret only in the Authorization header.
    pub needs_basic_auth: bool,
    /// When the keys changed. While `error` is set, when they were last fetched.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fetched_at: Option<String>,
    /// Why fetching fails.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl IssuerMetadata {
    /// Stands in for an issuer that was not queried, in a configuration that no proxy gets.
    pub fn placeholder(issuer: &str) -> Self {
        Self {
            issuer: issuer.to_owned(),
            keys: Some(String::new()),
            authorization_endpoint: Some(issuer.to_owned()),
            token_endpoint: Some(issuer.to_owned()),
            end_session_endpoint: Some(issuer.to_owned()),
            ..Self::default()
        }
    }
}

impl JsonKind for IssuerMetadata {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;

    const DESCRIPTOR: Descriptor = Descriptor {
        sync: SyncFlags::ZONE_ONLY,
        ..descriptor("IssuerMetadata", "issuermetadata", &[])
    };
}
