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
        let covers = |list: &[IpNet]| list.iter().any(|own| own.contains(&range));
        (self.allow.is_empty() || covers(&self.allow)) && !covers(&self.deny)
    }
}

/// The credentials that a request needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Authentication {
    /// The policy.
    pub source: Source,
    /// How they are checked.
    #[serde(flatten)]
    pub method: AuthenticationMethod,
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
}

impl AuthenticationMethod {
    /// Returns how the token is verified, if there is one.
    pub fn token(&self) -> Option<&JwtValidation> {
        match self {
            Self::Jwt(token) => Some(token),
            Self::Oidc(login) => Some(&login.id_token),
            Self::ApiKey(_) | Self::Basic(_) => None,
        }
    }

    /// Returns the header that receives the name of the client or user, if there is no token.
    pub fn client_header(&self) -> Option<&str> {
        match self {
            Self::ApiKey(keys) => Some(&keys.client_header),
            Self::Basic(passwords) => Some(&passwords.user_header),
            Self::Jwt(_) | Self::Oidc(_) => None,
        }
    }
}

/// The verification of a JSON Web Token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct JwtValidation {
    /// Not empty. One must accept the token.
    #[serde(skip_serializing_if = "is_default")]
    pub providers: Vec<JwtProvider>,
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
    /// The client ID.
    pub client_id: String,
    /// Name of the secret with the client secret.
    #[serde(skip)]
    pub client_secret: SecretName,
    /// Name of the secret with the key that signs and encrypts the cookies.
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

/// The place of an API key in a request.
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
