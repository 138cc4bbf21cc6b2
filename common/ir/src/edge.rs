//! What the edge policies do to the requests of a route (decision 041).

mod access;
pub mod authority;
mod client;
mod guard;
pub mod header_alias;
mod protection;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use ipnet::IpNet;
use serde::{Serialize, Serializer};

use crate::{CorsRules, Duration, PathMatch, Source, Sourced, VirtualHost, is_default};

pub use access::{
    AddressRule, AllowedIdentity, ApiKeys, Authentication, AuthenticationMethod, ClaimCondition,
    ClaimHeader, ExternalAuthorization, ExternalProtocol, HiddenCredential, HttpCheck,
    ID_TOKEN_HEADER, IdentityRule, JwtProvider, JwtValidation, KeyLocation, Login, Passwords,
};
pub use client::{
    ClientSettings, ClientTracing, EscapedSlashes, FORWARDED_HEADERS, RequestRules, RouteDefaults,
    TlsVersion, TrustedProxies, Underscores,
};
pub use guard::{Guards, PathGuard};
pub use protection::{AccessCheck, Protection, RuleName};

/// Maximum number of authorization services of one route. Each needs its own filter.
pub const MAX_AUTHORIZATION_SERVICES: usize = 4;

/// The policies of a route or virtual host, already combined. Routes without policies of their own
/// share their host's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HttpPolicies {
    /// The places of all methods of an authentication that [selects](Authentication::selects), even if it
    /// cannot be enforced. They are emptied first, except for a header or cookie that will be verified.
    #[serde(skip)]
    pub credential_locations: Vec<KeyLocation>,
    /// The client's address must pass each.
    #[serde(skip_serializing_if = "is_default")]
    pub addresses: Vec<AddressRule>,
    /// `None` leaves cross-origin requests to the backends.
    #[serde(skip_serializing_if = "is_default")]
    pub cors: Option<Arc<CorsRules>>,
    /// The headers that policies set, in lowercase and sorted. They and their [aliases](header_alias) are
    /// removed from each request first.
    #[serde(skip_serializing_if = "is_default")]
    pub identity_headers: Vec<String>,
    /// Each applies.
    #[serde(skip_serializing_if = "is_default")]
    pub shared_rate_limits: Vec<Arc<SharedRateLimit>>,
    /// Maximum size of a request's body in bytes.
    #[serde(skip_serializing_if = "is_default")]
    pub body_limit: Option<Sourced<u64>>,
    /// `None` requires no credentials.
    #[serde(skip_serializing_if = "is_default")]
    pub authentication: Option<Arc<Authentication>>,
    /// The credentials of the listener's policies that the rule is exempt from or overrides. They are
    /// removed after its own authentication.
    #[serde(skip_serializing_if = "is_default")]
    pub hidden_credentials: Vec<HiddenCredential>,
    /// Asked in order. At most [`MAX_AUTHORIZATION_SERVICES`].
    #[serde(skip_serializing_if = "is_default")]
    pub external_authorization: Vec<Arc<ExternalAuthorization>>,
    /// The client's token and certificate must pass each.
    #[serde(skip_serializing_if = "is_default")]
    pub identity_rules: Vec<Arc<IdentityRule>>,
    /// Pages and maintenance mode.
    #[serde(skip_serializing_if = "is_default")]
    pub error_pages: Option<Arc<ErrorPages>>,
    /// Replaces the [gateway's compression](crate::HttpSettings::compression).
    #[serde(skip_serializing_if = "is_default")]
    pub compression: Option<Arc<Compression>>,
    /// On a route, the cookie's name is specific to its backends. A virtual host has none.
    #[serde(skip_serializing_if = "is_default")]
    pub session_persistence: Option<SessionPersistence>,
    /// The fields of each kind of which several policies were merged.
    #[serde(skip)]
    pub origins: Vec<FieldOrigin>,
}

/// A field of a policy that was merged with others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldOrigin {
    /// The field.
    pub source: Source,
    /// Whether another policy sets it instead.
    pub is_overridden: bool,
}

impl HttpPolicies {
    /// Returns the shared value without any policy.
    pub fn none() -> Arc<Self> {
        static NONE: LazyLock<Arc<HttpPolicies>> = LazyLock::new(Arc::default);
        NONE.clone()
    }

    /// Returns the sources of the policies that can refuse a request.
    pub fn restrictions(&self) -> impl Iterator<Item = &Source> {
        self.addresses
            .iter()
            .map(|rule| &rule.source)
            .chain(self.shared_rate_limits.iter().map(|limit| &limit.source))
            .chain(self.body_limit.iter().flat_map(|limit| &limit.source))
            .chain(self.authentication.iter().map(|check| &check.source))
            .chain(
                self.external_authorization
                    .iter()
                    .map(|check| &check.source),
            )
            .chain(self.identity_rules.iter().map(|rule| &rule.source))
    }

    /// Returns the login, if the authentication has one.
    pub fn login(&self) -> Option<&Login> {
        self.authentication.as_ref()?.login()
    }

    /// Returns whether credentials are selected or removed before all policies.
    pub fn selects_credential(&self) -> bool {
        !self.credential_locations.is_empty()
            || self
                .authentication
                .as_ref()
                .is_some_and(|check| check.selects)
    }

    /// Returns whether a filter calls the data plane agent.
    pub fn needs_agent(&self) -> bool {
        !self.shared_rate_limits.is_empty()
            || self
                .authentication
                .as_deref()
                .is_some_and(Authentication::needs_agent)
    }

    /// Returns the clusters that the filters call.
    pub fn clusters(&self) -> impl Iterator<Item = &Arc<str>> {
        static AGENT: LazyLock<Arc<str>> = LazyLock::new(|| crate::name::AGENT_CLUSTER.into());
        let services = self
            .external_authorization
            .iter()
            .map(|service| &service.cluster);
        let token_endpoint = self.login().map(|login| &login.token_cluster);
        services
            .chain(token_endpoint)
            .chain(self.needs_agent().then(|| &*AGENT))
    }
}

impl VirtualHost {
    /// Returns the logins of the host and of its routes, with duplicates.
    pub fn logins(&self) -> impl Iterator<Item = &Login> {
        let of_routes = self.routes.iter().map(|route| &route.rule.policies);
        of_routes
            .chain([&self.policies])
            .filter_map(|policies| policies.login())
    }

    /// Returns the callback and logout paths of the logins on this host, each with the policies that
    /// serve it before any route. Of two logins with the same path, the listener's or the first wins.
    pub fn login_paths(&self) -> BTreeMap<&str, Arc<HttpPolicies>> {
        let all = [&self.policies]
            .into_iter()
            .chain(self.routes.iter().map(|route| &route.rule.policies));
        let mut paths = BTreeMap::new();
        for (login, policies) in all.filter_map(|policies| Some((policies.login()?, policies))) {
            for path in [&login.callback_path, &login.logout_path] {
                if !paths.contains_key(path.as_str()) && self.may_serve(policies, path) {
                    paths.insert(path.as_str(), self.login_policies(policies));
                }
            }
        }
        paths
    }

    /// Returns the login of `protected`, with the listener's policies that act before it. A restriction
    /// from which one of the login's routes is exempt must not keep that route's users from logging in.
    fn login_policies(&self, protected: &HttpPolicies) -> Arc<HttpPolicies> {
        let mut authentication = protected.authentication.clone();
        if let Some(check) = &mut authentication
            && check.selects
        {
            let only_login = Arc::make_mut(check);
            only_login.selects = false;
            only_login
                .methods
                .retain(|method| matches!(method, AuthenticationMethod::Oidc(_)));
        }
        let mut policies = HttpPolicies {
            authentication,
            credential_locations: Vec::new(),
            ..HttpPolicies::clone(&self.policies)
        };
        for route in &self.routes {
            let of_route = &route.rule.policies;
            if of_route.authentication == protected.authentication {
                policies
                    .addresses
                    .retain(|rule| of_route.addresses.contains(rule));
                policies
                    .shared_rate_limits
                    .retain(|limit| of_route.shared_rate_limits.contains(limit));
            }
        }
        Arc::new(policies)
    }

    /// Returns whether the login of `policies` may serve a path. That of a route takes nothing from another
    /// route, which may be another team's, except the paths below `/oauth2/` from one for all paths.
    fn may_serve(&self, policies: &HttpPolicies, path: &str) -> bool {
        let is_same = |other: &HttpPolicies| other.authentication == policies.authentication;
        let owner = || {
            self.routes.iter().find(|route| match &route.matcher.path {
                PathMatch::Exact(exact) => exact == path,
                PathMatch::Prefix(prefix) => path
                    .strip_prefix(prefix.as_str())
                    .is_some_and(|rest| rest.is_empty() || rest.starts_with('/')),
                PathMatch::Regex(_) => !path.starts_with("/oauth2/"),
            })
        };
        is_same(&self.policies)
            || owner().is_none_or(|route| {
                is_same(&route.rule.policies)
                    || path.starts_with("/oauth2/")
                        && route.matcher.path == PathMatch::Prefix(String::new())
            })
    }
}

fn ranges<S: Serializer>(ranges: &[IpNet], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(ranges.iter().map(ToString::to_string))
}

fn length<S: Serializer>(text: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&format_args!("{} bytes", text.len()))
}

/// A limit that the zone control plane counts for all replicas of a gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SharedRateLimit {
    /// The policy, which also names the counters.
    pub source: Source,
    /// Requests per interval, at least 1.
    pub requests: u32,
    /// From 1 s to 24 h.
    pub interval: Duration,
    /// Each combination of values has its own counter.
    #[serde(skip_serializing_if = "is_default")]
    pub key: Vec<LimitKey>,
    /// Whether requests over the limit pass.
    #[serde(skip_serializing_if = "is_default")]
    pub is_shadow: bool,
    /// Whether requests fail while the zone cannot be asked.
    #[serde(skip_serializing_if = "is_default")]
    pub fails_closed: bool,
}

impl SharedRateLimit {
    /// The key of a descriptor's first entry, whose value is [`Self::descriptor`].
    pub const DESCRIPTOR_KEY: &str = "limit";
    /// The key of the entry with the number of parts that a complete key has.
    pub const PARTS_KEY: &str = "parts";
    /// The key that Envoy gives the entry with the client's address.
    pub const ADDRESS_KEY: &str = "remote_address";
    /// Starts the key of an entry that has all claims as JSON. The JSON pointer of one claim follows.
    pub const CLAIM_PREFIX: &str = "claim";

    /// Returns what the rate limit service needs to know: `REQUESTS MILLISECONDS MODE POLICY`.
    pub fn descriptor(&self) -> String {
        let (seconds, nanos) = self.interval.seconds_and_nanos();
        let millis = seconds * 1_000 + i64::from(nanos / 1_000_000);
        let mode = if self.is_shadow { "shadow" } else { "limit" };
        format!(
            "{} {millis} {mode} {}",
            self.requests, self.source.resource.name
        )
    }

    /// Returns whether the key needs the result of authentication.
    pub fn is_by_identity(&self) -> bool {
        self.key
            .iter()
            .any(|part| matches!(part, LimitKey::Claim(_) | LimitKey::Identity(_)))
    }
}

/// The parts of a [`SharedRateLimit::descriptor`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LimitDescriptor<'a> {
    /// Requests per interval.
    pub requests: u32,
    /// At most 24 h.
    pub interval: std::time::Duration,
    /// Whether requests over the limit pass.
    pub is_shadow: bool,
    /// The stored name of the policy.
    pub policy: &'a str,
}

impl<'a> LimitDescriptor<'a> {
    /// Parses what a proxy sends. Returns `None` if no policy can have this descriptor.
    pub fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.splitn(4, ' ');
        let requests = parts.next()?.parse().ok()?;
        let millis: u64 = parts.next()?.parse().ok()?;
        let is_shadow = match parts.next()? {
            "limit" => false,
            "shadow" => true,
            _ => return None,
        };
        let policy = parts.next()?;
        let is_name_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        let is_name = (1..=400).contains(&policy.len()) && policy.bytes().all(is_name_byte);
        (is_name && millis <= 86_400_000).then_some(Self {
            requests,
            interval: std::time::Duration::from_millis(millis),
            is_shadow,
            policy,
        })
    }
}

/// One part of the key of a counter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum LimitKey {
    /// The client's IPv4 address or IPv6 /64.
    ClientAddress,
    /// A header of the client.
    Header(String),
    /// A claim of the verified token.
    Claim(Vec<String>),
    /// A header that authentication or an authorization service sets.
    Identity(String),
}

/// The replacement of error responses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ErrorPages {
    /// The policy of the pages, if there are any.
    pub source: Source,
    /// The first that fits a response applies.
    #[serde(skip_serializing_if = "is_default")]
    pub pages: Vec<ErrorPage>,
    /// If set, requests get 503.
    #[serde(skip_serializing_if = "is_default")]
    pub maintenance: Option<Maintenance>,
}

/// A page for the clients that accept its content type.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ErrorPage {
    /// Not empty.
    #[serde(skip_serializing_if = "is_default")]
    pub statuses: Vec<u16>,
    /// Whether it also replaces the responses of backends.
    #[serde(skip_serializing_if = "is_default")]
    pub replaces_backends: bool,
    /// A valid header value.
    pub content_type: String,
    /// At most 64 KiB.
    #[serde(serialize_with = "length")]
    pub body: Arc<str>,
}

/// Maintenance mode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Maintenance {
    /// The policy, which need not be that of the pages.
    #[serde(skip)]
    pub source: Source,
    /// The value of `Retry-After`, in seconds.
    #[serde(skip_serializing_if = "is_default")]
    pub retry_after: Option<u64>,
    /// The clients that are served as usual.
    #[serde(serialize_with = "ranges")]
    #[serde(skip_serializing_if = "is_default")]
    pub except: Vec<IpNet>,
}

/// The compression of responses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Compression {
    /// The policy.
    pub source: Source,
    /// The preferred one first, without duplicates. Empty turns compression off.
    #[serde(skip_serializing_if = "is_default")]
    pub encodings: Vec<Encoding>,
    /// Smaller responses are not compressed.
    pub min_bytes: u32,
    /// Empty selects the common text formats and WebAssembly.
    #[serde(skip_serializing_if = "is_default")]
    pub content_types: Vec<String>,
}

/// A content encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Encoding {
    /// Brotli.
    Br,
    /// gzip.
    Gzip,
    /// Zstandard.
    Zstd,
}

/// Keeps a client with one backend and endpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SessionPersistence {
    /// The policy.
    pub source: Source,
    /// Name of the cookie with the endpoint. In a split, it starts that of the cookie with the backend.
    pub cookie: String,
    /// For each backend of a split, the name of the cookie with its endpoint. Empty without a split.
    #[serde(skip_serializing_if = "is_default")]
    pub endpoint_cookies: Vec<String>,
    /// `None` ends the session with the browser.
    #[serde(skip_serializing_if = "is_default")]
    pub lifetime: Option<Duration>,
    /// The cookie's `SameSite` attribute.
    pub same_site: &'static str,
    /// Whether the cookie is `Secure`.
    #[serde(skip_serializing_if = "is_default")]
    pub is_secure: bool,
}

/// A response that the gateway gives itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DirectResponse {
    /// The HTTPRouteFilter.
    pub source: Source,
    /// From 200 to 599.
    pub status: u16,
    /// A valid header value.
    pub content_type: String,
    /// At most 4,096 bytes.
    #[serde(serialize_with = "length")]
    pub body: Arc<str>,
}

/// The ACME challenges that a listener answers, by hostname.
pub type Challenges = BTreeMap<Arc<str>, Challenge>;

/// The answer to the HTTP-01 challenges of one hostname (RFC 8555 §8.3). It needs no token, so nothing
/// has to reach a zone during an order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Challenge {
    /// The ACMECertificate.
    pub source: Source,
    /// The thumbprint of the account's key, in base64url.
    pub thumbprint: Arc<str>,
}

impl Challenge {
    /// The start of a challenge's path. The token follows.
    pub const PATH: &str = "/.well-known/acme-challenge/";
}
