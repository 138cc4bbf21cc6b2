//! Probes of applications, which their Envoys make on the zone's behalf (control-plane-api §13), and what follows from them.

use torii_mesh::is_ready;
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
use torii_resource::{ResourceKey, kinds};

use crate::diagnostics::RenderDiagnostics;
use crate::inbound::cluster;
use crate::inbound::model::{self, ServedInbound};
use crate::wire;

/// Defaults of a `serviceProbe`.
const INTERVAL: Duration = seconds(1);
const TIMEOUT: Duration = seconds(2);
const THRESHOLD: u32 = 1;
/// Interval at which an Envoy tells what it found.
const TOLD_EVERY: Duration = seconds(1);

const fn seconds(seconds: i64) -> Duration {
    Duration { seconds, nanos: 0 }
}

/// Returns the probes that the Envoy of a Dataplane is to make: whether the application takes connections, for each inbound
/// that has a `serviceProbe`. The name of each is that of the inbound's listener.
pub fn service_probes(dataplane: &DataplaneSpec) -> HealthCheckSpecifier {
    HealthCheckSpecifier {
        cluster_health_checks: probed(dataplane).iter().map(check).collect(),
        interval: Some(TOLD_EVERY),
    }
}

/// The inbounds with a `serviceProbe` that are served.
fn probed(dataplane: &DataplaneSpec) -> Vec<ServedInbound<'_>> {
    let Some(networking) = &dataplane.networking else {
        return Vec::new();
    };
    // Whose generator reports what is wrong.
    let nobody = ResourceKey::of::<kinds::Dataplane>("", "");
    let mut all = model::inbounds(networking, &nobody, &mut RenderDiagnostics::default());
    all.retain(|inbound| inbound.probe.is_some());
    all
}

fn check(inbound: &ServedInbound<'_>) -> ClusterHealthCheck {
    let probe = inbound.probe.cloned().unwrap_or_default();
    let ServiceProbe {
        interval, timeout, ..
    } = probe;
    let time = |given: Option<prost_types::Duration>, default| {
        given.map_or(default, |given| Duration {
            seconds: given.seconds,
            nanos: given.nanos,
        })
    };
    let interval = time(interval, INTERVAL);
    let health_check = HealthCheck {
        timeout: Some(time(timeout, TIMEOUT)),
        interval: Some(interval),
        // Nobody sends anything through the cluster that Envoy makes for this.
        no_traffic_interval: Some(interval),
        healthy_threshold: wire::number(probe.healthy_threshold.unwrap_or(THRESHOLD)),
        unhealthy_threshold: wire::number(probe.unhealthy_threshold.unwrap_or(THRESHOLD)),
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
        upstream_bind_config: cluster::source(inbound),
        ..ClusterHealthCheck::default()
    }
}

/// Puts inbounds into use whose applications take connections, and takes the others out of it. Whether anything changes.
pub fn follow_probes(dataplane: &mut DataplaneSpec, found: &EndpointHealthResponse) -> bool {
    let dead = |inbound: &ServedInbound<'_>| {
        let mut clusters = found.cluster_endpoints_health.iter();
        let cluster = clusters.find(|one| one.cluster_name == inbound.listener)?;
        let endpoints = cluster.locality_endpoints_health.iter();
        let mut endpoints = endpoints.flat_map(|locality| &locality.endpoints_health);
        let endpoint = endpoints.next()?;
        let alive = [HealthStatus::Unknown, HealthStatus::Healthy];
        Some(!alive.contains(&endpoint.health_status()))
    };
    let verdicts: Vec<_> = probed(dataplane)
        .iter()
        .filter_map(|inbound| Some((inbound.address.to_owned(), inbound.port, dead(inbound)?)))
        .collect();
    let Some(networking) = &mut dataplane.networking else {
        return false;
    };
    let mut changed = false;
    let inbounds = networking.inbound.iter_mut();
    // One that is ignored may be at the place of one that is probed.
    for inbound in inbounds.filter(|inbound| inbound.state() != State::Ignored) {
        let address = match inbound.address.as_str() {
            "" => networking.address.as_str(),
            own => own,
        };
        let mut verdicts = verdicts.iter();
        let Some((.., dead)) =
            verdicts.find(|(of, port, _)| of == address && *port == inbound.port)
        else {
            continue;
        };
        let (state, health) = match dead {
            // What earlier versions of Kuma read.
            true => (State::NotReady, Some(Health { ready: false })),
            false => (State::Ready, None),
        };
        if is_ready(inbound) == *dead {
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
    use crate::explain::tests::resource;

    fn dataplane(inbounds: &str) -> DataplaneSpec {
        let text = format!(
            "{{type: Dataplane, name: a, networking: {{address: 10.0.0.1, inbound: [{inbounds}], transparentProxying: \
             {{redirectPortInbound: 15006, redirectPortOutbound: 15001}}}}}}"
        );
        resource(&text).decode::<kinds::Dataplane>().unwrap()
    }

    fn told(name: &str, status: HealthStatus) -> EndpointHealthResponse {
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
    fn only_inbounds_with_a_probe_are_probed_as_they_say() {
        let spec = dataplane(
            "{port: 80, servicePort: 8080, tags: {kuma.io/service: a}, serviceProbe: {interval: 3s, unhealthyThreshold: 4, \
             tcp: {}}}, {port: 81, tags: {kuma.io/service: b}}",
        );
        let wanted = service_probes(&spec);
        let [only] = &wanted.cluster_health_checks[..] else {
            panic!("{wanted:?}")
        };
        assert_eq!(only.cluster_name, "inbound:10.0.0.1:80");
        let address = only.locality_endpoints[0].endpoints[0].address.clone();
        assert_eq!(address, Some(wire::address("10.0.0.1", 8080)));
        assert!(
            only.upstream_bind_config.is_some(),
            "it is not led back to the proxy"
        );
        let check = &only.health_checks[0];
        assert_eq!(check.interval, Some(seconds(3)));
        assert_eq!(check.timeout, Some(TIMEOUT));
        assert_eq!(check.unhealthy_threshold, wire::number(4));
    }

    #[test]
    fn an_inbound_is_in_use_as_long_as_its_application_answers() {
        let inbound = "{port: 80, tags: {kuma.io/service: a}, serviceProbe: {tcp: {}}}";
        let mut spec = dataplane(&format!(
            "{inbound}, {{port: 81, tags: {{kuma.io/service: b}}}}"
        ));
        let before = spec.clone();
        let own = "inbound:10.0.0.1:80";
        assert!(!follow_probes(&mut spec, &told(own, HealthStatus::Healthy)));
        assert!(!follow_probes(
            &mut spec,
            &told("inbound:10.0.0.1:81", HealthStatus::Unhealthy)
        ));
        assert_eq!(spec, before);
        assert!(follow_probes(&mut spec, &told(own, HealthStatus::Timeout)));
        let inbounds = &spec.networking.as_ref().unwrap().inbound;
        assert_eq!(inbounds[0].state(), State::NotReady);
        assert_eq!(inbounds[1].state(), State::Ready);
        assert!(!follow_probes(
            &mut spec,
            &told(own, HealthStatus::Unhealthy)
        ));
        assert!(follow_probes(&mut spec, &told(own, HealthStatus::Healthy)));
        assert_eq!(spec, before);
    }

    #[test]
    fn an_inbound_that_is_ignored_stays_so_at_the_place_of_one_that_is_probed() {
        let mut spec = dataplane(
            "{port: 80, tags: {kuma.io/service: a}, serviceProbe: {tcp: {}}}, \
             {port: 80, state: Ignored, tags: {kuma.io/service: b}}",
        );
        for status in [HealthStatus::Unhealthy, HealthStatus::Healthy] {
            assert!(follow_probes(
                &mut spec,
                &told("inbound:10.0.0.1:80", status)
            ));
            let inbounds = &spec.networking.as_ref().unwrap().inbound;
            assert_eq!(inbounds[1].state(), State::Ignored);
        }
    }
}
