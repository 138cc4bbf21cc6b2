//! Renders the active health check of a cluster (gateway-xds §4.9).

use torii_ir::{self as ir, ProbeRequest, Protocol};
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::CommonLbConfig;
use torii_proto::envoy::config::cluster::v3::cluster::common_lb_config::{
    LocalityConfigSpecifier, ZoneAwareLbConfig,
};
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::core::v3::health_check::payload::Payload as Content;
use torii_proto::envoy::config::core::v3::health_check::{
    GrpcHealthCheck, HealthChecker, HttpHealthCheck, Payload, TcpHealthCheck,
};
use torii_proto::envoy::config::core::v3::{
    HealthCheck as Check, RequestMethod, TypedExtensionConfig,
};
use torii_proto::envoy::extensions::health_check::event_sinks::file::v3::HealthCheckEventFileSink;
use torii_proto::envoy::google::protobuf::BoolValue;
use torii_proto::envoy::r#type::v3::{CodecClientType, Int64Range};

use crate::policy::panic_threshold::{self, common_lb_config};
use crate::{header, wire};

/// Name of the Envoy event sink that writes to a file.
const FILE_SINK: &str = "envoy.health_check.event_sinks.file";

/// Adds the health check and the panic settings to a cluster that uses `protocol`.
pub fn apply(check: &ir::HealthCheck, protocol: Protocol, cluster: &mut Cluster) {
    let probe = check.probe.as_ref();
    cluster
        .health_checks
        .extend(probe.map(|probe| build_check(probe, protocol)));
    // An application can answer an unknown path and fail all others, so that must not end an ejection.
    if probe.is_some_and(|probe| matches!(probe.request, ProbeRequest::Response { .. }))
        && let Some(detection) = &mut cluster.outlier_detection
    {
        detection.successful_active_health_check_uneject_host = Some(BoolValue { value: false });
    }
    // Otherwise Envoy keeps a removed endpoint for as long as it passes the check, and sends
    // requests to whichever workload reuses its address.
    cluster.ignore_health_on_host_removal = true;
    if let Some(percent) = check.panic_threshold {
        panic_threshold::set(percent, cluster);
    }
    panic_threshold::set_default(cluster);
    if let Some(fail) = check.fail_on_panic {
        set_fail_on_panic(fail, common_lb_config(cluster));
    }
}

fn build_check(probe: &ir::Probe, protocol: Protocol) -> Check {
    let event_log = probe.event_log_path.as_deref();
    Check {
        interval: Some(wire::duration(probe.interval)),
        timeout: Some(wire::duration(probe.timeout)),
        unhealthy_threshold: wire::uint32(probe.unhealthy_threshold),
        healthy_threshold: wire::uint32(probe.healthy_threshold),
        initial_jitter: probe.initial_jitter.map(wire::duration),
        interval_jitter: probe.interval_jitter.map(wire::duration),
        interval_jitter_percent: probe.interval_jitter_percent,
        unhealthy_interval: probe.unhealthy_interval.map(wire::duration),
        no_traffic_interval: probe
            .unhealthy_interval
            .or(probe.no_traffic_interval)
            .map(wire::duration),
        no_traffic_healthy_interval: probe
            .unhealthy_interval
            .map(|_| wire::duration(probe.interval)),
        event_logger: event_log.map(event_log_sink).into_iter().collect(),
        always_log_health_check_failures: probe.always_log_failures,
        reuse_connection: probe.reuse_connection.map(|value| BoolValue { value }),
        health_checker: Some(checker(&probe.request, protocol)),
        ..Check::default()
    }
}

fn checker(request: &ProbeRequest, protocol: Protocol) -> HealthChecker {
    let payload = |hex: &String| Payload {
        payload: Some(Content::Text(hex.clone())),
    };
    let status_range = |status: &u32| Int64Range {
        start: i64::from(*status),
        end: i64::from(*status) + 1,
    };
    // Unlike Kuma, this uses HTTP/2 for gRPC too (policies §9.1, 5).
    let codec = match protocol {
        Protocol::Http2 => CodecClientType::Http2,
        Protocol::Http1 | Protocol::Tcp | Protocol::Udp => CodecClientType::Http1,
    };
    match request {
        ProbeRequest::Tcp { send, receive } => HealthChecker::TcpHealthCheck(TcpHealthCheck {
            send: send.as_ref().map(payload),
            receive: receive.iter().map(payload).collect(),
            ..TcpHealthCheck::default()
        }),
        ProbeRequest::Http {
            host,
            path,
            headers,
            expected_statuses,
        } => HealthChecker::HttpHealthCheck(HttpHealthCheck {
            host: host.clone().unwrap_or_default(),
            path: path.clone(),
            request_headers_to_add: header::options(headers),
            expected_statuses: expected_statuses.iter().map(status_range).collect(),
            codec_client_type: codec as i32,
            ..HttpHealthCheck::default()
        }),
        ProbeRequest::Response { host } => {
            HealthChecker::HttpHealthCheck(response_check(host, codec))
        }
        ProbeRequest::Grpc { service, authority } => {
            HealthChecker::GrpcHealthCheck(GrpcHealthCheck {
                service_name: service.clone(),
                authority: authority.clone(),
                ..GrpcHealthCheck::default()
            })
        }
    }
}

fn response_check(host: &str, codec: CodecClientType) -> HttpHealthCheck {
    let range = |start, end| Int64Range { start, end };
    let mut check = HttpHealthCheck {
        host: host.to_owned(),
        path: ProbeRequest::RESPONSE_PATH.to_owned(),
        expected_statuses: vec![range(200, 502), range(505, 600)],
        // Otherwise one such response would make the endpoint unhealthy.
        retriable_statuses: vec![range(502, 505)],
        codec_client_type: codec as i32,
        ..HttpHealthCheck::default()
    };
    // Some gRPC servers answer only gRPC requests. Other servers treat this like any unknown path.
    if codec == CodecClientType::Http2 {
        let set = HeaderAppendAction::OverwriteIfExistsOrAdd;
        check.method = RequestMethod::Post as i32;
        check.request_headers_to_add = vec![
            header::option("content-type", "application/grpc", set),
            header::option("te", "trailers", set),
        ];
    }
    check
}

/// Builds a file sink, which replaces the deprecated `event_log_path` field (gateway-xds §11.1).
fn event_log_sink(path: &str) -> TypedExtensionConfig {
    let sink = HealthCheckEventFileSink {
        event_log_path: path.to_owned(),
    };
    TypedExtensionConfig {
        name: FILE_SINK.to_owned(),
        typed_config: Some(wire::any(&sink)),
    }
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
