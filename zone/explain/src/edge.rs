//! Lists and describes the edge policies of a request (decision 041). No text contains a credential.

mod check;
#[cfg(test)]
pub(crate) mod tests;

use std::fmt::Display;

use torii_ir::edge::{
    AddressRule, AllowedIdentity, Authentication, AuthenticationMethod, ClientSettings,
    Compression, ErrorPages, EscapedSlashes, ExternalAuthorization, FieldOrigin, IdentityRule,
    KeyLocation, LimitKey, Maintenance, SessionPersistence, SharedRateLimit, Underscores,
};
use torii_ir::{Chain, CorsRules, HttpPolicies, Source, Sourced, Traffic};
use torii_resource::text::short_list;

use crate::limits::format_duration;

pub(crate) use check::{PolicyCheck, challenge_reply};

/// Maximum number of entries of a list that are shown.
const MAX_LISTED: usize = 8;

/// A part of a policy that acts on a connection or request by itself.
#[derive(Clone, Copy)]
pub(crate) enum PolicyNode<'a> {
    Client(&'a ClientSettings),
    ErrorPages(&'a ErrorPages),
    Compression(&'a Compression),
    Addresses(&'a AddressRule),
    Cors(&'a CorsRules),
    IdentityHeaders(&'a [String]),
    RateLimit(&'a SharedRateLimit),
    BodyLimit(&'a Sourced<u64>),
    Authentication(&'a Authentication),
    External(&'a ExternalAuthorization),
    Identity(&'a IdentityRule),
    Maintenance(&'a Maintenance),
    Session(&'a SessionPersistence),
    /// One of the fields from which the other nodes were merged.
    Field(&'a FieldOrigin),
}

impl<'a> PolicyNode<'a> {
    /// Returns the policies that act on the connections of a chain.
    pub(crate) fn of_chain(chain: &'a Chain) -> Vec<Self> {
        let addresses = match &chain.traffic {
            Traffic::Tcp(route) => &route.addresses[..],
            _ => &[],
        };
        let client = chain
            .client
            .source
            .iter()
            .map(|_| Self::Client(&chain.client));
        client
            .chain(chain.client.origins.iter().map(Self::Field))
            .chain(addresses.iter().map(Self::Addresses))
            .collect()
    }

    /// Returns the policies of a request in the order of the slot's filters (`torii_render::slot`).
    pub(crate) fn of_request(policies: &'a HttpPolicies) -> Vec<Self> {
        let limits = |is_by_identity: bool| {
            let all = policies.shared_rate_limits.iter();
            all.filter(move |limit| limit.is_by_identity() == is_by_identity)
                .map(|limit| Self::RateLimit(limit))
        };
        let pages = policies.error_pages.as_deref();
        let removed = Some(&policies.identity_headers[..]).filter(|names| !names.is_empty());
        let mut all: Vec<_> = pages
            .filter(|responses| !responses.pages.is_empty())
            .map(Self::ErrorPages)
            .into_iter()
            .collect();
        all.extend(policies.compression.as_deref().map(Self::Compression));
        all.extend(policies.addresses.iter().map(Self::Addresses));
        all.extend(policies.cors.as_deref().map(Self::Cors));
        all.extend(removed.map(Self::IdentityHeaders));
        all.extend(limits(false));
        all.extend(policies.body_limit.as_ref().map(Self::BodyLimit));
        all.extend(policies.authentication.as_deref().map(Self::Authentication));
        all.extend(
            policies
                .external_authorization
                .iter()
                .map(|service| Self::External(service)),
        );
        all.extend(
            policies
                .identity_rules
                .iter()
                .map(|rule| Self::Identity(rule)),
        );
        all.extend(limits(true));
        all.extend(
            pages.and_then(|responses| responses.maintenance.as_ref().map(Self::Maintenance)),
        );
        all.extend(policies.session_persistence.as_ref().map(Self::Session));
        all.extend(policies.origins.iter().map(Self::Field));
        all
    }

    /// Returns `None` if the rule itself or several policies are the source.
    pub(crate) fn source(self) -> Option<&'a Source> {
        match self {
            Self::Client(settings) if !settings.origins.is_empty() => None,
            Self::Client(ClientSettings { source, .. })
            | Self::Cors(CorsRules { source, .. })
            | Self::BodyLimit(Sourced { source, .. }) => source.as_ref(),
            Self::ErrorPages(ErrorPages { source, .. })
            | Self::Compression(Compression { source, .. })
            | Self::Addresses(AddressRule { source, .. })
            | Self::RateLimit(SharedRateLimit { source, .. })
            | Self::Authentication(Authentication { source, .. })
            | Self::External(ExternalAuthorization { source, .. })
            | Self::Identity(IdentityRule { source, .. })
            | Self::Session(SessionPersistence { source, .. })
            | Self::Field(FieldOrigin { source, .. })
            | Self::Maintenance(Maintenance { source, .. }) => Some(source),
            Self::IdentityHeaders(_) => None,
        }
    }

    /// Returns a few words for a list of routes, or `None` if the node only follows from others.
    pub(crate) fn label(self) -> Option<String> {
        let label = match self {
            Self::Client(_) => "client settings",
            Self::ErrorPages(_) => "error pages",
            Self::Compression(compression) if compression.encodings.is_empty() => "no compression",
            Self::Compression(_) => "compression",
            Self::Addresses(_) => "address rule",
            Self::Cors(_) => "CORS",
            Self::IdentityHeaders(_) | Self::Field(_) => return None,
            Self::RateLimit(limit) => {
                return Some(format!(
                    "shared limit {}/{}",
                    limit.requests,
                    format_duration(limit.interval)
                ));
            }
            Self::BodyLimit(_) => "body limit",
            Self::Authentication(policy) => {
                let labels = policy.methods.iter().map(|method| match method {
                    AuthenticationMethod::Jwt(_) => "JWT",
                    AuthenticationMethod::Oidc(_) => "login",
                    AuthenticationMethod::ApiKey(_) => "API key",
                    AuthenticationMethod::Basic(_) => "password",
                    AuthenticationMethod::Addresses(_) => "address",
                });
                return Some(list(labels, " or "));
            }
            Self::External(_) => "authorization service",
            Self::Identity(_) => "identity rule",
            Self::Maintenance(_) => "maintenance",
            Self::Session(_) => "session",
        };
        Some(label.to_owned())
    }

    /// Says what the node requires or does.
    fn describe(self) -> String {
        match self {
            Self::Client(settings) => describe_client(settings),
            Self::Field(origin) => format!("sets {}", origin.source.field),
            Self::ErrorPages(responses) => {
                let statuses = responses.pages.iter().flat_map(|page| &page.statuses);
                format!("error pages for {}", list(statuses, ", "))
            }
            Self::Compression(compression) if compression.encodings.is_empty() => {
                "no compression".to_owned()
            }
            Self::Compression(compression) => {
                let names = compression
                    .encodings
                    .iter()
                    .map(|name| format!("{name:?}").to_lowercase());
                format!(
                    "compresses responses from {} bytes with {}",
                    compression.min_bytes,
                    list(names, " or ")
                )
            }
            Self::Addresses(rule) => {
                let parts = [("in", &rule.allow), ("outside", &rule.deny)]
                    .into_iter()
                    .filter(|(_, ranges)| !ranges.is_empty())
                    .map(|(place, ranges)| format!("{place} {}", list(ranges, ", ")));
                format!("requires an address {}", list(parts, " and "))
            }
            Self::Cors(_) => "answers CORS preflights and sets CORS headers".to_owned(),
            Self::IdentityHeaders(names) => format!(
                "removes the client's {}, which only policies may set",
                list(names, ", ")
            ),
            Self::RateLimit(limit) => describe_limit(limit),
            Self::BodyLimit(limit) => format!("limits the body to {} bytes", limit.value),
            Self::Authentication(policy) => describe_authentication(policy),
            Self::External(service) => {
                let failure = if service.fails_open {
                    "pass"
                } else {
                    "get 503"
                };
                format!(
                    "asks {}; if that fails or takes {}, requests {failure}",
                    service.cluster,
                    format_duration(service.timeout)
                )
            }
            Self::Identity(rule) => format!(
                "requires {}",
                list(rule.any_of.iter().map(describe_identity), "; or ")
            ),
            Self::Maintenance(maintenance) if maintenance.except.is_empty() => {
                "maintenance".to_owned()
            }
            Self::Maintenance(maintenance) => {
                format!(
                    "maintenance, except for {}",
                    list(&maintenance.except, ", ")
                )
            }
            Self::Session(session) if !session.endpoint_cookies.is_empty() => format!(
                "keeps a client with one backend, and with one endpoint by the cookie {}",
                session.endpoint_cookies.join(" or ")
            ),
            Self::Session(session) => format!(
                "keeps a client with one endpoint by the cookie {}",
                session.cookie
            ),
        }
    }
}

fn list(items: impl IntoIterator<Item = impl Display>, separator: &str) -> String {
    short_list(items, separator, MAX_LISTED)
}

fn describe_client(settings: &ClientSettings) -> String {
    let trusted = settings.trusted_proxies.as_ref().map(|proxies| {
        let by = if proxies.proxy_protocol {
            "requires the PROXY protocol".to_owned()
        } else {
            format!(
                "trusts {}",
                proxies.header.as_deref().unwrap_or("X-Forwarded-For")
            )
        };
        format!("{by} from {}", list(&proxies.sources, ", "))
    });
    let slashes = settings.escaped_slashes.map(|slashes| match slashes {
        EscapedSlashes::Redirect => "redirects escaped slashes",
        EscapedSlashes::Keep => "keeps escaped slashes",
        EscapedSlashes::Reject => "rejects escaped slashes",
    });
    let underscores = settings.underscores.map(|underscores| match underscores {
        Underscores::Reject => "rejects headers with underscores",
        Underscores::Drop => "drops headers with underscores",
        Underscores::Allow => "allows headers with underscores",
    });
    let size = settings
        .max_header_kib
        .map(|size| format!("limits the headers to {size} KiB"));
    let parts = [
        trusted.as_deref(),
        slashes,
        settings.merges_slashes.map(|merges| {
            if merges {
                "merges slashes"
            } else {
                "keeps repeated slashes"
            }
        }),
        settings.rejects_ambiguous_paths.map(|rejects| {
            if rejects {
                "rejects ambiguous paths"
            } else {
                "allows ambiguous paths"
            }
        }),
        settings.upgrades.as_ref().map(|_| "sets the upgrades"),
        underscores,
        size.as_deref(),
        settings
            .sets_forwarded_headers
            .then_some("sets forwarded headers"),
        settings
            .forwards_certificate
            .then_some("forwards the client's certificate"),
        settings.http3_port.map(|_| "serves HTTP/3"),
        settings
            .min_tls
            .or(settings.max_tls)
            .map(|_| "sets the TLS versions"),
    ];
    match list(parts.into_iter().flatten(), "; ") {
        text if text.is_empty() => "applies to the connection".to_owned(),
        text => text,
    }
}

fn describe_limit(limit: &SharedRateLimit) -> String {
    let key = limit.key.iter().map(|part| match part {
        LimitKey::ClientAddress => "client address".to_owned(),
        LimitKey::Header(name) | LimitKey::Identity(name) => format!("header {name}"),
        LimitKey::Claim(path) => format!("claim {}", path.join(".")),
    });
    let key = if limit.key.is_empty() {
        "all clients".to_owned()
    } else {
        format!("each {}", list(key, " and "))
    };
    let excess = if limit.is_shadow {
        "only counts the others"
    } else {
        "the others get 429"
    };
    format!(
        "allows {} requests per {} for {key} in the zone; {excess}",
        limit.requests,
        format_duration(limit.interval)
    )
}

fn describe_authentication(policy: &Authentication) -> String {
    let methods = list(policy.methods.iter().map(describe_method), ", or ");
    if policy.unenforced.is_empty() {
        return format!("requires {methods}");
    }
    format!(
        "requires {methods}; {} cannot be enforced",
        list(&policy.unenforced, " and ")
    )
}

fn describe_method(method: &AuthenticationMethod) -> String {
    let providers = method
        .token()
        .into_iter()
        .flat_map(|token| &token.providers);
    let issuers = list(providers.map(|provider| &provider.issuer), " or ");
    let locations = method.locations();
    let names = locations.iter().map(|place| match place {
        KeyLocation::Header(name) => format!("header {name}"),
        KeyLocation::Query(name) => format!("query parameter {name}"),
        KeyLocation::Cookie(name) => format!("cookie {name}"),
    });
    let places = list(names, " or ");
    let has_scheme = locations
        .iter()
        .all(|place| !method.scheme(place).is_empty());
    match method {
        AuthenticationMethod::Jwt(_) if has_scheme => format!("a bearer token from {issuers}"),
        AuthenticationMethod::Jwt(_) => format!("a token from {issuers} in the {places}"),
        AuthenticationMethod::Oidc(_) => format!("a login at {issuers}"),
        AuthenticationMethod::Basic(passwords) => {
            format!("a user and password of the realm {}", passwords.realm)
        }
        AuthenticationMethod::ApiKey(_) => format!("an API key in the {places}"),
        AuthenticationMethod::Addresses(rule) => {
            format!("an address in {}", list(&rule.allow, ", "))
        }
    }
}

fn describe_identity(allowed: &AllowedIdentity) -> String {
    let claims = allowed.claims.iter().map(|condition| {
        format!(
            "the claim {} with {}",
            condition.claim.join("."),
            list(&condition.any_of, " or ")
        )
    });
    let names = Some(&allowed.certificate_names).filter(|names| !names.is_empty());
    let certificate = names.map(|names| format!("a certificate for {}", list(names, " or ")));
    list(claims.chain(certificate), " and ")
}
