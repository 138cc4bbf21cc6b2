//! Extends Envoy's load reports (LRS) with endpoint data that Envoy has but does not report
//! (decision 008). `torii dp run` adds the data, and the zone reads it.

use std::net::SocketAddr;

use prost::Message as _;

use torii_proto::envoy::config::core::v3::address::Address as AddressKind;
use torii_proto::envoy::config::core::v3::socket_address::PortSpecifier;
use torii_proto::envoy::config::core::v3::{Address, SocketAddress};
use torii_proto::envoy::config::endpoint::v3::{
    ClusterStats, EndpointLoadMetricStats, UpstreamEndpointStats, UpstreamLocalityStats,
};
use torii_proto::envoy::service::load_stats::v3::LoadStatsRequest;

/// The metric names match those in Envoy's admin API.
const CONNECT_FAILURES_METRIC: &str = "cx_connect_fail";
const FAILED_HEALTH_CHECK_METRIC: &str = "failed_active_health_check";
/// The admin API has no name for this one.
const PASSED_HEALTH_CHECK_METRIC: &str = "passed_active_health_check";

/// Endpoint statistics that Envoy's load reports lack.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExtraEndpointStats {
    /// Number of failed connection attempts since the last report.
    pub connect_failures: u64,
    /// Whether Envoy has stopped routing to the endpoint because it fails active health checks or
    /// is ejected.
    pub failed_health_check: bool,
    /// Whether it passes its checks again after those connection failures.
    pub passed_health_check: bool,
}

impl ExtraEndpointStats {
    /// Reads the extra statistics from an endpoint's load report.
    pub fn from_report(endpoint: &UpstreamEndpointStats) -> Self {
        let count = |name| {
            let named = endpoint
                .load_metric_stats
                .iter()
                .filter(|metric| metric.metric_name == name);
            named
                .map(|metric| metric.num_requests_finished_with_metric)
                .fold(0, u64::saturating_add)
        };
        Self {
            connect_failures: count(CONNECT_FAILURES_METRIC),
            failed_health_check: count(FAILED_HEALTH_CHECK_METRIC) > 0,
            passed_health_check: count(PASSED_HEALTH_CHECK_METRIC) > 0,
        }
    }

    fn to_metrics(self) -> Vec<EndpointLoadMetricStats> {
        let counts = [
            (CONNECT_FAILURES_METRIC, self.connect_failures),
            (FAILED_HEALTH_CHECK_METRIC, self.failed_health_check.into()),
            (PASSED_HEALTH_CHECK_METRIC, self.passed_health_check.into()),
        ]
        .into_iter()
        .filter(|(_, count)| *count > 0);
        let metrics = counts.map(|(name, count)| EndpointLoadMetricStats {
            metric_name: name.to_owned(),
            num_requests_finished_with_metric: count,
            ..EndpointLoadMetricStats::default()
        });
        metrics.collect()
    }
}

/// Encodes `(cluster, address, stats)` entries as bytes to append to an encoded load report. This
/// works because protobuf merges the repeated fields of concatenated messages.
pub fn encode_extra_stats<'a>(
    endpoints: impl IntoIterator<Item = (&'a str, SocketAddr, ExtraEndpointStats)>,
) -> Vec<u8> {
    let clusters = endpoints.into_iter().map(|(cluster, address, stats)| {
        let endpoint = UpstreamEndpointStats {
            address: Some(Address {
                address: Some(AddressKind::SocketAddress(SocketAddress {
                    address: address.ip().to_string(),
                    port_specifier: Some(PortSpecifier::PortValue(address.port().into())),
                    ..SocketAddress::default()
                })),
            }),
            load_metric_stats: stats.to_metrics(),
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
    fn appended_stats_decode_as_part_of_report() {
        let existing = ClusterStats {
            cluster_name: "shop".to_owned(),
            ..ClusterStats::default()
        };
        let report = LoadStatsRequest {
            cluster_stats: vec![existing],
            ..LoadStatsRequest::default()
        };
        let extra = ExtraEndpointStats {
            connect_failures: 3,
            failed_health_check: true,
            passed_health_check: true,
        };
        let address = "[::1]:80".parse().unwrap();
        let mut bytes = report.encode_to_vec();
        bytes.extend(encode_extra_stats([("db", address, extra)]));
        let decoded = LoadStatsRequest::decode(&*bytes).unwrap();
        let [shop, db] = &decoded.cluster_stats[..] else {
            panic!("{decoded:?}")
        };
        assert_eq!((&*shop.cluster_name, &*db.cluster_name), ("shop", "db"));
        let endpoint = &db.upstream_locality_stats[0].upstream_endpoint_stats[0];
        assert_eq!(ExtraEndpointStats::from_report(endpoint), extra);
        assert_eq!(encode_extra_stats([]), [0; 0]);
    }
}
