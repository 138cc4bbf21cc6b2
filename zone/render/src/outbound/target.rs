//! Resolves the destinations of an outbound: its own service, unless a TrafficRoute overrides it
//! (mesh-traffic §2.3, policies §4.9).

use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::TrafficRoute;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::{Http, LoadBalancer, Split};
use torii_resource::tags::{ANY, MESH, SERVICE, Tags};

use crate::upstream::name;

/// The routing rules and destinations of an outbound.
#[derive(Debug)]
pub(crate) struct OutboundTarget<'a> {
    /// HTTP rules in order, each with its index in the TrafficRoute. The first match wins.
    pub(crate) rules: Vec<(usize, &'a Http, Vec<WeightedDestination>)>,
    /// Destinations of traffic that matches no rule.
    pub(crate) default_destinations: Vec<WeightedDestination>,
    /// Load balancing policy. `None` means round robin.
    pub(crate) balancer: Option<&'a LoadBalancer>,
}

/// A destination and its relative weight.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WeightedDestination {
    /// Name of the Envoy cluster.
    pub(crate) cluster: Arc<str>,
    /// Destination tags, without `kuma.io/mesh`.
    pub(crate) destination: Tags,
    /// The mesh of a cross-mesh gateway. `None` for a service in the proxy's own mesh.
    pub(crate) mesh: Option<String>,
    /// Always greater than zero.
    pub(crate) weight: u32,
}

impl WeightedDestination {
    pub(crate) fn service(&self) -> &str {
        name::service(&self.destination).unwrap_or_default()
    }
}

impl<'a> OutboundTarget<'a> {
    /// Resolves the target of an outbound with these tags. Without a TrafficRoute, traffic goes to
    /// the outbound's own service, as in Kuma 2.6 and later.
    pub(crate) fn resolve(route: Option<&'a TrafficRoute>, outbound: &Tags) -> Self {
        let Some(conf) = route.and_then(|route| route.conf.as_ref()) else {
            return Self {
                rules: Vec::new(),
                default_destinations: vec![weighted_destination(outbound.clone(), 1)],
                balancer: None,
            };
        };
        let rules = conf.http.iter().enumerate();
        Self {
            rules: rules
                .map(|(index, rule)| {
                    (
                        index,
                        rule,
                        split_destinations(&rule.split, &rule.destination, outbound),
                    )
                })
                .collect(),
            default_destinations: split_destinations(&conf.split, &conf.destination, outbound),
            balancer: conf.load_balancer.as_ref(),
        }
    }

    /// Returns all destinations, possibly with duplicates.
    pub(crate) fn destinations(&self) -> impl Iterator<Item = &WeightedDestination> {
        let rules = self
            .rules
            .iter()
            .flat_map(|(_, _, destinations)| destinations);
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

fn weighted_destination(mut tags: Tags, weight: u32) -> WeightedDestination {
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

    fn traffic_route(conf: Conf) -> TrafficRoute {
        TrafficRoute {
            conf: Some(conf),
            ..TrafficRoute::default()
        }
    }

    #[test]
    fn wildcard_route_keeps_outbound_destination() {
        let outbound = tags(&[(SERVICE, "gw"), (MESH, "mesh-b")]);
        let any = traffic_route(Conf {
            destination: tags(&[(SERVICE, "*")]),
            ..Conf::default()
        });
        for route in [None, Some(&any)] {
            let target = OutboundTarget::resolve(route, &outbound);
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
        let target =
            OutboundTarget::resolve(Some(&route), &tags(&[(SERVICE, "backend"), ("team", "a")]));
        let found: Vec<_> = target
            .destinations()
            .map(|destination| (destination.destination.clone(), destination.weight))
            .collect();
        let expected = |version| tags(&[(SERVICE, "backend"), ("team", "a"), ("version", version)]);
        assert_eq!(found, [(expected("v1"), 90), (expected("v2"), 10)]);
    }
}
