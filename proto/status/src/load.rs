//! Converts Envoy's load reports, for the agent and for a zone that gets them from `kuma-dp`.

use std::net::SocketAddr;

use torii_proto::envoy::config::core::v3::address::Address;
use torii_proto::envoy::config::core::v3::socket_address::PortSpecifier;
use torii_proto::envoy::config::endpoint::v3::{ClusterStats, UpstreamEndpointStats};

use crate::traffic::v1::{EndpointLoad, LoadReport};

impl LoadReport {
    /// Converts the clusters of a `LoadStatsRequest`. Endpoints on Unix sockets are left out.
    pub fn from_envoy(clusters: &[ClusterStats]) -> Self {
        let mut report = Self::default();
        for cluster in clusters {
            report
                .clusters
                .entry(cluster.cluster_name.clone())
                .or_default();
            for locality in &cluster.upstream_locality_stats {
                for endpoint in &locality.upstream_endpoint_stats {
                    let load = EndpointLoad {
                        succeeded: endpoint.total_successful_requests,
                        failed: endpoint.total_error_requests,
                        sent: endpoint.total_issued_requests,
                        in_flight: endpoint.total_requests_in_progress,
                        ..EndpointLoad::default()
                    };
                    if let Some(address) = address(endpoint) {
                        report.add(&cluster.cluster_name, address, load);
                    }
                }
            }
        }
        report
    }

    /// Adds to what the report has about an endpoint.
    pub fn add(&mut self, cluster: &str, address: SocketAddr, load: EndpointLoad) {
        let cluster = self.clusters.entry(cluster.to_owned()).or_default();
        cluster
            .endpoints
            .entry(address.to_string())
            .or_default()
            .add(load);
    }
}

impl EndpointLoad {
    /// Adds other counts of the same endpoint.
    pub fn add(&mut self, other: Self) {
        self.succeeded = self.succeeded.saturating_add(other.succeeded);
        self.failed = self.failed.saturating_add(other.failed);
        self.sent = self.sent.saturating_add(other.sent);
        self.in_flight = self.in_flight.saturating_add(other.in_flight);
        self.connect_failures = self.connect_failures.saturating_add(other.connect_failures);
        self.failed_health_check |= other.failed_health_check;
        self.passed_health_check |= other.passed_health_check;
    }
}

fn address(endpoint: &UpstreamEndpointStats) -> Option<SocketAddr> {
    let Address::SocketAddress(socket) = endpoint.address.as_ref()?.address.as_ref()? else {
        return None;
    };
    let Some(PortSpecifier::PortValue(port)) = socket.port_specifier else {
        return None;
    };
    Some(SocketAddr::new(
        socket.address.parse().ok()?,
        u16::try_from(port).ok()?,
    ))
}
