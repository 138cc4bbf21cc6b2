//! Encodes `ClusterLoadAssignment` messages (gateway-xds §4.7, §4.10).
//!
//! They are encoded field by field because endpoint metadata is a map with two keys, whose order
//! must be deterministic (see `wire`).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message as _;

use torii_core::tags::SERVICE;
use torii_ir::{Affinity, Endpoint, Endpoints, ExternalEndpoint, Localities, name};
use torii_proto::envoy::config::core::v3::address::Address as AddressKind;
use torii_proto::envoy::config::core::v3::{Address, Locality, Pipe};
use torii_proto::envoy::config::endpoint::v3::cluster_load_assignment::Policy;
use torii_proto::envoy::config::endpoint::v3::endpoint::HealthCheckConfig;
use torii_proto::envoy::config::endpoint::v3::lb_endpoint::HostIdentifier;
use torii_proto::envoy::config::endpoint::v3::{
    ClusterLoadAssignment, Endpoint as EnvoyEndpoint, LbEndpoint, LocalityLbEndpoints,
};
use torii_proto::envoy::google::protobuf::value::Kind;

use crate::resource::XdsResource;
use crate::wire::{self, tag};

/// The largest priority that Envoy accepts.
const MAX_PRIORITY: u32 = 128;

/// Encodes the metadata of an endpoint, which is its tags without the service tag.
pub fn encode_metadata(endpoint: &Endpoint) -> Vec<u8> {
    let tags = endpoint.tags.iter().filter(|(key, _)| *key != SERVICE);
    let fields: BTreeMap<&str, Kind> = tags
        .map(|(key, value)| (key, Kind::StringValue(value.to_owned())))
        .collect();
    wire::encode_struct(&fields)
}

/// Renders the load assignment of a cluster, grouped by priority and locality and then ordered by
/// address and port. The priorities of disconnected endpoints follow those of all connected ones.
///
/// Without addresses, the assignment contains only the cluster name and Envoy responds with 503.
pub fn render(cluster: &str, endpoints: &Endpoints) -> XdsResource {
    render_preferring(cluster, endpoints, None)
}

/// Like [`render`], for a proxy that uses other hosts than the `nearby` ones only while those are unhealthy.
pub fn render_preferring(
    cluster: &str,
    endpoints: &Endpoints,
    nearby: Option<&BTreeSet<String>>,
) -> XdsResource {
    let mut groups: BTreeMap<LocalityKey<'_>, Vec<&Endpoint>> = BTreeMap::new();
    let all = endpoints.endpoints.iter();
    let keyed = all.map(|address| {
        let mut key = LocalityKey::of(address, endpoints);
        if nearby.is_some_and(|nearby| !nearby.contains(&address.host)) {
            key.priority = MAX_PRIORITY.min(key.priority + 1);
        }
        (key, address)
    });
    let connected = keyed
        .clone()
        .filter(|(_, address)| !address.is_disconnected());
    let last_connected = connected.map(|(key, _)| key.priority).max();
    for (mut key, address) in keyed {
        if let Some(last) = last_connected
            && address.is_disconnected()
        {
            key.priority = MAX_PRIORITY.min(last + 1 + key.priority);
            key.affinity = None;
        }
        groups.entry(key).or_default().push(address);
    }
    let localities = endpoints.localities.as_ref();
    let groups = groups.into_iter().map(|(key, addresses)| {
        let weight = localities.and_then(|localities| key.weight(localities, &addresses));
        let is_fallback = last_connected.is_some_and(|last| key.priority > last);
        encode_locality(key, weight, is_fallback, &addresses)
    });
    let policy = localities.map(|localities| Policy {
        overprovisioning_factor: wire::uint32(localities.overprovisioning),
        ..Policy::default()
    });
    XdsResource::from_body(
        cluster,
        Bytes::from(encode_assignment(cluster, policy, groups)),
    )
}

/// What the endpoints of one locality have in common.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct LocalityKey<'a> {
    priority: u32,
    zone: Option<&'a str>,
    affinity: Option<&'a Affinity>,
}

impl<'a> LocalityKey<'a> {
    fn of(endpoint: &'a Endpoint, endpoints: &'a Endpoints) -> Self {
        let zone = endpoint.zone();
        let Some(localities) = &endpoints.localities else {
            let preferred = endpoints.preferred_zone.as_deref();
            let is_remote = preferred
                .zip(zone)
                .is_some_and(|(preferred, zone)| preferred != zone);
            return Self {
                priority: u32::from(is_remote),
                zone,
                affinity: None,
            };
        };
        let priority = zone.and_then(|zone| localities.priorities.get(zone));
        let affinity = if priority.is_none() {
            localities
                .affinities
                .iter()
                .find(|affinity| endpoint.tags.get(&affinity.key) == Some(&affinity.value))
        } else {
            None
        };
        Self {
            priority: priority.copied().unwrap_or_default(),
            zone,
            affinity,
        }
    }

    fn weight(self, localities: &Localities, addresses: &[&Endpoint]) -> Option<u32> {
        if self.priority == 0 {
            return Some(self.affinity.map_or(1, |affinity| affinity.weight));
        }
        let weights = addresses.iter().map(|address| address.weight);
        localities
            .weighs_zones
            .then(|| weights.fold(0, u32::saturating_add))
    }
}

/// Encodes a load assignment without localities, for inlining in a cluster.
pub(crate) fn encode_inline(name: &str, endpoints: &[ExternalEndpoint]) -> Vec<u8> {
    let mut groups: BTreeMap<u32, Vec<&Endpoint>> = BTreeMap::new();
    for external in endpoints {
        let group = groups.entry(external.failover_order).or_default();
        group.push(&external.endpoint);
    }
    let groups = groups.into_iter().map(|(priority, mut addresses)| {
        addresses.sort_unstable();
        let key = LocalityKey {
            priority,
            ..LocalityKey::default()
        };
        encode_locality(key, None, false, &addresses)
    });
    let fails_over = endpoints
        .iter()
        .any(|external| external.endpoint.is_failover());
    let policy = fails_over.then(|| Policy {
        overprovisioning_factor: wire::uint32(Endpoints::FAILOVER_OVERPROVISIONING),
        ..Policy::default()
    });
    encode_assignment(name, policy, groups)
}

fn encode_assignment(
    name: &str,
    policy: Option<Policy>,
    groups: impl Iterator<Item = Vec<u8>>,
) -> Vec<u8> {
    let mut body = ClusterLoadAssignment {
        cluster_name: name.to_owned(),
        policy,
        ..ClusterLoadAssignment::default()
    }
    .encode_to_vec();
    for group in groups {
        wire::append(&mut body, tag::cluster_load_assignment::ENDPOINTS, &group);
    }
    body
}

/// `is_fallback` is whether the endpoints are disconnected and come after connected ones.
fn encode_locality(
    key: LocalityKey<'_>,
    weight: Option<u32>,
    is_fallback: bool,
    addresses: &[&Endpoint],
) -> Vec<u8> {
    let sub_zone = key.affinity.map(|tag| format!("{}={}", tag.key, tag.value));
    let mut group = LocalityLbEndpoints {
        locality: (key.zone.is_some() || sub_zone.is_some()).then(|| Locality {
            zone: key.zone.unwrap_or_default().to_owned(),
            sub_zone: sub_zone.unwrap_or_default(),
            ..Locality::default()
        }),
        priority: key.priority,
        load_balancing_weight: weight.and_then(wire::uint32),
        ..LocalityLbEndpoints::default()
    }
    .encode_to_vec();
    for address in addresses {
        wire::append(
            &mut group,
            tag::locality_lb_endpoints::LB_ENDPOINTS,
            &encode_lb_endpoint(address, is_fallback),
        );
    }
    group
}

fn envoy_address(endpoint: &Endpoint) -> Address {
    if !endpoint.is_unix_socket() {
        return wire::address(&endpoint.host, endpoint.port);
    }
    Address {
        address: Some(AddressKind::Pipe(Pipe {
            path: endpoint.host.clone(),
            ..Pipe::default()
        })),
    }
}

fn encode_lb_endpoint(address: &Endpoint, is_fallback: bool) -> Vec<u8> {
    // For automatic host rewrite, Envoy uses the address unless the endpoint has a hostname.
    let hostname =
        Some(name::trim_trailing_dot(&address.host)).filter(|trimmed| *trimmed != address.host);
    let mut body = LbEndpoint {
        load_balancing_weight: wire::uint32(address.weight),
        host_identifier: Some(HostIdentifier::Endpoint(EnvoyEndpoint {
            address: Some(envoy_address(address)),
            hostname: hostname.unwrap_or_default().to_owned(),
            // The host may be gone for good, and the cluster would then need the whole timeout of
            // a health check to warm.
            health_check_config: is_fallback.then(|| HealthCheckConfig {
                disable_active_health_check: true,
                ..HealthCheckConfig::default()
            }),
            ..EnvoyEndpoint::default()
        })),
        ..LbEndpoint::default()
    }
    .encode_to_vec();
    let tags = encode_metadata(address);
    if !tags.is_empty() {
        let metadata = [
            ("envoy.lb", tags.clone()),
            ("envoy.transport_socket_match", tags),
        ];
        wire::append(
            &mut body,
            tag::lb_endpoint::METADATA,
            &wire::encode_map(tag::metadata::FILTER_METADATA, metadata),
        );
    }
    body
}
