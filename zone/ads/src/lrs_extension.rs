//! Supplement to Envoy's load reports: all that it knows of the endpoints that it sends to, and leaves out
//! (docs/decisions/023). `torii dp run` adds it, and the zone reads it. PURE.

use std::net::SocketAddr;

use prost::Message as _;

use torii_proto::envoy::config::core::v3::address::Address as Place;
use torii_proto::envoy::config::core::v3::socket_address::PortSpecifier;
use torii_proto::envoy::config::core::v3::{Address, SocketAddress};
use torii_proto::envoy::config::endpoint::v3::{
    ClusterStats, EndpointLoadMetricStats, UpstreamEndpointStats, UpstreamLocalityStats,
};
use torii_proto::envoy::service::load_stats::v3::LoadStatsRequest;

/// Names of the metrics, which are Envoy's own for the same in its admin interface.
const FAILED: &str = "cx_connect_fail";
const HELD_BACK: &str = "failed_active_health_check";

/// Facts about an endpoint that its load report lacks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExtraEndpointStats {
    /// Connections to it that failed since the last report.
    pub failed: u64,
    /// Whether Envoy sends nobody there, for its health checks fail.
    pub held_back: bool,
}

impl ExtraEndpointStats {
    /// Reads what was added to a report.
    pub fn of(endpoint: &UpstreamEndpointStats) -> Self {
        let count = |name| {
            let metrics = endpoint.load_metric_stats.iter();
            let named = metrics.filter(|metric| metric.metric_name == name);
            named
                .map(|metric| metric.num_requests_finished_with_metric)
                .fold(0, u64::saturating_add)
        };
        Self {
            failed: count(FAILED),
            held_back: count(HELD_BACK) > 0,
        }
    }

    fn metrics(self) -> Vec<EndpointLoadMetricStats> {
        let counts = [(FAILED, self.failed), (HELD_BACK, self.held_back.into())];
        let counts = counts.into_iter().filter(|(_, count)| *count > 0);
        let metrics = counts.map(|(name, count)| EndpointLoadMetricStats {
            metric_name: name.to_owned(),
            num_requests_finished_with_metric: count,
            ..EndpointLoadMetricStats::default()
        });
        metrics.collect()
    }
}

/// The bytes to be appended to a load report, for endpoints of these clusters. Appending is adding: protobuf joins the lists of
/// one message that comes in pieces.
pub fn supplement<'a>(
    all: impl IntoIterator<Item = (&'a str, SocketAddr, ExtraEndpointStats)>,
) -> Vec<u8> {
    let clusters = all.into_iter().map(|(cluster, address, unreported)| {
        let endpoint = UpstreamEndpointStats {
            address: Some(Address {
                address: Some(Place::SocketAddress(SocketAddress {
                    address: address.ip().to_string(),
                    port_specifier: Some(PortSpecifier::PortValue(address.port().into())),
                    ..SocketAddress::default()
                })),
            }),
            load_metric_stats: unreported.metrics(),
            ..UpstreamEndpointStats::default()
        };
        ClusterStats {
            cluster_name: cluster.to_owned(),
            upstream_locality_stats: vec![UpstreamLocalityStats {
                upstream_endpoint_stats: vec![endpoint],
                ..UpstreamLocalityStats::default()
            }],
            ..ClusterStats::default()
        }
    });
    let report = LoadStatsRequest {
        cluster_stats: clusters.collect(),
        ..LoadStatsRequest::default()
    };
    report.encode_to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_appended_to_a_report_is_read_as_part_of_it() {
        let known = ClusterStats {
            cluster_name: "shop".to_owned(),
            ..ClusterStats::default()
        };
        let report = LoadStatsRequest {
            cluster_stats: vec![known],
            ..LoadStatsRequest::default()
        };
        let news = ExtraEndpointStats {
            failed: 3,
            held_back: true,
        };
        let address = "[::1]:80".parse().unwrap();
        let mut bytes = report.encode_to_vec();
        bytes.extend(supplement([("db", address, news)]));
        let read = LoadStatsRequest::decode(&*bytes).unwrap();
        let [shop, db] = &read.cluster_stats[..] else {
            panic!("{read:?}")
        };
        assert_eq!((&*shop.cluster_name, &*db.cluster_name), ("shop", "db"));
        let endpoint = &db.upstream_locality_stats[0].upstream_endpoint_stats[0];
        assert_eq!(ExtraEndpointStats::of(endpoint), news);
        assert_eq!(supplement([]), [0; 0]);
    }
}
