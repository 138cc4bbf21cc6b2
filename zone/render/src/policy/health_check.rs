//! HealthCheck: the active check of a cluster's endpoints (policies §4.4, gateway-xds §4.9).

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
use crate::policy::panic_threshold::{self, balancing};
use crate::policy::{duration, header};
use crate::wire;

/// Envoy's sink that writes events to a file.
const FILE_SINK: &str = "envoy.health_check.event_sinks.file";
/// Most headers that Envoy adds to a probe.
const MAX_HEADERS: usize = 1_000;

/// Adds the check to a cluster of this protocol, and says what happens when too many endpoints fail it. A check that
/// Envoy refuses, without a usable interval, timeout or path, is left out: endpoints then count as healthy.
pub(crate) fn apply(spec: &HealthCheck, protocol: Protocol, cluster: &mut Cluster) {
    let Some(conf) = &spec.conf else {
        return;
    };
    cluster.health_checks.extend(check(conf, protocol));
    // Envoy would keep an endpoint that is gone as long as it passes the check: whoever has its address now gets its requests.
    cluster.ignore_health_on_host_removal = true;
    if let Some(value) = conf
        .healthy_panic_threshold
        .filter(|percent| (0.0..=100.0).contains(percent))
    {
        balancing(cluster).healthy_panic_threshold = Some(Percent {
            value: f64::from(value),
        });
    }
    panic_threshold::only_without_anybody(cluster);
    if let Some(fail) = conf.fail_traffic_on_panic {
        fail_on_panic(fail, balancing(cluster));
    }
}

/// Makes probes ask for this host, unless the policy names one: others than those of the mesh know only their own.
pub(crate) fn ask_for(host: &str, cluster: &mut Cluster) {
    let checks = cluster.health_checks.iter_mut();
    for checker in checks.filter_map(|check| check.health_checker.as_mut()) {
        if let HealthChecker::HttpHealthCheck(http) = checker
            && http.host.is_empty()
        {
            host.clone_into(&mut http.host);
        }
    }
}

fn check(conf: &Conf, protocol: Protocol) -> Option<Check> {
    Some(Check {
        interval: Some(duration::positive(conf.interval)?),
        timeout: Some(duration::positive(conf.timeout)?),
        // With zero Envoy would count below it and never come to an end.
        unhealthy_threshold: wire::number(conf.unhealthy_threshold.max(1)),
        healthy_threshold: wire::number(conf.healthy_threshold.max(1)),
        initial_jitter: duration::positive(conf.initial_jitter),
        interval_jitter: duration::positive(conf.interval_jitter),
        interval_jitter_percent: conf.interval_jitter_percent,
        no_traffic_interval: duration::positive(conf.no_traffic_interval),
        event_logger: sink(&conf.event_log_path).into_iter().collect(),
        always_log_health_check_failures: conf.always_log_health_check_failures.unwrap_or(false),
        reuse_connection: conf.reuse_connection.map(|value| BoolValue { value }),
        health_checker: Some(checker(conf, protocol)?),
        ..Check::default()
    })
}

/// `tcp` before `http` when an unchecked policy has both; without either it is enough that an endpoint accepts
/// connections.
fn checker(conf: &Conf, protocol: Protocol) -> Option<HealthChecker> {
    Some(match (&conf.tcp, &conf.http) {
        (Some(tcp), _) => HealthChecker::TcpHealthCheck(tcp_check(tcp)),
        (None, Some(http)) => HealthChecker::HttpHealthCheck(http_check(http, protocol)?),
        (None, None) => HealthChecker::TcpHealthCheck(TcpHealthCheck::default()),
    })
}

/// Envoy refuses empty payloads: nothing is sent or awaited for them.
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

/// Envoy's `text` is lower hex.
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

/// None for a path that Envoy refuses.
fn http_check(http: &Http, protocol: Protocol) -> Option<HttpHealthCheck> {
    let refused = |b: u8| b.is_ascii_control() && b != b'\t';
    if http.path.is_empty() || http.path.bytes().any(refused) {
        return None;
    }
    let headers = http.request_headers_to_add.iter().filter_map(|entry| {
        let header = entry.header.as_ref()?;
        let append = entry.append.unwrap_or(true);
        Some((header.key.as_str(), header.value.as_str(), append))
    });
    // What the cluster speaks: gRPC is HTTP/2 too, unlike in Kuma (policies §9.1, 5).
    let codec = match protocol {
        Protocol::Http2 | Protocol::Grpc => CodecClientType::Http2,
        Protocol::Http | Protocol::Tcp | Protocol::Kafka => CodecClientType::Http1,
    };
    let mut hosts = http
        .request_headers_to_add
        .iter()
        .filter_map(|entry| entry.header.as_ref())
        .filter(|header| filter::is_host(&header.key) && filter::text(&header.value).is_ok());
    Some(HttpHealthCheck {
        // Without it Envoy sends the cluster's name, which services that know their host names refuse.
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

/// The field `event_log_path` itself is deprecated (gateway-xds §11.1).
fn sink(path: &str) -> Option<TypedExtensionConfig> {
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

/// A cluster that is balanced by weights of localities has no such setting.
fn fail_on_panic(fail: bool, balancing: &mut CommonLbConfig) {
    match &mut balancing.locality_config_specifier {
        Some(LocalityConfigSpecifier::LocalityWeightedLbConfig(_)) => {}
        Some(LocalityConfigSpecifier::ZoneAwareLbConfig(aware)) => {
            aware.fail_traffic_on_panic = fail;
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
