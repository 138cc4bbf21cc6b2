//! Builds clusters with CircuitBreaker, HealthCheck and Timeout policies.

use std::path::Path;

use torii_ir as ir;
use torii_index::Protocol;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::{ClusterDiscoveryType, DiscoveryType};
use torii_proto::envoy::config::core::v3::{Http2ProtocolOptions, HttpProtocolOptions as Common};
use torii_proto::envoy::extensions::upstreams::http::v3::HttpProtocolOptions;
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::explicit_http_config::ProtocolConfig;
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::{
    ExplicitHttpConfig, UpstreamProtocolOptions,
};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_resource::kinds;
use torii_resource::policy::Policy;
use torii_translate::policy as translate;
use torii_translate::policy::timeout::legacy::Timeouts;

use super::{DURATIONS, FRACTIONS, U32_MAX, timeouts};
use crate::policy_messages::{policy, with_spec};
use torii_render::policy::{circuit_breaker, health_check};
use torii_render::wire;

/// Collects clusters and gives each a unique name.
#[derive(Default)]
struct Clusters(Vec<Cluster>);

impl Clusters {
    fn add(&mut self, fill: impl FnOnce(&mut Cluster)) {
        let mut cluster = Cluster {
            name: format!("cluster-{}", self.0.len()),
            cluster_discovery_type: Some(ClusterDiscoveryType::Type(DiscoveryType::Static as i32)),
            ..Cluster::default()
        };
        fill(&mut cluster);
        self.0.push(cluster);
    }
}

/// Returns one cluster per policy and boundary value.
pub(super) fn all(log: &Path) -> Vec<Cluster> {
    let mut clusters = Clusters::default();
    add_circuit_breakers(&mut clusters);
    add_health_checks(&mut clusters, log);
    add_timeouts(&mut clusters);
    clusters.0
}

fn add_circuit_breakers(clusters: &mut Clusters) {
    let mut add = |policy: &Policy<kinds::CircuitBreaker>| {
        let breaker = translate::circuit_breaker::legacy::translate(&[policy]);
        clusters.add(|cluster| circuit_breaker::apply(&breaker, cluster));
    };
    for number in [0, 1, 100, 101, U32_MAX] {
        let errors = format!("{{consecutive: {number}}}");
        let hosts = format!("requestVolume: {number}, minimumHosts: {number}");
        let mut policy = policy::<kinds::CircuitBreaker>(&format!(
            "{{maxEjectionPercent: {number}, splitExternalAndLocalErrors: true, \
             detectors: {{totalErrors: {errors}, gatewayErrors: {errors}, localErrors: {errors}, \
             standardDeviation: {{{hosts}}}, failure: {{{hosts}, threshold: {number}}}}}, \
             thresholds: {{maxConnections: {number}, maxPendingRequests: {number}, maxRetries: {number}, \
             maxRequests: {number}}}}}"
        ));
        for factor in FRACTIONS {
            let detectors = policy
                .spec
                .conf
                .as_mut()
                .unwrap()
                .detectors
                .as_mut()
                .unwrap();
            detectors.standard_deviation.as_mut().unwrap().factor = Some(factor);
            add(&policy);
        }
    }
    // The second conf uses the default outlier detection.
    for conf in ["{detectors: {}}", "{thresholds: {maxRetries: 1}}"] {
        for time in DURATIONS {
            let mut policy = policy::<kinds::CircuitBreaker>(conf);
            let conf = policy.spec.conf.as_mut().unwrap();
            conf.interval = Some(time);
            conf.base_ejection_time = Some(time);
            add(&policy);
        }
    }
    add(&with_spec(kuma::CircuitBreaker::default()));
}

fn add_health_checks(clusters: &mut Clusters, log: &Path) {
    let mut add = |policy: &Policy<kinds::HealthCheck>, protocol| {
        if let Some(check) = translate::health_check::legacy::translate(policy, None) {
            clusters.add(|cluster| health_check::apply(&check, protocol, cluster));
        }
    };
    let required = "interval: 1s, timeout: 1s";
    let headers = "{header: {key: host, value: a}}, {header: {key: ':path', value: a}}, {}, \
        {header: {key: 'a b', value: ''}}, {header: {key: a, value: '100% %REQ(x)% %NO%'}}, "
        .repeat(600);
    for extra in [
        String::new(),
        "tcp: {send: '', receive: ['', AA==]}".to_owned(),
        "tcp: {send: AA==}, http: {path: /}".to_owned(),
        "http: {}".to_owned(),
        "http: {path: \"/\\u0001\"}".to_owned(),
        "http: {path: '/ä b%\t'}".to_owned(),
        format!("http: {{path: /, requestHeadersToAdd: [{headers}]}}"),
        format!("http: {{path: /, expectedStatuses: [0, 99, 100, 200, 200, 599, 600, {U32_MAX}]}}"),
        format!(
            "unhealthyThreshold: {U32_MAX}, healthyThreshold: {U32_MAX}, intervalJitterPercent: {U32_MAX}"
        ),
        format!(
            "eventLogPath: {}, alwaysLogHealthCheckFailures: true, reuseConnection: false",
            log.display()
        ),
    ] {
        for protocol in [ir::Protocol::Http1, ir::Protocol::Http2, ir::Protocol::Tcp] {
            let conf = format!("{{{required}, {extra}}}");
            add(&policy::<kinds::HealthCheck>(&conf), protocol);
        }
    }
    for time in DURATIONS {
        let mut all = policy::<kinds::HealthCheck>(&format!("{{{required}}}"));
        let conf = all.spec.conf.as_mut().unwrap();
        conf.initial_jitter = Some(time);
        conf.interval_jitter = Some(time);
        conf.no_traffic_interval = Some(time);
        add(&all, ir::Protocol::Http1);
        let conf = all.spec.conf.as_mut().unwrap();
        conf.interval = Some(time);
        conf.timeout = Some(time);
        add(&all, ir::Protocol::Http1);
    }
    for fraction in FRACTIONS {
        for fail in [false, true] {
            let mut policy = policy::<kinds::HealthCheck>(&format!("{{{required}}}"));
            let conf = policy.spec.conf.as_mut().unwrap();
            conf.healthy_panic_threshold = Some(fraction as f32);
            conf.fail_traffic_on_panic = Some(fail);
            add(&policy, ir::Protocol::Http1);
        }
    }
    add(
        &with_spec(kuma::HealthCheck::default()),
        ir::Protocol::Http1,
    );
}

fn add_timeouts(clusters: &mut Clusters) {
    for policy in timeouts() {
        clusters.add(|cluster| {
            let times = Timeouts::for_gateway(&[&policy], Protocol::Grpc).upstream;
            cluster.connect_timeout = Some(wire::duration(times.connect.value));
            let options = HttpProtocolOptions {
                common_http_protocol_options: Some(Common {
                    idle_timeout: Some(wire::duration(times.idle.value)),
                    max_stream_duration: Some(wire::duration(times.max_stream.value)),
                    ..Common::default()
                }),
                upstream_protocol_options: Some(UpstreamProtocolOptions::ExplicitHttpConfig(
                    ExplicitHttpConfig {
                        protocol_config: Some(ProtocolConfig::Http2ProtocolOptions(
                            Http2ProtocolOptions::default(),
                        )),
                    },
                )),
                ..HttpProtocolOptions::default()
            };
            cluster.typed_extension_protocol_options.insert(
                "envoy.extensions.upstreams.http.v3.HttpProtocolOptions".to_owned(),
                wire::any(&options),
            );
        });
    }
}
