//! Resolves the backends of a MeshGatewayRoute to cluster names (gateway-xds §3.6, §4.2).

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_index::{GatewayGroupView, IndexedRoute, MissingSecretPolicy, UpstreamView};
use torii_ir::name::UNRESOLVED_CLUSTER;
use torii_ir::{
    self as ir, Category, DiagnosticLocation, Diagnostics, NoEndpointsReason, PermissionAction,
    Source, Target,
};
use torii_resource::tags::Tags;
use torii_resource::targetref::TargetRefPolicy;
use torii_resource::{Kind as _, ResourceKey, kinds};
use torii_status_proto::status::v1::Severity;

use crate::policy::permission::{AccessDecision, Authorizer, is_external_at_egress};
use crate::upstream::backend::{UpstreamKind, destination_info};
use crate::upstream::name;

/// A reference from a route to a cluster.
#[derive(Clone, Debug)]
pub(crate) struct ClusterRef<'a> {
    pub(crate) cluster: Arc<str>,
    pub(crate) destination: &'a Tags,
    /// Merged tags of the route's listener, which select the cluster's policies.
    pub(crate) listener_tags: &'a Arc<Tags>,
    pub(crate) position: BackendPosition,
}

/// The route that a backend is written in.
#[derive(Clone, Debug)]
pub(crate) enum RouteResource {
    /// A MeshGatewayRoute.
    Legacy(Arc<IndexedRoute>),
    /// A MeshHTTPRoute or MeshTCPRoute.
    Policy(Arc<TargetRefPolicy>),
}

impl RouteResource {
    /// Returns the key of the route.
    pub(crate) fn key(&self) -> &ResourceKey {
        match self {
            Self::Legacy(route) => &route.key,
            Self::Policy(route) => &route.key,
        }
    }
}

/// The position of a backend in its route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BackendPosition {
    /// Rule index and backend index.
    Http(usize, usize),
    /// Rule index and filter index.
    Mirror(usize, usize),
    /// Rule index and backend index in a TCP route.
    Tcp(usize, usize),
    /// Item, rule and backend index in a MeshHTTPRoute.
    RuleHttp(usize, usize, usize),
    /// Item, rule and filter index in a MeshHTTPRoute.
    RuleMirror(usize, usize, usize),
    /// Item and backend index in a MeshTCPRoute.
    RuleTcp(usize, usize),
}

impl BackendPosition {
    /// Returns the path of the backend in its route.
    pub(crate) fn field(self) -> String {
        match self {
            Self::Http(rule, n) => format!("conf.http.rules[{rule}].backends[{n}]"),
            Self::Mirror(rule, n) => format!("conf.http.rules[{rule}].filters[{n}].mirror.backend"),
            Self::Tcp(rule, n) => format!("conf.tcp.rules[{rule}].backends[{n}]"),
            Self::RuleHttp(item, rule, n) => {
                format!("spec.to[{item}].rules[{rule}].default.backendRefs[{n}]")
            }
            Self::RuleMirror(item, rule, n) => format!(
                "spec.to[{item}].rules[{rule}].default.filters[{n}].requestMirror.backendRef"
            ),
            Self::RuleTcp(item, n) => format!("spec.to[{item}].rules[0].default.backendRefs[{n}]"),
        }
    }

    /// Reports that this backend cannot be used. `location` identifies the route table and the
    /// route.
    pub(crate) fn report_unusable(
        self,
        location: DiagnosticLocation<'_>,
        service: &str,
        cause: &UnusableBackend,
        report: &mut Diagnostics,
    ) {
        let (outcome, severity) = match self {
            Self::Tcp(..) | Self::RuleTcp(..) => {
                ("connections sent to it are closed", Severity::Error)
            }
            Self::Http(..) | Self::RuleHttp(..) if cause.is_forbidden() => {
                ("requests sent to it fail with 403", Severity::Error)
            }
            Self::Http(..) | Self::RuleHttp(..) => {
                ("requests sent to it fail with 503", Severity::Error)
            }
            Self::Mirror(..) | Self::RuleMirror(..) => (
                "mirrored requests are dropped, but the original requests are not affected",
                Severity::Warning,
            ),
        };
        if let UnusableBackend::Denied(decision) = cause
            && let Some(source) = &decision.source
        {
            let fix = if decision.by_rules {
                "allow the gateway"
            } else {
                "add the gateway as a source"
            };
            let reason = format!(
                "denies a gateway that routes to service '{service}': {fix}, or remove the route"
            );
            let policy = DiagnosticLocation {
                resource: &source.resource.key(),
                ..location
            };
            // Denying a gateway may be the purpose of a MeshTrafficPermission.
            let severity = if decision.by_rules {
                Severity::Warning
            } else {
                severity
            };
            report.note_as(severity, policy, &*source.field, reason);
        }
        let (category, cause) = cause.cause();
        let reason = format!("service '{service}': {cause}; {outcome}");
        let field = match self {
            Self::Http(..) | Self::Mirror(..) | Self::Tcp(..) => self.field() + ".destination",
            _ => self.field(),
        };
        report.note_in((category, severity), location, field, reason);
    }
}

fn denial_cause(decision: &AccessDecision) -> String {
    match (&decision.source, decision.by_rules) {
        (None, false) => "denied because no TrafficPermission applies to it: create one with the gateway as a source".to_owned(),
        (None, true) => "denied because no MeshTrafficPermission allows the gateway: allow it in one that selects the service".to_owned(),
        (Some(Source { resource, .. }), false) => format!("denied by {resource}: add the gateway to its sources"),
        (Some(Source { resource, field }), true) => format!("denied by {field} of {resource}"),
    }
}

/// Why traffic to a backend fails.
#[derive(Clone, Debug)]
pub(crate) enum UnusableBackend {
    NoEndpoints(NoEndpointsReason),
    /// The sidecar or egress of an endpoint denies the gateway.
    Denied(AccessDecision),
}

impl UnusableBackend {
    /// Returns the category of the problem, and its cause and fix.
    pub(crate) fn cause(&self) -> (Category, String) {
        match self {
            Self::NoEndpoints(reason) => (Category::Endpoints, reason.to_string()),
            Self::Denied(decision) => (Category::Configuration, denial_cause(decision)),
        }
    }

    /// Returns whether the backend's proxy answers requests with 403.
    fn is_forbidden(&self) -> bool {
        matches!(self, Self::Denied(decision) if decision.by_rules)
    }

    /// Returns why a gateway cannot use these endpoints, or `None` if it can.
    pub(crate) fn find(view: &GatewayGroupView, endpoints: &ir::Endpoints) -> Option<Self> {
        if let Some(reason) = endpoints.no_endpoints {
            return Some(Self::NoEndpoints(reason));
        }
        let upstreams = &view.upstreams;
        let access = &view.access;
        if !access.is_used() {
            upstreams.mesh.mtls()?;
            // Offline, the input may simply lack the mesh's permissions.
            if upstreams.missing_secrets == MissingSecretPolicy::Placeholder {
                view.permissions().next()?;
            }
        }
        // Another zone may have permissions that this one does not know.
        let mut local = endpoints.endpoints.iter().filter(|endpoint| {
            endpoint.source.resource.kind == kinds::Dataplane::DESCRIPTOR.name
                || is_external_at_egress(upstreams, endpoint)
        });
        let authorizer = Authorizer::new(&upstreams.mesh, &access.mesh, view.permissions());
        local.find_map(|endpoint| {
            let authorization = authorizer.endpoint(access, upstreams, endpoint)?;
            let decision = authorization.decide(&upstreams.own_mesh, &[&view.tags]);
            (decision.action == PermissionAction::Deny).then_some(Self::Denied(decision))
        })
    }
}

/// Resolves a destination of a listener's route, and appends the reference to `references`. A
/// destination without a service is invalid.
pub(crate) fn resolve<'a>(
    upstreams: &UpstreamView,
    destination: &'a Tags,
    listener_tags: &'a Arc<Tags>,
    position: BackendPosition,
    references: &mut Vec<ClusterRef<'a>>,
) -> Target {
    let service = name::service(destination).filter(|service| *service != UNRESOLVED_CLUSTER);
    let Some(service) = service else {
        return Target::Invalid;
    };
    let cluster: Arc<str> = name::cluster(service, destination, listener_tags).into();
    references.push(ClusterRef {
        cluster: cluster.clone(),
        destination,
        listener_tags,
        position,
    });
    match destination_info(upstreams, destination).kind {
        UpstreamKind::Mesh | UpstreamKind::Egress => Target::Mesh(cluster),
        UpstreamKind::External => Target::External(cluster),
    }
}

/// Sorts backends by cluster. Those with the same cluster are merged, and their weights are summed
/// (choices §1).
pub(crate) fn merge(backends: impl Iterator<Item = (Source, Target, u32)>) -> Vec<ir::Backend> {
    let mut merged: BTreeMap<String, ir::Backend> = BTreeMap::new();
    for (source, target, weight) in backends {
        let backend = merged
            .entry(target.cluster().to_owned())
            .or_insert(ir::Backend {
                source,
                target,
                weight: 0,
                edits: None,
            });
        backend.weight = backend.weight.saturating_add(weight);
    }
    let mut backends = Vec::with_capacity(merged.len());
    backends.extend(merged.into_values());
    backends
}
