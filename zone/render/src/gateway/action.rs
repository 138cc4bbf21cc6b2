//! Forwarding of a request, as Envoy's message (gateway-xds §3.6).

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

/// The host that a route is written for: merged tags of its listener, and the policies whose sources match them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RouteHost<'a> {
    pub(crate) tags: &'a Tags,
    pub(crate) policies: &'a ListenerPolicies,
    /// Retry policy of the host: only routes that want something else have their own.
    pub(crate) retry: Option<&'a RetryPolicy>,
    /// Whether clients speak TLS with the listener.
    pub(crate) secure: bool,
}

/// Forwarding of an entry, as it is written.
#[derive(Debug)]
pub(crate) struct EncodedRouteAction {
    pub(crate) action: RouteAction,
    /// By cluster, with its weight and whether it is outside of the mesh.
    pub(crate) shares: BTreeMap<Arc<str>, (u32, bool)>,
}

/// Context for writing the routes of one route configuration, and the destinations that it comes across.
#[derive(Debug)]
pub(crate) struct RouteContext<'a> {
    shape: &'a GatewayGroupView,
    /// Effects of policies on the rule that was written last, with its position.
    effects: Option<(usize, RoutePolicies)>,
    /// Every destination of what was written, in order, some more than once; whoever writes takes them.
    pub(crate) uses: Vec<ClusterRef<'a>>,
    /// Policies that cannot be served on what was written, and why.
    pub(crate) faults: Vec<(ResourceKey, String)>,
}

/// A destination that a written route sends to, and where the route names it.
#[derive(Debug)]
pub(crate) struct ClusterRef<'a> {
    /// The cluster that the written route names.
    pub(crate) cluster: Arc<str>,
    pub(crate) destination: &'a Tags,
    pub(crate) spot: ClusterRefSite,
}

/// Place in a route where a destination is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ClusterRefSite {
    /// Rule and backend.
    Backend(usize, usize),
    /// Rule and filter.
    Mirror(usize, usize),
    /// Rule and backend of a TCP route.
    Tcp(usize, usize),
}

impl ClusterRefSite {
    /// Reports that nobody serves this destination; `place` is the route configuration and the route.
    pub(crate) fn note(
        self,
        place: DiagnosticLocation<'_>,
        service: &str,
        nobody: NoEndpointsReason,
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
            Self::Tcp(..) => "its share of connections is closed",
            Self::Mirror(..) => "copies of requests are lost, and nothing else",
            Self::Backend(..) => "its share of requests is answered with 503",
        };
        let reason = format!("service '{service}': {nobody}; {outcome}");
        let severity = match self {
            Self::Mirror(..) => Severity::Notice,
            // As when the gateways find out that none takes connections (docs/decisions/018).
            _ if nobody.down => Severity::Outage,
            Self::Backend(..) | Self::Tcp(..) => Severity::Degraded,
        };
        report.note_as(severity, place, field, reason);
    }
}

impl<'a> RouteContext<'a> {
    /// For the routes of a listener.
    pub(crate) fn new(shape: &'a GatewayGroupView) -> Self {
        Self {
            shape,
            effects: None,
            uses: Vec::new(),
            faults: Vec::new(),
        }
    }

    /// The backends of a rule, as policies look at them.
    pub(crate) fn governed(&self, forward: &Forward<'a>) -> Vec<PolicyTarget<'a>> {
        let backends = forward.backends.iter().filter_map(|one| one.destination);
        backends
            .map(|destination| PolicyTarget {
                destination,
                protocol: backend::facts(&self.shape.reach, destination).protocol,
            })
            .collect()
    }

    /// Works out the effects of the host's policies on the rule of an entry.
    pub(crate) fn effects(
        &mut self,
        entry: &RouteEntry<'a>,
        forward: &Forward<'a>,
        scene: RouteHost<'_>,
    ) -> &RoutePolicies {
        let rule = entry.origin.rule;
        let known = self.effects.take().filter(|(known, _)| *known == rule);
        let (_, effects) = self.effects.insert(match known {
            Some(known) => known,
            None => {
                let effects = policies::route(scene.policies, &self.governed(forward));
                self.faults.extend(effects.faults.iter().cloned());
                (rule, effects)
            }
        });
        effects
    }

    /// The action that forwards, for a host of a listener with these merged tags.
    pub(crate) fn forward(
        &mut self,
        entry: &RouteEntry<'a>,
        forward: &Forward<'a>,
        scene: RouteHost<'_>,
    ) -> EncodedRouteAction {
        let rule = entry.origin.rule;
        // Two backends that are one cluster have one weight, the sum (choices §1).
        let mut shares: BTreeMap<Arc<str>, (u32, bool)> = BTreeMap::new();
        for (n, one) in forward.backends.iter().enumerate() {
            let (cluster, outside) = match one.destination {
                None => (Arc::from(UNRESOLVED), false),
                Some(destination) => {
                    let way = backend::facts(&self.shape.reach, destination).way;
                    let cluster =
                        self.cluster(destination, scene.tags, ClusterRefSite::Backend(rule, n));
                    (cluster, way == UpstreamKind::External)
                }
            };
            let (weight, _) = shares.entry(cluster).or_insert((0, outside));
            *weight = weight.saturating_add(one.weight);
        }
        let effects = self.effects(entry, forward, scene);
        let own = effects.retries.as_ref().map(|retries| &retries.policy);
        let retry_policy = match (own, scene.retry) {
            (own, of_host) if own == of_host => None,
            // It says that there are none.
            (None, _) => Some(RetryPolicy::default()),
            (own, _) => own.cloned(),
        };
        let times = effects.times;
        let leaves = shares.values().any(|(_, outside)| *outside);
        let mut action = RouteAction {
            cluster_not_found_response_code: ClusterNotFoundResponseCode::InternalServerError
                as i32,
            idle_timeout: times.map(|times| times.stream_idle),
            timeout: times.map(|times| times.request),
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
            cluster_specifier: Some(specifier(&shares)),
            ..RouteAction::default()
        };
        if let Some(mirror) = &forward.mirror {
            let cluster = self.cluster(
                mirror.destination,
                scene.tags,
                ClusterRefSite::Mirror(rule, mirror.index),
            );
            action.request_mirror_policies.push(RequestMirrorPolicy {
                cluster: cluster.to_string(),
                runtime_fraction: Some(RuntimeFractionalPercent {
                    default_value: Some(mirror.share),
                    ..RuntimeFractionalPercent::default()
                }),
                // Services that know their names refuse `shop.example.com-shadow`.
                disable_shadow_host_suffix_append: true,
                request_headers_mutations: self.mirrored_tags(mirror, leaves),
                ..RequestMirrorPolicy::default()
            });
        }
        EncodedRouteAction { action, shares }
    }

    /// Takes the header with the gateway's tags away from what leaves the mesh.
    pub(crate) fn hide_tags(&self, forwarded: &EncodedRouteAction, route: &mut Route) {
        let outside = forwarded.shares.iter().filter(|(_, share)| share.1);
        let outside: Vec<&str> = outside.map(|(cluster, _)| &**cluster).collect();
        if outside.is_empty() {
            return;
        }
        route
            .request_headers_to_remove
            .push(tags::HEADER.to_owned());
        if outside.len() < forwarded.shares.len() {
            let header = tags::of_some(&self.shape.tags, &outside);
            route.request_headers_to_add.insert(0, header);
        }
    }

    /// The header with the gateway's tags in a copy, which has what the request gets: a service outside is not told them, and one
    /// inside is, also where the request itself `leaves` the mesh.
    fn mirrored_tags(&self, mirror: &Mirror<'_>, leaves: bool) -> Vec<HeaderMutation> {
        let change = match backend::facts(&self.shape.reach, mirror.destination).way {
            UpstreamKind::External => MutationAction::Remove(tags::HEADER.to_owned()),
            UpstreamKind::Mesh | UpstreamKind::Egress if leaves => {
                MutationAction::Append(tags::header(&self.shape.tags))
            }
            UpstreamKind::Mesh | UpstreamKind::Egress => return Vec::new(),
        };
        vec![HeaderMutation {
            action: Some(change),
        }]
    }

    /// Name of the cluster of a destination; its use is noted.
    fn cluster(&mut self, destination: &'a Tags, host: &Tags, spot: ClusterRefSite) -> Arc<str> {
        let service = match name::service(destination) {
            Some(service) if service != UNRESOLVED => service,
            _ => return Arc::from(UNRESOLVED),
        };
        let cluster: Arc<str> = Arc::from(name::cluster(service, destination, host));
        self.uses.push(ClusterRef {
            cluster: cluster.clone(),
            destination,
            spot,
        });
        cluster
    }
}

/// Requests go to the only cluster, or to each by its weight.
fn specifier(shares: &BTreeMap<Arc<str>, (u32, bool)>) -> ClusterSpecifier {
    if let Some((only, _)) = shares.first_key_value().filter(|_| shares.len() == 1) {
        return ClusterSpecifier::Cluster(only.to_string());
    }
    let clusters = shares.iter().map(|(name, (weight, _))| ClusterWeight {
        name: name.to_string(),
        weight: wire::number(*weight),
        ..ClusterWeight::default()
    });
    ClusterSpecifier::WeightedClusters(WeightedCluster {
        clusters: clusters.collect(),
        ..WeightedCluster::default()
    })
}

/// Writes what becomes of the path; an empty replacement is none.
pub(crate) fn rewrite(rewrite: Option<&PathRewrite>, action: &mut RouteAction) {
    (action.regex_rewrite, action.prefix_rewrite) = match rewrite {
        Some(PathRewrite::Full(path)) => (Some(whole_path(path)), String::new()),
        Some(PathRewrite::Prefix(path)) => (None, path.clone()),
        None => (None, String::new()),
    };
}

/// Replaces the path and keeps the query. A backslash would be a reference to a group.
pub(crate) fn whole_path(path: &str) -> RegexMatchAndSubstitute {
    RegexMatchAndSubstitute {
        pattern: Some(route_match::regex(".*")),
        substitution: path.replace('\\', "\\\\"),
    }
}
