//! Builds the application health checks that Envoy runs for the zone control plane over HDS
//! (control-plane-api §13), and applies their results.

use std::net::IpAddr;

use torii_index::is_ready;
use torii_ir::Diagnostics;
use torii_proto::envoy::config::core::v3::health_check::{HealthChecker, TcpHealthCheck};
use torii_proto::envoy::config::core::v3::{HealthCheck, HealthStatus};
use torii_proto::envoy::config::endpoint::v3::Endpoint;
use torii_proto::envoy::google::protobuf::Duration;
use torii_proto::envoy::service::health::v3::{
    ClusterHealthCheck, EndpointHealthResponse, HealthCheckSpecifier, LocalityEndpoints,
};
use torii_proto::kuma::mesh::v1alpha1::Dataplane as DataplaneSpec;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::{
    Health, ServiceProbe, State,
};
use torii_render::mesh::application::passthrough_bind_config;
use torii_render::wire;
use torii_resource::{ResourceKey, kinds};
use torii_translate::inbound::{self, ServedInbound};

/// Defaults of a `serviceProbe`.
const DEFAULT_INTERVAL: Duration = seconds(1);
const DEFAULT_TIMEOUT: Duration = seconds(2);
const DEFAULT_THRESHOLD: u32 = 1;
/// Interval at which Envoy reports the results.
const REPORT_INTERVAL: Duration = seconds(1);

const fn seconds(seconds: i64) -> Duration {
    Duration { seconds, nanos: 0 }
}

/// Returns a TCP health check for each inbound of the Dataplane that has a `serviceProbe`. Each
/// check is named after the inbound's listener. `host` has the addresses of the sidecar's host, if known.
pub fn service_probes(dataplane: &DataplaneSpec, host: &[IpAddr]) -> HealthCheckSpecifier {
    HealthCheckSpecifier {
        cluster_health_checks: probed_inbounds(dataplane)
            .iter()
            .map(|inbound| cluster_health_check(inbound, host))
            .collect(),
        interval: Some(REPORT_INTERVAL),
    }
}

/// Returns the valid inbounds that have a `serviceProbe`.
fn probed_inbounds(dataplane: &DataplaneSpec) -> Vec<ServedInbound<'_>> {
    let Some(networking) = &dataplane.networking else {
        return Vec::new();
    };
    // Diagnostics are discarded here, because the sidecar renderer reports them.
    let unused_key = ResourceKey::of::<kinds::Dataplane>("", "");
    let mut inbounds = inbound::inbounds(networking, &unused_key, &mut Diagnostics::default());
    inbounds.retain(|inbound| inbound.probe.is_some());
    inbounds
}

fn cluster_health_check(inbound: &ServedInbound<'_>, host: &[IpAddr]) -> ClusterHealthCheck {
    let probe = inbound.probe.cloned().unwrap_or_default();
    let ServiceProbe {
        interval, timeout, ..
    } = probe;
    let duration_or = |value: Option<prost_types::Duration>, default| {
        value.map_or(default, |value| Duration {
            seconds: value.seconds,
            nanos: value.nanos,
        })
    };
    let interval = duration_or(interval, DEFAULT_INTERVAL);
    let health_check = HealthCheck {
        timeout: Some(duration_or(timeout, DEFAULT_TIMEOUT)),
        interval: Some(interval),
        // The cluster that Envoy creates for this check never carries traffic.
        no_traffic_interval: Some(interval),
        healthy_threshold: wire::uint32(probe.healthy_threshold.unwrap_or(DEFAULT_THRESHOLD)),
        unhealthy_threshold: wire::uint32(probe.unhealthy_threshold.unwrap_or(DEFAULT_THRESHOLD)),
        health_checker: Some(HealthChecker::TcpHealthCheck(TcpHealthCheck::default())),
        ..HealthCheck::default()
    };
    let workload = inbound.workload;
    let endpoint = Endpoint {
        address: Some(wire::address(workload.address, workload.port)),
        ..Endpoint::default()
    };
    ClusterHealthCheck {
        cluster_name: inbound.listener.clone(),
        health_checks: vec![health_check],
        locality_endpoints: vec![LocalityEndpoints {
            endpoints: vec![endpoint],
            ..LocalityEndpoints::default()
        }],
        upstream_bind_config: inbound.redirected_ip(host).map(passthrough_bind_config),
        ..ClusterHealthCheck::default()
    }
}

/// Marks the probed inbounds as ready or not ready according to an HDS report. Returns whether the
/// Dataplane changed.
pub fn apply_probe_results(dataplane: &mut DataplaneSpec, report: &EndpointHealthResponse) -> bool {
    let is_unhealthy = |inbound: &ServedInbound<'_>| {
        let cluster = report
            .cluster_endpoints_health
            .iter()
            .find(|health| health.cluster_name == inbound.listener)?;
        let mut endpoints = cluster
            .locality_endpoints_health
            .iter()
            .flat_map(|locality| &locality.endpoints_health);
        let endpoint = endpoints.next()?;
        let healthy = [HealthStatus::Unknown, HealthStatus::Healthy];
        Some(!healthy.contains(&endpoint.health_status()))
    };
    let results: Vec<_> = probed_inbounds(dataplane)
        .iter()
        .filter_map(|inbound| {
            Some((
                inbound.address.to_owned(),
                inbound.port,
                is_unhealthy(inbound)?,
            ))
        })
        .collect();
    let Some(networking) = &mut dataplane.networking else {
        return false;
    };
    let mut changed = false;
    let inbounds = networking.inbound.iter_mut();
    // An ignored inbound can have the same address and port as a probed one.
    for inbound in inbounds.filter(|inbound| inbound.state() != State::Ignored) {
        let address = match inbound.address.as_str() {
            "" => networking.address.as_str(),
            explicit => explicit,
        };
        let Some((.., is_unhealthy)) = results
            .iter()
            .find(|(probed_address, port, _)| probed_address == address && *port == inbound.port)
        else {
            continue;
        };
        let (state, health) = if *is_unhealthy {
            // Older Kuma versions read `health` instead of `state`.
            (State::NotReady, Some(Health { ready: false }))
        } else {
            (State::Ready, None)
        };
        if is_ready(inbound) == *is_unhealthy {
            inbound.set_state(state);
            inbound.health = health;
            changed = true;
        }
    }
    changed
}

#[cfg(test)]
mod tests {
    use torii_proto::envoy::service::health::v3::{
        ClusterEndpointsHealth, EndpointHealth, LocalityEndpointsHealth,
    };

    use super::*;
    use crate::testing::resource;

    fn dataplane(inbounds: &str) -> DataplaneSpec {
        let text = format!(
            "{{type: Dataplane, name: a, networking: {{address: 10.0.0.1, inbound: [{inbounds}], transparentProxying: \
             {{redirectPortInbound: 15006, redirectPortOutbound: 15001}}}}}}"
        );
        resource(&text).decode::<kinds::Dataplane>().unwrap()
    }

    fn health_report(name: &str, status: HealthStatus) -> EndpointHealthResponse {
        let endpoint = EndpointHealth {
            health_status: status as i32,
            ..EndpointHealth::default()
        };
        EndpointHealthResponse {
            cluster_endpoints_health: vec![ClusterEndpointsHealth {
                cluster_name: name.to_owned(),
                locality_endpoints_health: vec![LocalityEndpointsHealth {
                    endpoints_health: vec![endpoint],
                    ..LocalityEndpointsHealth::default()
                }],
            }],
            ..EndpointHealthResponse::default()
        }
    }

    #[test]
    fn only_inbounds_with_service_probe_are_checked() {
        let spec = dataplane(
            "{port: 80, servicePort: 8080, tags: {kuma.io/service: a}, serviceProbe: {interval: 3s, unhealthyThreshold: 4, \
             tcp: {}}}, {port: 81, tags: {kuma.io/service: b}}",
        );
        let specifier = service_probes(&spec, &[]);
        let [only] = &specifier.cluster_health_checks[..] else {
            panic!("{specifier:?}")
        };
        assert_eq!(only.cluster_name, "inbound:10.0.0.1:80");
        let address = only.locality_endpoints[0].endpoints[0].address.clone();
        assert_eq!(address, Some(wire::address("10.0.0.1", 8080)));
        assert!(
            only.upstream_bind_config.is_some(),
            "the probe must not be redirected back to the sidecar"
        );
        let check = &only.health_checks[0];
        assert_eq!(check.interval, Some(seconds(3)));
        assert_eq!(check.timeout, Some(DEFAULT_TIMEOUT));
        assert_eq!(check.unhealthy_threshold, wire::uint32(4));
    }

    #[test]
    fn inbound_readiness_follows_probe_result() {
        let inbound = "{port: 80, tags: {kuma.io/service: a}, serviceProbe: {tcp: {}}}";
        let mut spec = dataplane(&format!(
            "{inbound}, {{port: 81, tags: {{kuma.io/service: b}}}}"
        ));
        let before = spec.clone();
        let listener = "inbound:10.0.0.1:80";
        assert!(!apply_probe_results(
            &mut spec,
            &health_report(listener, HealthStatus::Healthy)
        ));
        assert!(!apply_probe_results(
            &mut spec,
            &health_report("inbound:10.0.0.1:81", HealthStatus::Unhealthy)
        ));
        assert_eq!(spec, before);
        assert!(apply_probe_results(
            &mut spec,
            &health_report(listener, HealthStatus::Timeout)
        ));
        let inbounds = &spec.networking.as_ref().unwrap().inbound;
        assert_eq!(inbounds[0].state(), State::NotReady);
        assert_eq!(inbounds[1].state(), State::Ready);
        assert!(!apply_probe_results(
            &mut spec,
            &health_report(listener, HealthStatus::Unhealthy)
        ));
        assert!(apply_probe_results(
            &mut spec,
            &health_report(listener, HealthStatus::Healthy)
        ));
        assert_eq!(spec, before);
    }

    #[test]
    fn ignored_inbound_on_probed_port_stays_ignored() {
        let mut spec = dataplane(
            "{port: 80, tags: {kuma.io/service: a}, serviceProbe: {tcp: {}}}, \
             {port: 80, state: Ignored, tags: {kuma.io/service: b}}",
        );
        for status in [HealthStatus::Unhealthy, HealthStatus::Healthy] {
            assert!(apply_probe_results(
                &mut spec,
                &health_report("inbound:10.0.0.1:80", status)
            ));
            let inbounds = &spec.networking.as_ref().unwrap().inbound;
            assert_eq!(inbounds[1].state(), State::Ignored);
        }
    }
}
