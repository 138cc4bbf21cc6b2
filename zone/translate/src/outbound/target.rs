//! Resolves the destinations of an outbound: its own service, unless a TrafficRoute overrides it
//! (mesh-traffic §2.3, policies §4.9).

use std::sync::Arc;

use torii_index::Protocol;
use torii_ir::{
    self as ir, Balancer, DiagnosticLocation, Diagnostics, Percentage, ResourceRef, Source,
};
use torii_proto::kuma::mesh::v1alpha1::traffic_route::Split;
use torii_resource::Kind as _;
use torii_resource::kinds::TrafficRoute;
use torii_resource::policy::Policy;
use torii_resource::tags::{ANY, MESH, SERVICE, Tags};
use torii_resource::targetref::TargetRefPolicy;

use crate::outbound::model::ServedOutbound;
use crate::outbound::rule;
use crate::policy::load_balancer;
use crate::upstream::name;

/// Distinguishes the name of a service's cluster for pod addresses. Not a valid tag, so that no
/// subset has the same name.
const POD_VARIANT: &str = "pod address";
const NO_WEIGHT: &str = "at least one destination must have a weight greater than 0";

/// The routing rules and destinations of an outbound.
#[derive(Debug)]
pub struct OutboundTarget {
    /// The field of the TrafficRoute or MeshTCPRoute that sets the default destinations, if any.
    pub source: Option<Source>,
    /// HTTP rules in order. The first match wins.
    pub rules: Vec<TargetRule>,
    /// Destinations of traffic that matches no rule. Empty if such requests get 404, or if
    /// connections are closed.
    pub default_destinations: Vec<WeightedDestination>,
    /// Load balancing policy. `None` means round robin.
    pub balancer: Option<Balancer>,
    /// The listener's protocol if a MeshHTTPRoute or MeshTCPRoute sets it. Otherwise it follows from
    /// the destinations.
    pub protocol: Option<Protocol>,
    /// Services that are not destinations, but whose protocols decided which rules apply.
    pub consulted: Vec<String>,
}

/// An HTTP rule and where it sends requests.
#[derive(Clone, Debug)]
pub struct TargetRule {
    /// The route as it is without destinations.
    pub(crate) route: ir::Route,
    /// `None` keeps the Host header, except toward external services.
    pub(crate) host: Option<ir::HostRewrite>,
    /// Empty if the rule redirects, or if its requests get 500 because all backends have weight 0.
    pub destinations: Vec<WeightedDestination>,
    /// Receivers of copies of the requests, each with its share of them.
    pub mirrors: Vec<(WeightedDestination, Percentage)>,
    /// The MeshHTTPRoutes that the rule was merged from. Empty for a TrafficRoute.
    pub routes: Vec<Arc<TargetRefPolicy>>,
}

/// A destination and its relative weight.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WeightedDestination {
    /// Name of the Envoy cluster.
    pub cluster: Arc<str>,
    /// Destination tags, without `kuma.io/mesh`.
    pub destination: Tags,
    /// The mesh of a cross-mesh gateway. `None` for a service in the proxy's own mesh.
    pub mesh: Option<String>,
    /// Always greater than zero.
    pub weight: u32,
    /// Set if the destination is the pod that the application addressed.
    pub pod_protocol: Option<Protocol>,
}

impl WeightedDestination {
    /// Returns the name of the service.
    pub fn service(&self) -> &str {
        name::service(&self.destination).unwrap_or_default()
    }
}

impl OutboundTarget {
    /// Creates the target that sends all traffic to the outbound's own service.
    pub(super) fn direct(outbound: ServedOutbound<'_>) -> Self {
        Self {
            source: None,
            rules: Vec::new(),
            default_destinations: vec![weighted_destination(outbound.tags.clone(), 1)],
            balancer: None,
            protocol: None,
            consulted: Vec::new(),
        }
    }

    /// Resolves the target of an outbound. Without a TrafficRoute, traffic goes to the outbound's
    /// own service, as in Kuma 2.6 and later.
    ///
    /// Invalid rules are reported and skipped. Returns `None` if the TrafficRoute has no default
    /// destination.
    pub(super) fn resolve(
        route: Option<&Policy<TrafficRoute>>,
        outbound: ServedOutbound<'_>,
        report: &mut Diagnostics,
    ) -> Option<Self> {
        let source =
            route.map(|route| ResourceRef::from_key::<TrafficRoute>(&route.key).field("conf"));
        let Some((route, conf)) = route.and_then(|route| Some((route, route.spec.conf.as_ref()?)))
        else {
            return Some(Self {
                source,
                ..Self::direct(outbound)
            });
        };
        let location = DiagnosticLocation {
            xds_name: &outbound.listener_name(),
            resource: &route.key,
        };
        let mut rules = Vec::new();
        for (index, spec) in conf.http.iter().enumerate() {
            let path = format!("conf.http[{index}]");
            let source = ResourceRef::from_key::<TrafficRoute>(&route.key).field(path.clone());
            let destinations = split_destinations(&spec.split, &spec.destination, outbound.tags);
            match rule::translate(spec, source, index) {
                Err((field, reason)) => report.error(location, format!("{path}.{field}"), reason),
                Ok(_) if destinations.is_empty() => {
                    report.error(location, format!("{path}.split"), NO_WEIGHT)
                }
                Ok((route, host)) => rules.push(TargetRule {
                    route,
                    host,
                    destinations,
                    mirrors: Vec::new(),
                    routes: Vec::new(),
                }),
            }
        }
        let default_destinations =
            split_destinations(&conf.split, &conf.destination, outbound.tags);
        if default_destinations.is_empty() {
            report.error(location, "conf.split", NO_WEIGHT);
            return None;
        }
        Some(Self {
            source,
            rules,
            default_destinations,
            balancer: conf
                .load_balancer
                .as_ref()
                .and_then(load_balancer::legacy::translate),
            protocol: None,
            consulted: Vec::new(),
        })
    }

    /// Replaces the destinations within the outbound's own service with the pod at its address. The
    /// application chose that pod, so a split between subsets must not choose another.
    pub(super) fn pin_to_pod(&mut self, outbound: ServedOutbound<'_>, protocol: Protocol) {
        let variant = Tags::from([(POD_VARIANT.to_owned(), protocol.as_str().to_owned())]);
        let rules = self.rules.iter_mut().map(|rule| &mut rule.destinations);
        for destinations in rules.chain([&mut self.default_destinations]) {
            let same_service = destinations.extract_if(.., |destination| {
                destination.mesh.is_none() && destination.service() == outbound.service
            });
            let weight = same_service
                .map(|destination| destination.weight)
                .reduce(u32::saturating_add);
            destinations.extend(weight.map(|weight| WeightedDestination {
                cluster: Arc::from(name::cluster(outbound.service, outbound.tags, &variant)),
                destination: outbound.tags.clone(),
                mesh: None,
                weight,
                pod_protocol: Some(protocol),
            }));
        }
    }

    /// Returns whether `.` and `..` are resolved in a path before the rules are matched. As in Kuma
    /// 2.14, they are unless a TrafficRoute applies.
    pub(crate) fn normalizes_path(&self) -> bool {
        self.source
            .as_ref()
            .is_none_or(|source| source.resource.kind != TrafficRoute::DESCRIPTOR.name)
    }

    /// Returns all destinations, including those of mirrors, possibly with duplicates.
    pub fn destinations(&self) -> impl Iterator<Item = &WeightedDestination> {
        let rules = self.rules.iter().flat_map(|rule| {
            let mirrors = rule.mirrors.iter().map(|(destination, _)| destination);
            rule.destinations.iter().chain(mirrors)
        });
        self.default_destinations.iter().chain(rules)
    }
}

fn split_destinations(split: &[Split], single: &Tags, outbound: &Tags) -> Vec<WeightedDestination> {
    if split.is_empty() {
        return vec![weighted_destination(resolve_tags(single, outbound), 1)];
    }
    let entries = split.iter().filter_map(|entry| {
        let weight = entry.weight.unwrap_or_default();
        (weight > 0)
            .then(|| weighted_destination(resolve_tags(&entry.destination, outbound), weight))
    });
    entries.collect()
}

/// Resolves a destination's tags. Missing and wildcard tags take their values from the outbound.
fn resolve_tags(destination: &Tags, outbound: &Tags) -> Tags {
    let explicit = destination.iter().filter(|(_, value)| *value != ANY);
    let mut tags = outbound.clone();
    tags.extend(explicit.map(|(key, value)| (key.clone(), value.clone())));
    tags
}

pub(super) fn weighted_destination(mut tags: Tags, weight: u32) -> WeightedDestination {
    let service = tags.get(SERVICE).cloned().unwrap_or_default();
    let mut cluster = name::cluster(&service, &tags, &Tags::new());
    let mesh = tags.remove(MESH);
    if let Some(mesh) = &mesh {
        cluster = format!("{cluster}_{mesh}");
    }
    WeightedDestination {
        cluster: Arc::from(cluster),
        destination: tags,
        mesh,
        weight,
        pod_protocol: None,
    }
}

#[cfg(test)]
mod tests {
    use torii_proto::kuma::mesh::v1alpha1::traffic_route::Conf;

    use super::*;

    fn tags(pairs: &[(&str, &str)]) -> Tags {
        pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect()
    }

    fn traffic_route(conf: Conf) -> Policy<TrafficRoute> {
        let resource = crate::testing::resource("{type: TrafficRoute, name: route}");
        let mut policy = Policy::<TrafficRoute>::decode(&resource).unwrap();
        policy.spec.conf = Some(conf);
        policy
    }

    fn resolve(route: Option<&Policy<TrafficRoute>>, tags: &Tags) -> OutboundTarget {
        let outbound = ServedOutbound::for_vip("240.0.0.1", 80, tags);
        OutboundTarget::resolve(route, outbound, &mut Diagnostics::default()).unwrap()
    }

    #[test]
    fn wildcard_route_keeps_outbound_destination() {
        let outbound = tags(&[(SERVICE, "gw"), (MESH, "mesh-b")]);
        let any = traffic_route(Conf {
            destination: tags(&[(SERVICE, "*")]),
            ..Conf::default()
        });
        for route in [None, Some(&any)] {
            let target = resolve(route, &outbound);
            let [only] = &target.default_destinations[..] else {
                panic!("{target:?}")
            };
            // Known value from the Kuma spec (mesh-traffic §2.4).
            assert_eq!(&*only.cluster, "gw-4f0cf0c27888ace4_mesh-b");
            assert_eq!(only.mesh.as_deref(), Some("mesh-b"));
            assert_eq!(only.destination, tags(&[(SERVICE, "gw")]));
        }
    }

    #[test]
    fn split_drops_zero_weights_and_keeps_outbound_tags() {
        let entry = |version: &str, weight| Split {
            weight: Some(weight),
            destination: tags(&[(SERVICE, "*"), ("version", version)]),
        };
        let route = traffic_route(Conf {
            split: vec![entry("v1", 90), entry("v2", 10), entry("v3", 0)],
            ..Conf::default()
        });
        let target = resolve(Some(&route), &tags(&[(SERVICE, "backend"), ("team", "a")]));
        let found: Vec<_> = target
            .destinations()
            .map(|destination| (destination.destination.clone(), destination.weight))
            .collect();
        let expected = |version| tags(&[(SERVICE, "backend"), ("team", "a"), ("version", version)]);
        assert_eq!(found, [(expected("v1"), 90), (expected("v2"), 10)]);
    }
}
