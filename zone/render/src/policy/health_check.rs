//! Translates a HealthCheck policy into active health checks of a cluster (policies §4.4,
//! gateway-xds §4.9).

use std::fmt::Write as _;

use torii_mesh::Protocol;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::CommonLbConfig;
use torii_proto::envoy::config::cluster::v3::cluster::common_lb_config::{
    LocalityConfigSpecifier, ZoneAwareLbConfig,
};
use torii_proto::envoy::config::core::v3::health_check::payload::Payload as Content;
use torii_proto::envoy::config::core::v3::health_check::{
    HealthChecker, HttpHealthCheck, Payload, TcpHealthCheck,
};
use torii_proto::envoy::config::core::v3::{HealthCheck as Check, TypedExtensionConfig};
use torii_proto::envoy::extensions::health_check::event_sinks::file::v3::HealthCheckEventFileSink;
use torii_proto::envoy::google::protobuf::BoolValue;
use torii_proto::envoy::r#type::v3::{CodecClientType, Int64Range, Percent};
use torii_proto::kuma::mesh::v1alpha1::HealthCheck;
use torii_proto::kuma::mesh::v1alpha1::health_check::Conf;
use torii_proto::kuma::mesh::v1alpha1::health_check::conf::{Http, Tcp};

use crate::gateway::filter;
use crate::policy::panic_threshold::{self, common_lb_config};
use crate::policy::{duration, header};
use crate::wire;

/// Name of the Envoy event sink that writes to a file.
const FILE_SINK: &str = "envoy.health_check.event_sinks.file";
/// Maximum number of headers that Envoy adds to a health check request.
const MAX_HEADERS: usize = 1_000;

/// Adds the health check and the panic settings to a cluster that uses `protocol`.
///
/// A check without a valid interval, timeout or path is omitted because Envoy would reject it. All
/// endpoints then count as healthy.
pub(crate) fn apply(spec: &HealthCheck, protocol: Protocol, cluster: &mut Cluster) {
    let Some(conf) = &spec.conf else {
        return;
    };
    cluster.health_checks.extend(build_check(conf, protocol));
    // Otherwise Envoy keeps a removed endpoint for as long as it passes the check, and sends
    // requests to whichever workload reuses its address.
    cluster.ignore_health_on_host_removal = true;
    if let Some(value) = conf
        .healthy_panic_threshold
        .filter(|percent| (0.0..=100.0).contains(percent))
    {
        common_lb_config(cluster).healthy_panic_threshold = Some(Percent {
            value: f64::from(value),
        });
    }
    panic_threshold::set_default(cluster);
    if let Some(fail) = conf.fail_traffic_on_panic {
        set_fail_on_panic(fail, common_lb_config(cluster));
    }
}

/// Sets the Host header of HTTP health checks unless the policy sets one. External services
/// recognize only their own hostnames.
pub(crate) fn set_default_host(host: &str, cluster: &mut Cluster) {
    let checks = cluster.health_checks.iter_mut();
    for checker in checks.filter_map(|check| check.health_checker.as_mut()) {
        if let HealthChecker::HttpHealthCheck(http) = checker
            && http.host.is_empty()
        {
            host.clone_into(&mut http.host);
        }
    }
}

fn build_check(conf: &Conf, protocol: Protocol) -> Option<Check> {
    Some(Check {
        interval: Some(duration::positive(conf.interval)?),
        timeout: Some(duration::positive(conf.timeout)?),
        // With a threshold of zero, Envoy's counter would never match it.
        unhealthy_threshold: wire::uint32(conf.unhealthy_threshold.max(1)),
        healthy_threshold: wire::uint32(conf.healthy_threshold.max(1)),
        initial_jitter: duration::positive(conf.initial_jitter),
        interval_jitter: duration::positive(conf.interval_jitter),
        interval_jitter_percent: conf.interval_jitter_percent,
        no_traffic_interval: duration::positive(conf.no_traffic_interval),
        event_logger: event_log_sink(&conf.event_log_path).into_iter().collect(),
        always_log_health_check_failures: conf.always_log_health_check_failures.unwrap_or(false),
        reuse_connection: conf.reuse_connection.map(|value| BoolValue { value }),
        health_checker: Some(select_checker(conf, protocol)?),
        ..Check::default()
    })
}

/// Selects the checker. `tcp` wins if an unvalidated policy also has `http`. With neither, the
/// check only opens a connection.
fn select_checker(conf: &Conf, protocol: Protocol) -> Option<HealthChecker> {
    Some(match (&conf.tcp, &conf.http) {
        (Some(tcp), _) => HealthChecker::TcpHealthCheck(tcp_check(tcp)),
        (None, Some(http)) => HealthChecker::HttpHealthCheck(http_check(http, protocol)?),
        (None, None) => HealthChecker::TcpHealthCheck(TcpHealthCheck::default()),
    })
}

/// Builds a TCP check. Empty payloads are skipped because Envoy rejects them.
fn tcp_check(tcp: &Tcp) -> TcpHealthCheck {
    TcpHealthCheck {
        send: tcp.send.as_deref().and_then(payload),
        receive: tcp
            .receive
            .iter()
            .filter_map(|bytes| payload(bytes))
            .collect(),
        ..TcpHealthCheck::default()
    }
}

/// Encodes a payload as lowercase hex for Envoy's `text` field.
fn payload(bytes: &[u8]) -> Option<Payload> {
    if bytes.is_empty() {
        return None;
    }
    let mut text = String::with_capacity(2 * bytes.len());
    for byte in bytes {
        // Writing to a string cannot fail.
        let _ = write!(text, "{byte:02x}");
    }
    Some(Payload {
        payload: Some(Content::Text(text)),
    })
}

/// Builds an HTTP check. Returns `None` if Envoy would reject the path.
fn http_check(http: &Http, protocol: Protocol) -> Option<HttpHealthCheck> {
    let is_invalid = |b: u8| b.is_ascii_control() && b != b'\t';
    if http.path.is_empty() || http.path.bytes().any(is_invalid) {
        return None;
    }
    let headers = http.request_headers_to_add.iter().filter_map(|entry| {
        let header = entry.header.as_ref()?;
        let append = entry.append.unwrap_or(true);
        Some((header.key.as_str(), header.value.as_str(), append))
    });
    // Use the cluster's protocol. Unlike Kuma, this uses HTTP/2 for gRPC too (policies §9.1, 5).
    let codec = match protocol {
        Protocol::Http2 | Protocol::Grpc => CodecClientType::Http2,
        Protocol::Http | Protocol::Tcp | Protocol::Kafka => CodecClientType::Http1,
    };
    let mut hosts = http
        .request_headers_to_add
        .iter()
        .filter_map(|entry| entry.header.as_ref())
        .filter(|header| {
            filter::is_host(&header.key) && filter::validate_text(&header.value).is_ok()
        });
    Some(HttpHealthCheck {
        // By default Envoy sends the cluster name, which services that check the Host header
        // reject.
        host: hosts
            .next()
            .map_or_else(String::new, |header| header.value.clone()),
        path: http.path.clone(),
        request_headers_to_add: header::options(headers, MAX_HEADERS),
        expected_statuses: http
            .expected_statuses
            .iter()
            .filter(|status| (100..600).contains(*status))
            .map(|status| Int64Range {
                start: i64::from(*status),
                end: i64::from(*status) + 1,
            })
            .collect(),
        codec_client_type: codec as i32,
        ..HttpHealthCheck::default()
    })
}

/// Builds a file sink, which replaces the deprecated `event_log_path` field (gateway-xds §11.1).
fn event_log_sink(path: &str) -> Option<TypedExtensionConfig> {
    if path.is_empty() {
        return None;
    }
    let sink = HealthCheckEventFileSink {
        event_log_path: path.to_owned(),
    };
    Some(TypedExtensionConfig {
        name: FILE_SINK.to_owned(),
        typed_config: Some(wire::any(&sink)),
    })
}

/// Sets `fail_traffic_on_panic`. Clusters with locality-weighted load balancing do not support it.
fn set_fail_on_panic(fail: bool, lb_config: &mut CommonLbConfig) {
    match &mut lb_config.locality_config_specifier {
        Some(LocalityConfigSpecifier::LocalityWeightedLbConfig(_)) => {}
        Some(LocalityConfigSpecifier::ZoneAwareLbConfig(zone_aware)) => {
            zone_aware.fail_traffic_on_panic = fail;
        }
        none => {
            *none = Some(LocalityConfigSpecifier::ZoneAwareLbConfig(
                ZoneAwareLbConfig {
                    fail_traffic_on_panic: fail,
                    ..ZoneAwareLbConfig::default()
                },
            ));
        }
    }
}

#[cfg(test)]
mod tests;
