//! Endpoint assignments (gateway-xds §4.7, §4.10).
//!
//! Written piece by piece: endpoint metadata is a map with two keys, which must have an order (see `wire`).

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

/// `ClusterLoadAssignment.endpoints`
const ENDPOINTS: u32 = 2;
/// `LocalityLbEndpoints.lb_endpoints`
const LB_ENDPOINTS: u32 = 2;
/// `LbEndpoint.metadata`
const METADATA: u32 = 3;
/// `Metadata.filter_metadata`
const FILTER_METADATA: u32 = 1;

/// An address that a cluster sends to. Ordered by address, then port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Address<'a> {
    /// IP address or, where Envoy resolves names, a host name.
    pub(crate) host: &'a str,
    pub(crate) port: u32,
    pub(crate) weight: u32,
    pub(crate) tags: &'a CompactMap,
    /// Metadata beside the tags: key and value.
    pub(crate) mark: Option<(&'a str, &'a str)>,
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

    /// Metadata that Envoy is told: tags without the service, and the mark.
    pub(crate) fn metadata(&self) -> Vec<u8> {
        let tags = self.tags.iter().filter(|(key, _)| *key != SERVICE);
        let fields: BTreeMap<&str, Kind> = tags
            .chain(self.mark)
            .map(|(key, value)| (key, Kind::StringValue(value.to_owned())))
            .collect();
        wire::structure(&fields)
    }
}

/// The assignment of a cluster: by priority and locality, then address and port. No addresses: only the name, and Envoy
/// answers 503. `near` is the zone whose endpoints come first; none: all alike.
pub(crate) fn part(cluster: &str, addresses: &[Address<'_>], near: Option<&str>) -> XdsResource {
    let mut groups: BTreeMap<(u32, Option<&str>), Vec<&Address<'_>>> = BTreeMap::new();
    for address in addresses {
        let zone = address.zone();
        let far = near.is_some_and(|near| zone.is_some_and(|zone| zone != near));
        groups
            .entry((u32::from(far), zone))
            .or_default()
            .push(address);
    }
    let groups = groups
        .into_iter()
        .map(|((priority, zone), addresses)| group(priority, zone, &addresses));
    XdsResource::from_body(cluster, Bytes::from(assignment(cluster, groups)))
}

/// An assignment without localities, to be put into a cluster.
pub(crate) fn inline(name: &str, addresses: &[Address<'_>]) -> Vec<u8> {
    let addresses: Vec<_> = addresses.iter().collect();
    assignment(name, [group(0, None, &addresses)].into_iter())
}

fn assignment(name: &str, groups: impl Iterator<Item = Vec<u8>>) -> Vec<u8> {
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

fn group(priority: u32, zone: Option<&str>, addresses: &[&Address<'_>]) -> Vec<u8> {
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
        wire::append(&mut group, LB_ENDPOINTS, &lb_endpoint(address));
    }
    group
}

fn lb_endpoint(address: &Address<'_>) -> Vec<u8> {
    // Where it is to be the Host of requests, Envoy takes the address itself, unless there is another one.
    let hostname = Some(name::told(address.host)).filter(|told| *told != address.host);
    let mut body = LbEndpoint {
        load_balancing_weight: wire::number(address.weight),
        host_identifier: Some(HostIdentifier::Endpoint(EnvoyEndpoint {
            address: Some(wire::address(address.host, address.port)),
            hostname: hostname.unwrap_or_default().to_owned(),
            ..EnvoyEndpoint::default()
        })),
        ..LbEndpoint::default()
    }
    .encode_to_vec();
    let tags = address.metadata();
    if !tags.is_empty() {
        let metadata = [
            ("envoy.lb", tags.clone()),
            ("envoy.transport_socket_match", tags),
        ];
        wire::append(&mut body, METADATA, &wire::map(FILTER_METADATA, metadata));
    }
    body
}
