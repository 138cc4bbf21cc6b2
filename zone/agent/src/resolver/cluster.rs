//! Turns a DNS cluster into an EDS cluster, and builds its endpoints from addresses. Pure.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use prost::Message as _;
use serde_json::{Value, json};

use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::{
    ClusterDiscoveryType, DiscoveryType, DnsLookupFamily, EdsClusterConfig,
};
use torii_proto::envoy::config::core::v3::api_config_source::ApiType;
use torii_proto::envoy::config::core::v3::config_source::ConfigSourceSpecifier;
use torii_proto::envoy::config::core::v3::grpc_service::{EnvoyGrpc, TargetSpecifier};
use torii_proto::envoy::config::core::v3::{
    Address, ApiConfigSource, ApiVersion, ConfigSource, GrpcService, address,
};
use torii_proto::envoy::config::endpoint::v3::endpoint::AdditionalAddress;
use torii_proto::envoy::config::endpoint::v3::lb_endpoint::HostIdentifier;
use torii_proto::envoy::config::endpoint::v3::{ClusterLoadAssignment, LbEndpoint};
use torii_render::{endpoint_hostname, wire};

use super::lookups::Query;

/// The static cluster through which Envoy reaches the resolver. EDS cannot use one from CDS.
const RESOLVER_CLUSTER: &str = "torii_resolver";
/// Envoy's default for `dns_refresh_rate`.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// The endpoints of one version of a cluster, as the zone has sent them.
#[derive(Debug)]
pub(super) struct NamedEndpoints {
    assignment: ClusterLoadAssignment,
    family: DnsLookupFamily,
    is_logical: bool,
    /// Whether a connection tries both IP families of a name. A health check would try only the first.
    tries_both_families: bool,
    pub(super) refresh_interval: Duration,
}

/// Rewrites an encoded cluster, unless it has no hostnames or a patch has chosen its DNS servers.
#[expect(deprecated, reason = "patches still set these fields")]
pub(super) fn convert(encoded: &mut Vec<u8>) -> Option<NamedEndpoints> {
    let cluster = Cluster::decode(&encoded[..]).ok()?;
    let ClusterDiscoveryType::Type(kind) = *cluster.cluster_discovery_type.as_ref()? else {
        return None;
    };
    let is_logical = kind == DiscoveryType::LogicalDns as i32;
    let resolver = cluster.typed_dns_resolver_config.as_ref();
    let is_system = resolver.is_some_and(|resolver| resolver.name.ends_with(".getaddrinfo"));
    let has_servers = resolver.is_some() && !is_system
        || !cluster.dns_resolvers.is_empty()
        || cluster.dns_resolution_config.is_some();
    if has_servers || !is_logical && kind != DiscoveryType::StrictDns as i32 {
        return None;
    }
    let seconds = cluster
        .dns_refresh_rate
        .map(|rate| rate.seconds.unsigned_abs().max(1));
    let mut endpoints = NamedEndpoints {
        family: cluster.dns_lookup_family(),
        is_logical,
        tries_both_families: is_system && cluster.health_checks.is_empty(),
        refresh_interval: seconds.map_or(REFRESH_INTERVAL, Duration::from_secs),
        assignment: cluster.load_assignment?,
    };
    if endpoints.queries().is_empty() {
        return None;
    }
    // Two versions exist while the new one warms, and each must get its own endpoints.
    let version = blake3::hash(encoded).to_hex();
    let service_name = format!("{}#{}", cluster.name, &version[..16]);
    endpoints.assignment.cluster_name.clone_from(&service_name);
    let overrides = Cluster {
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(DiscoveryType::Eds as i32)),
        eds_cluster_config: Some(EdsClusterConfig {
            eds_config: Some(config_source()),
            service_name,
        }),
        ..Cluster::default()
    };
    // Protobuf merges concatenated messages, so all other fields stay as they are.
    encoded.extend(overrides.encode_to_vec());
    Some(endpoints)
}

/// Returns the name of the cluster that has an EDS service name.
pub(super) fn cluster_of(service_name: &str) -> &str {
    service_name
        .rsplit_once('#')
        .map_or("", |(cluster, _)| cluster)
}

fn config_source() -> ConfigSource {
    let service = GrpcService {
        target_specifier: Some(TargetSpecifier::EnvoyGrpc(EnvoyGrpc {
            cluster_name: RESOLVER_CLUSTER.to_owned(),
            ..EnvoyGrpc::default()
        })),
        ..GrpcService::default()
    };
    ConfigSource {
        resource_api_version: ApiVersion::V3 as i32,
        // Without a limit, the previous version serves for as long as a lookup takes.
        initial_fetch_timeout: wire::millis(0),
        config_source_specifier: Some(ConfigSourceSpecifier::ApiConfigSource(ApiConfigSource {
            api_type: ApiType::Grpc as i32,
            transport_api_version: ApiVersion::V3 as i32,
            grpc_services: vec![service],
            set_node_on_first_message_only: true,
            ..ApiConfigSource::default()
        })),
        ..ConfigSource::default()
    }
}

/// Adds the cluster of the resolver on `socket` to a bootstrap in JSON. Returns `None` if it has no clusters.
pub(crate) fn add_to_bootstrap(bootstrap: &str, socket: &Path) -> Option<String> {
    const OPTIONS: &str = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
    let mut document: Value = serde_json::from_str(bootstrap).ok()?;
    let endpoint = json!({ "endpoint": { "address": { "pipe": { "path": socket } } } });
    document.pointer_mut("/staticResources/clusters")?.as_array_mut()?.push(json!({
        "name": RESOLVER_CLUSTER,
        "type": "STATIC",
        "loadAssignment": { "clusterName": RESOLVER_CLUSTER, "endpoints": [{ "lbEndpoints": [endpoint] }] },
        // Each cluster keeps a request open.
        "circuitBreakers": { "thresholds": [{ "maxRequests": u32::MAX, "maxPendingRequests": u32::MAX }] },
        "typedExtensionProtocolOptions": {
            OPTIONS: {
                "@type": format!("type.googleapis.com/{OPTIONS}"),
                "explicitHttpConfig": { "http2ProtocolOptions": {} },
            },
        },
    }));
    Some(document.to_string())
}

impl NamedEndpoints {
    pub(super) fn service_name(&self) -> &str {
        &self.assignment.cluster_name
    }

    /// Returns the lookups that the endpoints need.
    pub(super) fn queries(&self) -> BTreeSet<Query> {
        let endpoints = self
            .assignment
            .endpoints
            .iter()
            .flat_map(|locality| &locality.lb_endpoints);
        endpoints
            .filter_map(|endpoint| self.query(endpoint))
            .collect()
    }

    fn query(&self, endpoint: &LbEndpoint) -> Option<Query> {
        Some(Query {
            hostname: endpoint_hostname(endpoint)?.to_owned(),
            is_ipv4_only: self.family == DnsLookupFamily::V4Only,
            outlasts_removal: self.is_logical,
        })
    }

    /// Returns the endpoints with the addresses of each lookup, which are in the system's order.
    pub(super) fn assignment(
        &self,
        addresses: impl Fn(&Query) -> Vec<IpAddr>,
    ) -> ClusterLoadAssignment {
        let mut assignment = self.assignment.clone();
        for locality in &mut assignment.endpoints {
            for endpoint in std::mem::take(&mut locality.lb_endpoints) {
                let Some(query) = self.query(&endpoint) else {
                    locality.lb_endpoints.push(endpoint);
                    continue;
                };
                for (first, second) in self.select(&addresses(&query)) {
                    locality.lb_endpoints.push(with_addresses(
                        &endpoint,
                        &query.hostname,
                        first,
                        second,
                    ));
                }
            }
        }
        assignment
    }

    /// Returns the address of each endpoint of a name, and the one to try if that does not connect.
    fn select(&self, addresses: &[IpAddr]) -> Vec<(IpAddr, Option<IpAddr>)> {
        // Sorted, because servers rotate their answers.
        let (v4, v6): (BTreeSet<IpAddr>, BTreeSet<IpAddr>) =
            addresses.iter().partition(|address| address.is_ipv4());
        let prefers_v4 = match self.family {
            DnsLookupFamily::All if !self.tries_both_families => {
                return v4.union(&v6).map(|address| (*address, None)).collect();
            }
            // An address that is only second gets no requests while the first connects.
            DnsLookupFamily::All if v4.len() != v6.len() => v4.len() > v6.len(),
            DnsLookupFamily::All => addresses.first().is_some_and(IpAddr::is_ipv4),
            DnsLookupFamily::V4Only => true,
            DnsLookupFamily::V6Only => false,
            DnsLookupFamily::V4Preferred => !v4.is_empty(),
            DnsLookupFamily::Auto => v6.is_empty(),
        };
        let (first, second) = if prefers_v4 { (v4, v6) } else { (v6, v4) };
        let mut others = second.iter().copied().cycle();
        let mut selected = Vec::new();
        for address in first {
            selected.push((
                address,
                if self.tries_both_families {
                    others.next()
                } else {
                    None
                },
            ));
        }
        selected
    }
}

fn with_addresses(
    template: &LbEndpoint,
    hostname: &str,
    first: IpAddr,
    second: Option<IpAddr>,
) -> LbEndpoint {
    let mut resolved = template.clone();
    if let Some(HostIdentifier::Endpoint(endpoint)) = &mut resolved.host_identifier
        && let Some(Address {
            address: Some(address::Address::SocketAddress(named)),
        }) = endpoint.address.take()
    {
        let at = |ip: IpAddr| {
            let mut socket = named.clone();
            socket.address = ip.to_string();
            Some(Address {
                address: Some(address::Address::SocketAddress(socket)),
            })
        };
        endpoint.address = at(first);
        endpoint
            .additional_addresses
            .extend(second.map(|ip| AdditionalAddress { address: at(ip) }));
        // Envoy rewrites the host of requests to it.
        if endpoint.hostname.is_empty() {
            hostname.clone_into(&mut endpoint.hostname);
        }
    }
    resolved
}

#[cfg(test)]
mod tests {
    use torii_proto::envoy::config::core::v3::{HealthCheck, TypedExtensionConfig};
    use torii_proto::envoy::config::endpoint::v3::{Endpoint, LocalityLbEndpoints};

    use super::*;

    fn cluster(host: &str, family: DnsLookupFamily, resolver: Option<&str>) -> Cluster {
        let endpoint = LbEndpoint {
            host_identifier: Some(HostIdentifier::Endpoint(Endpoint {
                address: Some(wire::address(host, 80)),
                ..Endpoint::default()
            })),
            ..LbEndpoint::default()
        };
        Cluster {
            name: "app".to_owned(),
            cluster_discovery_type: Some(ClusterDiscoveryType::Type(
                DiscoveryType::StrictDns as i32,
            )),
            dns_lookup_family: family as i32,
            typed_dns_resolver_config: resolver.map(|name| TypedExtensionConfig {
                name: format!("envoy.network.dns_resolver.{name}"),
                typed_config: None,
            }),
            load_assignment: Some(ClusterLoadAssignment {
                endpoints: vec![LocalityLbEndpoints {
                    lb_endpoints: vec![endpoint],
                    ..LocalityLbEndpoints::default()
                }],
                ..ClusterLoadAssignment::default()
            }),
            ..Cluster::default()
        }
    }

    #[test]
    fn only_clusters_with_hostnames_and_without_dns_servers_are_converted() {
        for (host, resolver, is_converted) in [
            ("app.test", None, true),
            ("app.test", Some("getaddrinfo"), true),
            ("app.test", Some("cares"), false),
            ("10.0.0.1", None, false),
        ] {
            let mut encoded = cluster(host, DnsLookupFamily::All, resolver).encode_to_vec();
            assert_eq!(
                convert(&mut encoded).is_some(),
                is_converted,
                "{host} {resolver:?}"
            );
            let eds = Cluster::decode(&encoded[..]).unwrap().eds_cluster_config;
            assert_eq!(
                eds.is_some_and(|eds| cluster_of(&eds.service_name) == "app"),
                is_converted
            );
        }
    }

    #[test]
    fn each_address_is_endpoint_and_other_family_is_its_fallback() {
        use DnsLookupFamily::{All, Auto, V4Only, V4Preferred};
        let system = Some("getaddrinfo");
        for (family, resolver, is_checked, addresses, expected) in [
            (All, system, false, "::1 127.0.0.1", "::1,127.0.0.1"),
            (
                All,
                system,
                false,
                "::1 10.0.0.2 10.0.0.1",
                "10.0.0.1,::1 10.0.0.2,::1",
            ),
            (All, system, true, "::1 127.0.0.1", "127.0.0.1 ::1"),
            (V4Preferred, system, false, "::1 127.0.0.1", "127.0.0.1,::1"),
            (V4Preferred, None, false, "::1", "::1"),
            (Auto, None, false, "127.0.0.1 ::1", "::1"),
            (V4Only, None, false, "::1", ""),
        ] {
            let mut cluster = cluster("app.test", family, resolver);
            cluster
                .health_checks
                .extend(is_checked.then(HealthCheck::default));
            let endpoints = convert(&mut cluster.encode_to_vec()).unwrap();
            let addresses: Vec<IpAddr> =
                addresses.split(' ').map(|ip| ip.parse().unwrap()).collect();
            let mut selected = Vec::new();
            for (first, second) in endpoints.select(&addresses) {
                selected.push(
                    second.map_or_else(|| first.to_string(), |second| format!("{first},{second}")),
                );
            }
            assert_eq!(selected.join(" "), expected);
        }
    }
}
