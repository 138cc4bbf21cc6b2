//! Builds the Envoy `RouteAction` that forwards a request (gateway-xds §3.6).

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_mesh::{GatewayGroupView, ListenerPolicies};
use torii_proto::envoy::config::common::mutation_rules::v3::HeaderMutation;
use torii_proto::envoy::config::common::mutation_rules::v3::header_mutation::Action as MutationAction;
use torii_proto::envoy::config::core::v3::RuntimeFractionalPercent;
use torii_proto::envoy::config::route::v3::route_action::{
    ClusterNotFoundResponseCode, ClusterSpecifier, HostRewriteSpecifier, RequestMirrorPolicy,
};
use torii_proto::envoy::config::route::v3::weighted_cluster::ClusterWeight;
use torii_proto::envoy::config::route::v3::{RetryPolicy, Route, RouteAction, WeightedCluster};
use torii_proto::envoy::google::protobuf::BoolValue;
use torii_proto::envoy::r#type::matcher::v3::RegexMatchAndSubstitute;
use torii_proto::torii::status::v1::Severity;
use torii_resource::ResourceKey;
use torii_resource::tags::Tags;

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::gateway::entry::{Forward, HostRewrite, PathRewrite, RouteEntry};
use crate::gateway::filter::Mirror;
use crate::gateway::policies::{self, PolicyTarget, RoutePolicies};
use crate::gateway::{route_match, tags};
use crate::upstream::backend::{self, UpstreamKind};
use crate::upstream::cluster::UNRESOLVED;
use crate::upstream::name;
use crate::upstream::resolve::NoEndpointsReason;
use crate::wire;

/// The virtual host that a route is rendered for: the merged tags of its listener and the policies
/// whose sources match them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RouteHost<'a> {
    pub(crate) tags: &'a Tags,
    pub(crate) policies: &'a ListenerPolicies,
    /// Retry policy of the virtual host. A route carries its own policy only if it differs.
    pub(crate) retry: Option<&'a RetryPolicy>,
    /// Whether the listener terminates TLS.
    pub(crate) secure: bool,
}

/// The rendered forwarding action of a route entry.
#[derive(Debug)]
pub(crate) struct ForwardAction {
    pub(crate) action: RouteAction,
    /// Maps each cluster name to its weight and whether the cluster is outside the mesh.
    pub(crate) weights: BTreeMap<Arc<str>, (u32, bool)>,
}

/// State for rendering the routes of one route configuration. Collects the destinations that the
/// routes reference.
#[derive(Debug)]
pub(crate) struct RouteContext<'a> {
    view: &'a GatewayGroupView,
    /// Index and policies of the most recently rendered rule.
    last_policies: Option<(usize, RoutePolicies)>,
    /// Every destination referenced so far, in order and with duplicates. The caller drains this
    /// list.
    pub(crate) cluster_refs: Vec<ClusterRef<'a>>,
    /// Policies that could not be applied to the rendered routes, each with the reason.
    pub(crate) policy_errors: Vec<(ResourceKey, String)>,
}

/// A reference from a rendered route to a destination.
#[derive(Debug)]
pub(crate) struct ClusterRef<'a> {
    /// Name of the referenced cluster.
    pub(crate) cluster: Arc<str>,
    pub(crate) destination: &'a Tags,
    pub(crate) position: ClusterRefPosition,
}

/// The position of a destination in a MeshGatewayRoute.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ClusterRefPosition {
    /// Rule index and backend index.
    Backend(usize, usize),
    /// Rule index and filter index.
    Mirror(usize, usize),
    /// Rule index and backend index in a TCP route.
    Tcp(usize, usize),
}

impl ClusterRefPosition {
    /// Reports that this destination has no endpoints. `location` identifies the route
    /// configuration and the route.
    pub(crate) fn report_no_endpoints(
        self,
        location: DiagnosticLocation<'_>,
        service: &str,
        no_endpoints: NoEndpointsReason,
        report: &mut RenderDiagnostics,
    ) {
        let field = match self {
            Self::Backend(rule, n) => {
                format!("conf.http.rules[{rule}].backends[{n}].destination")
            }
            Self::Mirror(rule, filter) => {
                format!("conf.http.rules[{rule}].filters[{filter}].mirror.backend.destination")
            }
            Self::Tcp(rule, n) => format!("conf.tcp.rules[{rule}].backends[{n}].destination"),
        };
        let outcome = match self {
            Self::Tcp(..) => "connections sent to it are closed",
            Self::Mirror(..) => {
                "mirrored requests are dropped, but the original requests are not affected"
            }
            Self::Backend(..) => "requests sent to it fail with 503",
        };
        let reason = format!("service '{service}': {no_endpoints}; {outcome}");
        let severity = match self {
            Self::Mirror(..) => Severity::Notice,
            // Same severity as when gateways report that all endpoints are unreachable (decision
            // 008).
            _ if no_endpoints.down => Severity::Outage,
            Self::Backend(..) | Self::Tcp(..) => Severity::Degraded,
        };
        report.note_as(severity, location, field, reason);
    }
}

impl<'a> RouteContext<'a> {
    /// Creates a context for the routes of one listener.
    pub(crate) fn new(view: &'a GatewayGroupView) -> Self {
        Self {
            view,
            last_policies: None,
            cluster_refs: Vec::new(),
            policy_errors: Vec::new(),
        }
    }

    /// Returns the backends of a rule in the form used for policy matching.
    pub(crate) fn policy_targets(&self, forward: &Forward<'a>) -> Vec<PolicyTarget<'a>> {
        let backends = forward
            .backends
            .iter()
            .filter_map(|backend_ref| backend_ref.destination);
        backends
            .map(|destination| PolicyTarget {
                destination,
                protocol: backend::destination_info(&self.view.upstreams, destination).protocol,
            })
            .collect()
    }

    /// Returns the virtual host's policies that apply to the entry's rule.
    pub(crate) fn route_policies(
        &mut self,
        entry: &RouteEntry<'a>,
        forward: &Forward<'a>,
        host: RouteHost<'_>,
    ) -> &RoutePolicies {
        let rule = entry.origin.rule;
        let cached = self
            .last_policies
            .take()
            .filter(|(cached, _)| *cached == rule);
        let (_, applied) = self.last_policies.insert(match cached {
            Some(cached) => cached,
            None => {
                let applied = policies::route(host.policies, &self.policy_targets(forward));
                self.policy_errors.extend(applied.errors.iter().cloned());
                (rule, applied)
            }
        });
        applied
    }

    /// Builds the forwarding action of an entry on the given virtual host.
    pub(crate) fn forward(
        &mut self,
        entry: &RouteEntry<'a>,
        forward: &Forward<'a>,
        route_host: RouteHost<'_>,
    ) -> ForwardAction {
        let rule = entry.origin.rule;
        // Backends that resolve to the same cluster are merged and their weights are summed
        // (choices §1).
        let mut weights: BTreeMap<Arc<str>, (u32, bool)> = BTreeMap::new();
        for (n, backend_ref) in forward.backends.iter().enumerate() {
            let (cluster, external) = match backend_ref.destination {
                None => (Arc::from(UNRESOLVED), false),
                Some(destination) => {
                    let kind = backend::destination_info(&self.view.upstreams, destination).kind;
                    let cluster = self.reference_cluster(
                        destination,
                        route_host.tags,
                        ClusterRefPosition::Backend(rule, n),
                    );
                    (cluster, kind == UpstreamKind::External)
                }
            };
            let (weight, _) = weights.entry(cluster).or_insert((0, external));
            *weight = weight.saturating_add(backend_ref.weight);
        }
        let applied = self.route_policies(entry, forward, route_host);
        let route_retry = applied.retries.as_ref().map(|retries| &retries.policy);
        let retry_policy = match (route_retry, route_host.retry) {
            (route_retry, host_retry) if route_retry == host_retry => None,
            // An empty policy overrides the virtual host's policy and disables retries.
            (None, _) => Some(RetryPolicy::default()),
            (route_retry, _) => route_retry.cloned(),
        };
        let timeouts = applied.timeouts;
        let leaves_mesh = weights.values().any(|(_, external)| *external);
        let mut action = RouteAction {
            cluster_not_found_response_code: ClusterNotFoundResponseCode::InternalServerError
                as i32,
            idle_timeout: timeouts.map(|timeouts| timeouts.stream_idle),
            timeout: timeouts.map(|timeouts| timeouts.request),
            retry_policy,
            host_rewrite_specifier: match &forward.host {
                HostRewrite::Keep => None,
                HostRewrite::Literal(host) => {
                    Some(HostRewriteSpecifier::HostRewriteLiteral(host.clone()))
                }
                HostRewrite::Backend => Some(HostRewriteSpecifier::AutoHostRewrite(BoolValue {
                    value: true,
                })),
            },
            cluster_specifier: Some(cluster_specifier(&weights)),
            ..RouteAction::default()
        };
        if let Some(mirror) = &forward.mirror {
            let cluster = self.reference_cluster(
                mirror.destination,
                route_host.tags,
                ClusterRefPosition::Mirror(rule, mirror.index),
            );
            action.request_mirror_policies.push(RequestMirrorPolicy {
                cluster: cluster.to_string(),
                runtime_fraction: Some(RuntimeFractionalPercent {
                    default_value: Some(mirror.fraction),
                    ..RuntimeFractionalPercent::default()
                }),
                // Services that check the Host header would reject `shop.example.com-shadow`.
                disable_shadow_host_suffix_append: true,
                request_headers_mutations: self.mirror_tags_header(mirror, leaves_mesh),
                ..RequestMirrorPolicy::default()
            });
        }
        ForwardAction { action, weights }
    }

    /// Removes the gateway's tags header from requests that leave the mesh.
    pub(crate) fn strip_tags_header(&self, forwarded: &ForwardAction, route: &mut Route) {
        let external = forwarded.weights.iter().filter(|(_, share)| share.1);
        let external: Vec<&str> = external.map(|(cluster, _)| &**cluster).collect();
        if external.is_empty() {
            return;
        }
        route
            .request_headers_to_remove
            .push(tags::HEADER.to_owned());
        if external.len() < forwarded.weights.len() {
            let header = tags::conditional_header(&self.view.tags, &external);
            route.request_headers_to_add.insert(0, header);
        }
    }

    /// Returns the mutations of the tags header for a mirrored request, which inherits the headers
    /// of the original.
    ///
    /// An external mirror must not receive the header. A mirror inside the mesh must receive it,
    /// even if the original request is sent outside the mesh (`leaves_mesh`).
    fn mirror_tags_header(&self, mirror: &Mirror<'_>, leaves_mesh: bool) -> Vec<HeaderMutation> {
        let mutation =
            match backend::destination_info(&self.view.upstreams, mirror.destination).kind {
                UpstreamKind::External => MutationAction::Remove(tags::HEADER.to_owned()),
                UpstreamKind::Mesh | UpstreamKind::Egress if leaves_mesh => {
                    MutationAction::Append(tags::header(&self.view.tags))
                }
                UpstreamKind::Mesh | UpstreamKind::Egress => return Vec::new(),
            };
        vec![HeaderMutation {
            action: Some(mutation),
        }]
    }

    /// Returns the cluster name of a destination and records the reference.
    fn reference_cluster(
        &mut self,
        destination: &'a Tags,
        host: &Tags,
        position: ClusterRefPosition,
    ) -> Arc<str> {
        let service = match name::service(destination) {
            Some(service) if service != UNRESOLVED => service,
            _ => return Arc::from(UNRESOLVED),
        };
        let cluster: Arc<str> = Arc::from(name::cluster(service, destination, host));
        self.cluster_refs.push(ClusterRef {
            cluster: cluster.clone(),
            destination,
            position,
        });
        cluster
    }
}

/// Returns a single cluster if there is only one, and weighted clusters otherwise.
fn cluster_specifier(weights: &BTreeMap<Arc<str>, (u32, bool)>) -> ClusterSpecifier {
    if let Some((only, _)) = weights.first_key_value().filter(|_| weights.len() == 1) {
        return ClusterSpecifier::Cluster(only.to_string());
    }
    let clusters = weights.iter().map(|(name, (weight, _))| ClusterWeight {
        name: name.to_string(),
        weight: wire::uint32(*weight),
        ..ClusterWeight::default()
    });
    ClusterSpecifier::WeightedClusters(WeightedCluster {
        clusters: clusters.collect(),
        ..WeightedCluster::default()
    })
}

/// Sets the path rewrite of `action`. An empty prefix replacement means no rewrite.
pub(crate) fn set_path_rewrite(rewrite: Option<&PathRewrite>, action: &mut RouteAction) {
    (action.regex_rewrite, action.prefix_rewrite) = match rewrite {
        Some(PathRewrite::Full(path)) => (Some(full_path_rewrite(path)), String::new()),
        Some(PathRewrite::Prefix(path)) => (None, path.clone()),
        None => (None, String::new()),
    };
}

/// Returns a rewrite that replaces the whole path and keeps the query. Backslashes are escaped
/// because they would refer to capture groups.
pub(crate) fn full_path_rewrite(path: &str) -> RegexMatchAndSubstitute {
    RegexMatchAndSubstitute {
        pattern: Some(route_match::regex(".*")),
        substitution: path.replace('\\', "\\\\"),
    }
}
