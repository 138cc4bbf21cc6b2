//! The edge policies: the kinds of the group `torii.io` (decision 041).
//!
//! They have the form of Gateway API's policies, and are stored like its objects. Unlike other specs,
//! theirs reject unknown fields, because a misspelled restriction must not be ignored.

mod acme;
mod authentication;
mod authorization;
mod backend_traffic;
mod bypass;
mod claim_path;
mod client_traffic;
mod confirmation;
pub mod credentials;
mod fields;
mod global_traffic;
mod key_set;
mod limits;
mod reference;
mod requests;
mod responses;
mod retained;
mod target;
#[cfg(test)]
mod tests;
pub mod values;

use crate::json_kind::JsonKind;
use crate::validation::check_spec;
use crate::violation::Violations;

pub use acme::dns01::{Dns01, DnsWebhook, Rfc2136, TsigAlgorithm, dns_server};
pub use acme::{
    ACME_OPTION, ACMECertificate, ACMEStatus, ExternalAccount, REQUEST_LABEL, has_only_acme_options,
};
pub use authentication::{
    ApiKeyAuthentication, AuthenticationMethod, AuthenticationPolicy, BasicAuthentication,
    ClaimHeader, CredentialSource, IssuerMetadata, IssuerRequest, JwtAuthentication, JwtProvider,
    NoAuthentication, OidcAuthentication,
};
pub use authorization::{
    AllowRule, AuthorizationPolicy, CertificateRule, ClaimRule, ExternalAuthFilter,
    ExternalProtocol, ExternalService, FailureAction, FilterHttp, ForwardBody, GrpcAuthorization,
    HttpAuthorization, SourceRanges,
};
pub use backend_traffic::{
    BackendBalancer, BackendFaults, BackendHealthCheck, BackendLimits, BackendOutliers,
    BackendTimeouts, BackendTrafficPolicy,
};
pub use bypass::IntendedBypass;
pub use client_traffic::{
    AmbiguousPaths, CertificateLoading, ClientAddress, ClientCertificate, ClientCertificateMode,
    ClientHeaders, ClientTls, ClientTrafficPolicy, EscapedSlashes, ForwardedHeaders, Http3,
    TlsVersion, Underscores,
};
pub use confirmation::{Confirmations, OnUnprotected};
pub use fields::{FieldRole, ListenerTraffic, PolicyFields, SCOPE_PATHS, SetField, is_restriction};
pub use global_traffic::{
    Failover, FailoverZones, GlobalTrafficPolicy, HealthEndpoint, HealthHost, ZoneList,
    matches_required_path,
};
pub use key_set::{IssuerProtocol, KeyServer, KeySetSource};
pub use limits::{BodyLimitPolicy, LimitKey, LimitMode, RateLimitPolicy};
pub use reference::{DataReference, KeyRef, NameRef, check_data, references};
pub use requests::{
    ACCESS_LOG_FIELDS, GatewayAccessLog, GatewayRetry, GatewayTimeouts, GatewayTracing,
};
pub use responses::{
    CORSPolicy, CompressionPolicy, DirectResponse, Encoding, ErrorPage, ErrorPagePolicy,
    HTTPRouteFilter, MAX_PAGE_BYTES, MAX_RESPONSE_BYTES, Maintenance, PageSource, RegexRewrite,
    ResponseBody, SameSite, SessionPersistencePolicy,
};
pub use retained::{BackendName, GatewayPort, MatchKind, Requests, RetainedMatch, RetainedMatches};
pub use target::{
    EdgeTarget, ExemptRoute, Exemptions, ROUTES_WITH_FILTERS, TargetReference, filter_references,
    is_tenant, targets,
};

use target::TargetScope;

/// Declares each kind that has targets: its names, what it can target, and whether the role
/// `route-editor` writes it.
///
/// Its type needs the field `target_refs` and a method `check`. `fields.rs` declares its other fields.
macro_rules! policies {
    ($($variant:ident($kind:ident), $plural:literal, $scope:ident, route_editor: $route_editor:literal;)*) => {
        // `torii-core` needs the names without the types. Its one other kind is ACMECertificate.
        const _: () = assert!(
            [$($plural),*].len() + 1 == crate::gateway_api::EDGE_KINDS.len(),
            "add the policy to EDGE_KINDS"
        );

        /// The valid spec of an edge policy.
        #[derive(Clone, Debug, PartialEq)]
        pub enum PolicySpec {
            $(#[doc = concat!("A [`", stringify!($kind), "`].")] $variant(Box<$kind>),)*
        }

        impl PolicySpec {
            /// Decodes and validates a stored spec, which an API server may have accepted unchecked.
            ///
            /// # Errors
            /// Returns the invalid fields.
            pub fn parse(kind: &str, spec: &[u8]) -> Result<Self, Violations> {
                match kind {
                    $(stringify!($kind) => {
                        let spec = $kind::decode(spec)?;
                        let violations = spec.violations();
                        violations.is_empty().then(|| Self::$variant(Box::new(spec))).ok_or(violations)
                    })*
                    _ => Err(check_spec(|checker| checker.reject("", "is not that of a policy"))),
                }
            }
        }

        /// Returns the name of a kind that has targets, or `None` for any other.
        pub fn policy_kind(kind: &str) -> Option<&'static str> {
            [$(stringify!($kind)),*].into_iter().find(|name| *name == kind)
        }

        /// Returns the edge policies that the shipped role `route-editor` writes.
        pub fn route_editor_kinds() -> impl Iterator<Item = &'static str> {
            [$((stringify!($kind), $route_editor)),*]
                .into_iter()
                .filter_map(|(kind, is_granted)| is_granted.then_some(kind))
        }

        fn target_scope(kind: &str) -> Option<TargetScope> {
            match kind {
                $(stringify!($kind) => Some(TargetScope::$scope),)*
                _ => None,
            }
        }

        $(impl $kind {
            fn violations(&self) -> Violations {
                check_spec(|checker| {
                    target::check(&self.target_refs, TargetScope::$scope, checker);
                    self.check(checker);
                })
            }
        }

        impl JsonKind for $kind {
            type Spec = Self;

            const SYSTEM_NAMESPACE_ONLY: bool = false;

            const DESCRIPTOR: crate::kind::Descriptor =
                crate::gateway_api::descriptor(stringify!($kind), $plural, &[]);

            fn validate_strict(spec: &Self, _: &crate::kind::AdmissionContext<'_>) -> Violations {
                spec.violations()
            }
        })*
    };
}

policies! {
    Authentication(AuthenticationPolicy), "authenticationpolicies", Http, route_editor: true;
    Authorization(AuthorizationPolicy), "authorizationpolicies", All, route_editor: true;
    BackendTraffic(BackendTrafficPolicy), "backendtrafficpolicies", Backends, route_editor: true;
    BodyLimit(BodyLimitPolicy), "bodylimitpolicies", Http, route_editor: true;
    ClientTraffic(ClientTrafficPolicy), "clienttrafficpolicies", Gateways, route_editor: false;
    Compression(CompressionPolicy), "compressionpolicies", Http, route_editor: true;
    Cors(CORSPolicy), "corspolicies", Http, route_editor: true;
    ErrorPage(ErrorPagePolicy), "errorpagepolicies", Http, route_editor: true;
    GlobalTraffic(GlobalTrafficPolicy), "globaltrafficpolicies", GlobalTraffic, route_editor: true;
    RateLimit(RateLimitPolicy), "ratelimitpolicies", Http, route_editor: true;
    RouteFilter(HTTPRouteFilter), "httproutefilters", Routes, route_editor: true;
    SessionPersistence(SessionPersistencePolicy), "sessionpersistencepolicies", Http, route_editor: true;
}
