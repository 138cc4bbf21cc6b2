//! Authentication and authorization of requests.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use serde::Serialize;

use super::ranges;
use crate::{Duration, SecretName, SecretString, Source, is_default};

/// The header in which a login passes the ID token to its verification, and to backends that ask for it.
pub const ID_TOKEN_HEADER: &str = "x-id-token";

/// A condition on the client's address. IPv4 ranges also cover their IPv4-mapped form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AddressRule {
    /// The policy.
    pub source: Source,
    /// Empty allows all that are not denied.
    #[serde(serialize_with = "ranges")]
    #[serde(skip_serializing_if = "is_default")]
    pub allow: Vec<IpNet>,
    /// Wins over `allow`.
    #[serde(serialize_with = "ranges")]
    #[serde(skip_serializing_if = "is_default")]
    pub deny: Vec<IpNet>,
}

impl AddressRule {
    /// Returns whether a client passes.
    pub fn admits(&self, client: IpAddr) -> bool {
        self.admits_rest_of(client.to_canonical().into())
    }

    /// Returns whether the addresses of `range` pass that are in no narrower range of the rule.
    pub fn admits_rest_of(&self, range: IpNet) -> bool {
        let covers = |list: &[IpNet]| list.iter().any(|network| network.contains(&range));
        (self.allow.is_empty() || covers(&self.allow)) && !covers(&self.deny)
    }
}

/// The credentials that a request needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Authentication {
    /// The policy.
    pub source: Source,
    /// The alternatives, of which [`Self::selects`] picks one. Not empty, and each kind at most once.
    pub methods: Vec<AuthenticationMethod>,
    /// The [names](AuthenticationMethod::name) of the alternatives that admit no client.
    #[serde(skip_serializing_if = "is_default")]
    pub unenforced: Vec<&'static str>,
    /// Whether a step before all policies selects the method: the addresses, the first whose credential
    /// is present, or [`Self::default_method`]. Otherwise there is only one.
    #[serde(skip_serializing_if = "is_default")]
    pub selects: bool,
    /// Whether a method, enforced or not, verifies a token.
    #[serde(skip)]
    pub has_claims: bool,
    /// The headers in which the methods, enforced or not, name a client or user.
    #[serde(skip)]
    pub client_headers: Vec<String>,
}

impl Authentication {
    /// Returns the login among the methods.
    pub fn login(&self) -> Option<&Login> {
        self.methods.iter().find_map(|method| match method {
            AuthenticationMethod::Oidc(login) => Some(&**login),
            _ => None,
        })
    }

    /// Returns the clients that need no credentials.
    pub fn addresses(&self) -> Option<&AddressRule> {
        self.methods.iter().find_map(|method| match method {
            AuthenticationMethod::Addresses(rule) => Some(rule),
            _ => None,
        })
    }

    /// Returns whether the data plane agent checks passwords.
    pub fn needs_agent(&self) -> bool {
        self.methods
            .iter()
            .any(|method| matches!(method, AuthenticationMethod::Basic(_)))
    }

    /// Returns the method for a request without credentials, preferably one that asks a browser's user
    /// for them. If there is none, the request gets 500.
    pub fn default_method(&self) -> Option<&AuthenticationMethod> {
        let ranked = self.methods.iter().filter_map(|method| match method {
            AuthenticationMethod::Oidc(_) => Some((0, method)),
            AuthenticationMethod::Basic(_) => Some((1, method)),
            AuthenticationMethod::Jwt(_) | AuthenticationMethod::ApiKey(_) => Some((2, method)),
            AuthenticationMethod::Addresses(_) => None,
        });
        ranked
            .min_by_key(|(rank, _)| *rank)
            .map(|(_, method)| method)
    }
}

/// A kind of credentials.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum AuthenticationMethod {
    /// A bearer token.
    Jwt(JwtValidation),
    /// A session from a login.
    Oidc(Box<Login>),
    /// An API key.
    ApiKey(ApiKeys),
    /// A user name and password.
    Basic(Passwords),
    /// An address in `allow`, which is not empty. The rule denies none.
    Addresses(AddressRule),
}

impl AuthenticationMethod {
    /// Returns how the token is verified, if there is one.
    pub fn token(&self) -> Option<&JwtValidation> {
        match self {
            Self::Jwt(token) => Some(token),
            Self::Oidc(login) => Some(&login.id_token),
            Self::ApiKey(_) | Self::Basic(_) | Self::Addresses(_) => None,
        }
    }

    /// Returns the name of its field in a policy.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Jwt(_) => "jwt",
            Self::Oidc(_) => "oidc",
            Self::ApiKey(_) => "apiKey",
            Self::Basic(_) => "basic",
            Self::Addresses(_) => "sourceIPs",
        }
    }

    /// Returns where a request has the token, key or password.
    pub fn locations(&self) -> Vec<KeyLocation> {
        match self {
            Self::Jwt(token) => token.locations.clone(),
            Self::ApiKey(keys) => keys.locations.clone(),
            Self::Basic(_) => vec![KeyLocation::Header("authorization".to_owned())],
            Self::Oidc(_) | Self::Addresses(_) => Vec::new(),
        }
    }

    /// Returns the text, in lowercase, with which a value at `location` must start to be its credential.
    pub fn scheme(&self, location: &KeyLocation) -> &'static str {
        match (self, location) {
            (Self::Jwt(_), KeyLocation::Header(name)) if name == "authorization" => "bearer ",
            (Self::Basic(_), _) => "basic ",
            _ => "",
        }
    }

    /// Returns whether backends receive the header or cookie with its credential.
    pub fn forwards_credential(&self) -> bool {
        matches!(self, Self::Jwt(token) if !token.removes_token)
    }
}

/// The verification of a JSON Web Token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct JwtValidation {
    /// Not empty. One must accept the token.
    #[serde(skip_serializing_if = "is_default")]
    pub providers: Vec<JwtProvider>,
    /// Where a request has the token. Empty for a login.
    #[serde(skip_serializing_if = "is_default")]
    pub locations: Vec<KeyLocation>,
    /// The claims that backends receive.
    #[serde(skip_serializing_if = "is_default")]
    pub claim_headers: Vec<ClaimHeader>,
    /// Whether backends do not receive the token.
    #[serde(skip_serializing_if = "is_default")]
    pub removes_token: bool,
}

/// An issuer of tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct JwtProvider {
    /// The claim `iss`.
    pub issuer: String,
    /// Empty accepts any.
    #[serde(skip_serializing_if = "is_default")]
    pub audiences: Vec<String>,
    /// A key set with at least one key, all of which Envoy accepts. It may hold symmetric keys.
    #[serde(skip)]
    pub keys: SecretString,
}

/// A claim that backends receive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClaimHeader {
    /// The path of the claim.
    #[serde(skip_serializing_if = "is_default")]
    pub claim: Vec<String>,
    /// In lowercase.
    pub header: String,
}

/// A login with OpenID Connect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Login {
    /// The path of its settings in the policy, such as `spec.oidc`.
    #[serde(skip)]
    pub field: String,
    /// The client ID.
    pub client_id: String,
    /// Name of the secret with the client secret.
    #[serde(skip)]
    pub client_secret: SecretName,
    /// Name of the key from which each host [derives](Self::cookie_key_of) the one that signs and encrypts its cookies.
    #[serde(skip)]
    pub cookie_key: SecretName,
    /// The start of the names of the cookies.
    pub cookie_prefix: String,
    /// URL of the login page.
    pub authorization_endpoint: String,
    /// URL that exchanges a code for tokens.
    #[serde(skip)]
    pub token_endpoint: String,
    /// The cluster of that URL.
    #[serde(skip)]
    pub token_cluster: Arc<str>,
    /// URL that ends the session at the provider.
    #[serde(skip)]
    #[serde(skip_serializing_if = "is_default")]
    pub end_session_endpoint: Option<String>,
    /// Where the provider sends the browser after that.
    #[serde(skip_serializing_if = "is_default")]
    pub post_logout_url: Option<String>,
    /// Whether the client secret goes into the Authorization header instead of the body.
    #[serde(skip)]
    #[serde(skip_serializing_if = "is_default")]
    pub needs_basic_auth: bool,
    /// Includes `openid`.
    #[serde(skip_serializing_if = "is_default")]
    pub scopes: Vec<String>,
    /// The path to which the provider sends the browser back.
    pub callback_path: String,
    /// The path that ends the session.
    pub logout_path: String,
    /// Whether expired tokens are renewed.
    #[serde(skip_serializing_if = "is_default")]
    pub refreshes: bool,
    /// Whether backends receive the access token.
    #[serde(skip_serializing_if = "is_default")]
    pub forwards_access_token: bool,
    /// The verification of the ID token, which is in [`ID_TOKEN_HEADER`].
    pub id_token: JwtValidation,
}

impl Login {
    /// Returns the name of the key for the cookies of one virtual host. Envoy binds a session to its host, but
    /// would start one from any refresh cookie that it can decrypt.
    pub fn cookie_key_of(&self, domain: &str) -> SecretName {
        SecretName::new(format!("{}:{domain}", self.cookie_key.as_str()))
    }
}

/// The accepted API keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ApiKeys {
    /// Keys by client. Not empty, and no two are equal.
    #[serde(skip)]
    pub clients: BTreeMap<String, SecretString>,
    /// Not empty.
    #[serde(skip_serializing_if = "is_default")]
    pub locations: Vec<KeyLocation>,
    /// Receives the client's name.
    pub client_header: String,
}

/// The place of a credential in a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum KeyLocation {
    /// A header.
    Header(String),
    /// A query parameter.
    Query(String),
    /// A cookie.
    Cookie(String),
}

/// A credential of a gateway's policy that backends must not receive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum HiddenCredential {
    /// The cookies of all logins.
    LoginCookies,
    /// A value at this place that starts with this lowercase text.
    At(KeyLocation, &'static str),
}

/// The users of basic authentication, whom the data plane agent checks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Passwords {
    /// bcrypt hashes by user. No name has a space or colon.
    #[serde(skip)]
    pub users: BTreeMap<String, SecretString>,
    /// Has no quote, backslash or percent sign.
    pub realm: String,
    /// Receives the user's name.
    pub user_header: String,
}

impl Passwords {
    /// The start of the names of the gRPC metadata in which Envoy sends the users to the agent, as
    /// `USER:HASH` separated by spaces. A number follows, because Envoy sends only one value per name.
    pub const USERS_METADATA: &str = "x-torii-users-";
    /// The metadata with the realm.
    pub const REALM_METADATA: &str = "x-torii-realm";
    /// The metadata with the name of the header that receives the user's name.
    pub const USER_HEADER_METADATA: &str = "x-torii-user-header";
}

/// A service that must allow each request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ExternalAuthorization {
    /// The policy or filter.
    pub source: Source,
    /// The cluster of the service.
    pub cluster: Arc<str>,
    /// How it is asked.
    #[serde(flatten)]
    pub protocol: ExternalProtocol,
    /// The request headers that it gets besides Envoy's defaults. For gRPC, empty means all.
    #[serde(skip_serializing_if = "is_default")]
    pub request_headers: Vec<String>,
    /// Maximum size of the body that it gets. `None` sends none.
    #[serde(skip_serializing_if = "is_default")]
    pub max_body_bytes: Option<u32>,
    /// Not zero.
    pub timeout: Duration,
    /// Whether requests pass if the service fails.
    #[serde(skip_serializing_if = "is_default")]
    pub fails_open: bool,
}

/// The protocol of an authorization service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ExternalProtocol {
    /// A copy of the request.
    Http(HttpCheck),
    /// `envoy.service.auth.v3.Authorization`.
    Grpc,
}

/// The request to an HTTP authorization service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HttpCheck {
    /// Put before the path.
    #[serde(skip_serializing_if = "is_default")]
    pub path_prefix: Option<String>,
    /// Replaces the path.
    #[serde(skip_serializing_if = "is_default")]
    pub fixed_path: Option<String>,
    /// Receives the original path and query.
    #[serde(skip_serializing_if = "is_default")]
    pub original_uri_header: Option<String>,
    /// Headers of its response that backends receive.
    #[serde(skip_serializing_if = "is_default")]
    pub response_headers: Vec<String>,
    /// Whether the cookies that it sets on success reach the client.
    #[serde(skip_serializing_if = "is_default")]
    pub passes_cookies: bool,
}

/// A condition on the client's token and certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct IdentityRule {
    /// The policy.
    pub source: Source,
    /// Not empty. The client must meet one.
    #[serde(skip_serializing_if = "is_default")]
    pub any_of: Vec<AllowedIdentity>,
}

/// Conditions that must all hold. There is at least one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AllowedIdentity {
    /// Conditions on the verified token.
    #[serde(skip_serializing_if = "is_default")]
    pub claims: Vec<ClaimCondition>,
    /// If not empty, the client's certificate must have one of these DNS names or URIs.
    #[serde(skip_serializing_if = "is_default")]
    pub certificate_names: Vec<String>,
}

/// A claim must be, or list, one of some values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClaimCondition {
    /// The path of the claim.
    #[serde(skip_serializing_if = "is_default")]
    pub claim: Vec<String>,
    /// Not empty.
    #[serde(skip_serializing_if = "is_default")]
    pub any_of: Vec<String>,
}
