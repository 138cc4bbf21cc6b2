//! Encodes `ClusterLoadAssignment` messages (gateway-xds §4.7, §4.10).
//!
//! They are encoded field by field because endpoint metadata is a map with two keys, whose order
//! must be deterministic (see `wire`).

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use prost::Message as _;

use torii_proto::envoy::config::core::v3::Locality;
use torii_proto::envoy::config::endpoint::v3::lb_endpoint::HostIdentifier;
use torii_proto::envoy::config::endpoint::v3::{
    ClusterLoadAssignment, Endpoint as EnvoyEndpoint, LbEndpoint, LocalityLbEndpoints,
};
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_resource::CompactMap;
use torii_resource::tags::{SERVICE, ZONE};

use crate::resource::XdsResource;
use crate::upstream::name;
use crate::wire;

/// Field number of `ClusterLoadAssignment.endpoints`.
const ENDPOINTS: u32 = 2;
/// Field number of `LocalityLbEndpoints.lb_endpoints`.
const LB_ENDPOINTS: u32 = 2;
/// Field number of `LbEndpoint.metadata`.
const METADATA: u32 = 3;
/// Field number of `Metadata.filter_metadata`.
const FILTER_METADATA: u32 = 1;

/// An endpoint of a cluster. Ordered by host, then port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Address<'a> {
    /// An IP address, or a hostname in clusters where Envoy resolves DNS.
    pub(crate) host: &'a str,
    pub(crate) port: u32,
    pub(crate) weight: u32,
    pub(crate) tags: &'a CompactMap,
    /// A metadata key and value in addition to the tags.
    pub(crate) extra_metadata: Option<(&'a str, &'a str)>,
}

impl fmt::Display for Address<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port, .. } = self;
        if host.contains(':') {
            write!(f, "[{host}]:{port}")
        } else {
            write!(f, "{host}:{port}")
        }
    }
}

impl<'a> Address<'a> {
    fn zone(&self) -> Option<&'a str> {
        self.tags.get(ZONE)
    }

    /// Encodes the endpoint's metadata: its tags without the service tag, plus `extra_metadata`.
    pub(crate) fn encode_metadata(&self) -> Vec<u8> {
        let tags = self.tags.iter().filter(|(key, _)| *key != SERVICE);
        let fields: BTreeMap<&str, Kind> = tags
            .chain(self.extra_metadata)
            .map(|(key, value)| (key, Kind::StringValue(value.to_owned())))
            .collect();
        wire::encode_struct(&fields)
    }
}

/// Builds the load assignment of a cluster, grouped by priority and locality and then ordered by
/// address and port.
///
/// Without addresses, the assignment contains only the cluster name and Envoy responds with 503.
/// Endpoints in `preferred_zone` get the highest priority. If it is `None`, all endpoints have the
/// same priority.
pub(crate) fn load_assignment(
    cluster: &str,
    addresses: &[Address<'_>],
    preferred_zone: Option<&str>,
) -> XdsResource {
    let mut groups: BTreeMap<(u32, Option<&str>), Vec<&Address<'_>>> = BTreeMap::new();
    for address in addresses {
        let zone = address.zone();
        let remote = preferred_zone
            .is_some_and(|preferred_zone| zone.is_some_and(|zone| zone != preferred_zone));
        groups
            .entry((u32::from(remote), zone))
            .or_default()
            .push(address);
    }
    let groups = groups
        .into_iter()
        .map(|((priority, zone), addresses)| encode_locality(priority, zone, &addresses));
    XdsResource::from_body(cluster, Bytes::from(encode_assignment(cluster, groups)))
}

/// Encodes a load assignment without localities, for inlining in a cluster.
pub(crate) fn encode_inline(name: &str, addresses: &[Address<'_>]) -> Vec<u8> {
    let addresses: Vec<_> = addresses.iter().collect();
    encode_assignment(name, [encode_locality(0, None, &addresses)].into_iter())
}

fn encode_assignment(name: &str, groups: impl Iterator<Item = Vec<u8>>) -> Vec<u8> {
    let mut body = ClusterLoadAssignment {
        cluster_name: name.to_owned(),
        ..ClusterLoadAssignment::default()
    }
    .encode_to_vec();
    for group in groups {
        wire::append(&mut body, ENDPOINTS, &group);
    }
    body
}

fn encode_locality(priority: u32, zone: Option<&str>, addresses: &[&Address<'_>]) -> Vec<u8> {
    let mut group = LocalityLbEndpoints {
        locality: zone.map(|zone| Locality {
            zone: zone.to_owned(),
            ..Locality::default()
        }),
        priority,
        ..LocalityLbEndpoints::default()
    }
    .encode_to_vec();
    for address in addresses {
        wire::append(&mut group, LB_ENDPOINTS, &encode_lb_endpoint(address));
    }
    group
}

fn encode_lb_endpoint(address: &Address<'_>) -> Vec<u8> {
    // For automatic host rewrite, Envoy uses the address unless the endpoint has a hostname.
    let hostname =
        Some(name::trim_trailing_dot(address.host)).filter(|trimmed| *trimmed != address.host);
    let mut body = LbEndpoint {
        load_balancing_weight: wire::uint32(address.weight),
        host_identifier: Some(HostIdentifier::Endpoint(EnvoyEndpoint {
            address: Some(wire::address(address.host, address.port)),
            hostname: hostname.unwrap_or_default().to_owned(),
            ..EnvoyEndpoint::default()
        })),
        ..LbEndpoint::default()
    }
    .encode_to_vec();
    let tags = address.encode_metadata();
    if !tags.is_empty() {
        let metadata = [
            ("envoy.lb", tags.clone()),
            ("envoy.transport_socket_match", tags),
        ];
        wire::append(
            &mut body,
            METADATA,
            &wire::encode_map(FILTER_METADATA, metadata),
        );
    }
    body
}
