//! Target of an outbound: what it names, unless a TrafficRoute says otherwise (mesh-traffic §2.3, policies §4.9).

use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::TrafficRoute;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::{Http, LoadBalancer, Split};
use torii_resource::tags::{ANY, MESH, SERVICE, Tags};

use crate::upstream::name;

/// Target of an outbound.
#[derive(Debug)]
pub(crate) struct OutboundTarget<'a> {
    /// For HTTP requests, in order: the first that matches decides. Each with its position in the TrafficRoute.
    pub(crate) rules: Vec<(usize, &'a Http, Vec<WeightedDestination>)>,
    /// For everything else.
    pub(crate) rest: Vec<WeightedDestination>,
    /// Load balancing between instances; none: in turn.
    pub(crate) balancer: Option<&'a LoadBalancer>,
}

/// A destination, and its weight among those beside it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WeightedDestination {
    /// Name of the Envoy cluster.
    pub(crate) cluster: Arc<str>,
    /// Without the mesh.
    pub(crate) destination: Tags,
    /// The mesh whose gateways are meant; none: services of the own.
    pub(crate) mesh: Option<String>,
    /// Above zero.
    pub(crate) weight: u32,
}

impl WeightedDestination {
    pub(crate) fn service(&self) -> &str {
        name::service(&self.destination).unwrap_or_default()
    }
}

impl<'a> OutboundTarget<'a> {
    /// Of an outbound with these tags. Without a TrafficRoute it leads to what it names, as since Kuma 2.6.
    pub(crate) fn of(route: Option<&'a TrafficRoute>, outbound: &Tags) -> Self {
        let Some(conf) = route.and_then(|route| route.conf.as_ref()) else {
            return Self {
                rules: Vec::new(),
                rest: vec![share(outbound.clone(), 1)],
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
                        shares(&rule.split, &rule.destination, outbound),
                    )
                })
                .collect(),
            rest: shares(&conf.split, &conf.destination, outbound),
            balancer: conf.load_balancer.as_ref(),
        }
    }

    /// Every destination, some more than once.
    pub(crate) fn shares(&self) -> impl Iterator<Item = &WeightedDestination> {
        let rules = self.rules.iter().flat_map(|(_, _, shares)| shares);
        self.rest.iter().chain(rules)
    }
}

fn shares(split: &[Split], only: &Tags, outbound: &Tags) -> Vec<WeightedDestination> {
    if split.is_empty() {
        return vec![share(resolved(only, outbound), 1)];
    }
    let parts = split.iter().filter_map(|part| {
        let weight = part.weight.unwrap_or_default();
        (weight > 0).then(|| share(resolved(&part.destination, outbound), weight))
    });
    parts.collect()
}

/// Resolves the tags of a destination: where it leaves one open, that of the outbound counts.
fn resolved(destination: &Tags, outbound: &Tags) -> Tags {
    let said = destination.iter().filter(|(_, value)| *value != ANY);
    let mut tags = outbound.clone();
    tags.extend(said.map(|(key, value)| (key.clone(), value.clone())));
    tags
}

fn share(mut tags: Tags, weight: u32) -> WeightedDestination {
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

    fn to(conf: Conf) -> TrafficRoute {
        TrafficRoute {
            conf: Some(conf),
            ..TrafficRoute::default()
        }
    }

    #[test]
    fn a_route_to_anything_leads_to_what_the_outbound_names() {
        let outbound = tags(&[(SERVICE, "gw"), (MESH, "mesh-b")]);
        let any = to(Conf {
            destination: tags(&[(SERVICE, "*")]),
            ..Conf::default()
        });
        for route in [None, Some(&any)] {
            let target = OutboundTarget::of(route, &outbound);
            let [only] = &target.rest[..] else {
                panic!("{target:?}")
            };
            // The reference's check value (mesh-traffic §2.4).
            assert_eq!(&*only.cluster, "gw-4f0cf0c27888ace4_mesh-b");
            assert_eq!(only.mesh.as_deref(), Some("mesh-b"));
            assert_eq!(only.destination, tags(&[(SERVICE, "gw")]));
        }
    }

    #[test]
    fn parts_without_weight_get_nothing_and_tags_of_the_outbound_stay() {
        let part = |version: &str, weight| Split {
            weight: Some(weight),
            destination: tags(&[(SERVICE, "*"), ("version", version)]),
        };
        let route = to(Conf {
            split: vec![part("v1", 90), part("v2", 10), part("v3", 0)],
            ..Conf::default()
        });
        let target =
            OutboundTarget::of(Some(&route), &tags(&[(SERVICE, "backend"), ("team", "a")]));
        let found: Vec<_> = target
            .shares()
            .map(|share| (share.destination.clone(), share.weight))
            .collect();
        let expected = |version| tags(&[(SERVICE, "backend"), ("team", "a"), ("version", version)]);
        assert_eq!(found, [(expected("v1"), 90), (expected("v2"), 10)]);
    }
}
