//! The edge policies with their references resolved, and where each is attached (decision 041).
//!
//! Translation combines the policies of a request, because only it knows the listener of a route.

pub(crate) mod acme;
mod authentication;
mod backend_traffic;
pub(crate) mod challenges;
pub(crate) mod check;
mod client_traffic;
pub(crate) mod closed;
pub(crate) mod compile;
mod global_traffic;
mod key_server;
mod merge;
pub(crate) mod table;
mod unused;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use torii_ir::edge::{
    AccessCheck, AddressRule, Authentication, Challenges, Compression, DirectResponse, ErrorPages,
    ExternalAuthorization, HiddenCredential, IdentityRule, KeyLocation, Maintenance,
    SessionPersistence, SharedRateLimit,
};
use torii_ir::tls::CaBundle;
use torii_ir::{PathRewrite, Secret, SecretName, Source};
use torii_resource::ResourceKey;
use torii_resource::edge::{Exemptions, PolicyFields, Requests};
use torii_resource::gateway_api::{BackendRef, CorsFilter};
use torii_resource::tags::Tags;

use crate::model::BackendTarget;

pub use backend_traffic::{BackendCheck, BackendTraffic, CheckRequest, Ejection, InjectedFaults};
pub use client_traffic::ResolvedClientTraffic;
pub use closed::ClosedRequests;
pub use global_traffic::GlobalTraffic;
pub use merge::{Defeat, LostField, MergedPolicies};

/// An edge policy or `ExternalAuth` filter, valid or not.
#[derive(Debug, PartialEq, Eq)]
pub struct ResolvedPolicy {
    /// The policy's `spec`, or the filter.
    pub source: Source,
    /// The kind of the policy. A filter counts as an AuthorizationPolicy.
    pub kind: &'static str,
    /// The fields that it sets. Empty for a filter.
    pub fields: PolicyFields,
    /// Of two policies at one level, the smaller is the older.
    pub precedence: (i64, String, bool),
    /// Whether the AuthenticationPolicy of a ListenerSet or route may replace this one.
    pub is_overridable: bool,
    /// The routes that it leaves out where it is attached to a listener.
    pub exemptions: Exemptions,
    /// The headers that the policy sets, in lowercase. Clients cannot send them, even where another
    /// policy replaces this one.
    pub identity_headers: Vec<String>,
    /// See [`torii_ir::HttpPolicies::credential_locations`].
    pub credential_locations: Vec<KeyLocation>,
    /// See [`torii_ir::HttpPolicies::hidden_credentials`].
    pub hidden_credentials: Vec<HiddenCredential>,
    /// Set if it decides who may send a request, even while it cannot be applied.
    pub check: Option<Arc<AccessCheck>>,
    /// What the policy does, or why it cannot be applied.
    pub content: Result<PolicyContent, PolicyFailure>,
}

/// Why a policy cannot be applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyFailure {
    /// The field, the cause and the fix. It quotes no credential.
    pub message: String,
    /// Whether the zone is fetching what the policy lacks, and no attempt has failed yet.
    pub is_pending: bool,
}

/// What a valid policy does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PolicyContent {
    /// `None` requires no credentials.
    Authentication(Option<ResolvedAuthentication>),
    /// Each part that is set must pass.
    Authorization {
        /// `sourceIPs`.
        addresses: Option<AddressRule>,
        /// `allow`.
        identity: Option<Arc<IdentityRule>>,
        /// `external`. Its cluster depends on the [attachment](AttachedPolicy::backend).
        external: Option<Box<(BackendRef, ExternalAuthorization)>>,
    },
    /// A BackendTrafficPolicy.
    BackendTraffic(Box<BackendTraffic>),
    /// The limit in bytes.
    BodyLimit(u64),
    /// A ClientTrafficPolicy.
    ClientTraffic(Box<ResolvedClientTraffic>),
    /// The requests or server names of a listener that have lost the policy.
    Closed(Vec<Requests>),
    /// A CompressionPolicy.
    Compression(Arc<Compression>),
    /// A CORSPolicy, in the form of Gateway API's filter.
    Cors(CorsFilter),
    /// An ErrorPagePolicy, without the pages whose ConfigMap is missing.
    ErrorPages(Arc<ErrorPages>),
    /// A GlobalTrafficPolicy.
    GlobalTraffic(Arc<GlobalTraffic>),
    /// A RateLimitPolicy.
    RateLimit {
        /// The limit, without the part of its key that names the client.
        limit: SharedRateLimit,
        /// Whether the key also has the client, whose place depends on the authentication.
        is_by_client: bool,
    },
    /// An HTTPRouteFilter that answers requests.
    Respond(Arc<DirectResponse>),
    /// An HTTPRouteFilter that rewrites the path.
    Rewrite(PathRewrite),
    /// The cookie's name is only the start.
    Session(SessionPersistence),
}

impl PolicyContent {
    /// Returns what remains of a policy that is over budget. Maintenance mode must not end, so it only
    /// loses its pages and its exceptions.
    fn into_maintenance(self) -> Option<Self> {
        let Self::ErrorPages(policy) = self else {
            return None;
        };
        Some(Self::ErrorPages(Arc::new(ErrorPages {
            source: policy.source.clone(),
            pages: Vec::new(),
            maintenance: Some(Maintenance {
                except: Vec::new(),
                ..policy.maintenance.clone()?
            }),
        })))
    }
}

/// The credentials that a request needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedAuthentication {
    /// How they are checked.
    pub check: Arc<Authentication>,
    /// What a proxy needs for a login, if the check has one.
    pub login: Option<LoginNeeds>,
}

/// The secrets and the server of a login.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginNeeds {
    /// The client secret and the key of the cookies.
    pub secrets: [(SecretName, Arc<Secret>); 2],
    /// The DNS name or IP address of the token endpoint.
    pub host: String,
    /// The hosts and ports to connect to: that of the token endpoint, or those of the `backendRef`.
    pub endpoints: Vec<(String, u32)>,
    /// Whether they use TLS, with a certificate for `host`.
    pub is_secure: bool,
    /// `None` selects the trust store of the proxy's host.
    pub ca: Option<Arc<CaBundle>>,
}

/// What a policy is attached to, from the broadest to the most specific.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PolicyLevel {
    /// A Gateway or MeshGateway.
    Gateway,
    /// Some of its listeners.
    GatewayListener,
    /// A ListenerSet.
    ListenerSet,
    /// One of its listeners.
    SetListener,
    /// A route.
    Route,
    /// One of its rules.
    Rule,
    /// A rule that names the policy in a filter.
    Filter,
}

impl PolicyLevel {
    /// Returns the level of the whole object. One team owns all levels that have the same.
    pub const fn owner(self) -> Self {
        match self {
            Self::Gateway | Self::GatewayListener => Self::Gateway,
            Self::ListenerSet | Self::SetListener => Self::ListenerSet,
            Self::Route | Self::Rule | Self::Filter => Self::Route,
        }
    }
}

/// A policy on a listener or rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttachedPolicy {
    /// The policy.
    pub policy: Arc<ResolvedPolicy>,
    /// How it is attached.
    pub level: PolicyLevel,
    /// Its authorization service, if it has one, or why that cannot be used from here.
    pub backend: Option<Result<BackendTarget, Arc<str>>>,
}

/// The edge policies and ACME challenges of the MeshGateways of one mesh.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MeshEdgePolicies {
    /// By MeshGateway, MeshGatewayRoute or MeshHTTPRoute. Each has the tags that a listener must have.
    pub by_target: OrdMap<ResourceKey, Arc<[(Tags, AttachedPolicy)]>>,
    /// What the MeshGateways must close.
    pub closed: Vec<ClosedRequests>,
    /// The `kuma.io/service` of each authorization service.
    pub services: BTreeSet<Arc<str>>,
    /// By the name of the Secret that the certificate is for.
    pub challenges: BTreeMap<Arc<str>, Challenges>,
}
