//! Builds routes with Timeout, Retry, RateLimit and FaultInjection policies.

use torii_index::Protocol;
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::ClusterSpecifier;
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::{
    Route, RouteAction, RouteConfiguration, RouteMatch, VirtualHost,
};
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::mesh::v1alpha1::fault_injection::Conf;
use torii_proto::kuma::mesh::v1alpha1::fault_injection::conf::{Abort, Delay, ResponseBandwidth};
use torii_resource::kinds;
use torii_resource::policy::Policy;
use torii_translate::policy as translate;
use torii_translate::policy::timeout::legacy::Timeouts;

use super::{DURATIONS, FRACTIONS, U32_MAX, timeouts};
use crate::policy_messages::{policy, with_spec};
use torii_render::filters::{fault_injection, rate_limit};
use torii_render::policy::retry;
use torii_render::wire;

fn retries() -> Vec<Policy<kinds::Retry>> {
    let all = format!("numRetries: {U32_MAX}, retryOn: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 77, 0]");
    let http = format!(
        "{{http: {{{all}, retriableStatusCodes: [0, 200, {U32_MAX}], retriableMethods: [GET, NONE, 77]}}, grpc: {{{all}}}}}"
    );
    let mut policies = vec![
        policy::<kinds::Retry>(&http),
        policy::<kinds::Retry>("{http: {}, grpc: {}}"),
        policy::<kinds::Retry>("{http: {numRetries: 0}}"),
    ];
    for base in DURATIONS {
        for max in DURATIONS {
            let mut policy = policy::<kinds::Retry>("{http: {backOff: {}}}");
            let http = policy.spec.conf.as_mut().unwrap().http.as_mut().unwrap();
            http.per_try_timeout = Some(max);
            let back_off = http.back_off.as_mut().unwrap();
            back_off.base_interval = Some(base);
            back_off.max_interval = Some(max);
            policies.push(policy);
        }
    }
    policies
}

fn limits() -> Vec<Any> {
    let headers = "{key: Host, value: a}, {key: ':path', value: a}, {}, {key: 'a b'}, \
        {key: a, value: '100% %RESP(x)% %NO%', append: true}, "
        .repeat(20);
    let mut policies: Vec<_> = ["0", "200", "299", "429", "499", "600", "4294967295"]
        .into_iter()
        .map(|status| {
            policy::<kinds::RateLimit>(&format!(
                "{{http: {{requests: {U32_MAX}, interval: 1s, onRateLimit: {{status: {status}, headers: [{headers}]}}}}}}"
            ))
        })
        .collect();
    for time in DURATIONS {
        for requests in [0, 1, U32_MAX] {
            let mut policy = policy::<kinds::RateLimit>("{http: {}}");
            let http = policy.spec.conf.as_mut().unwrap().http.as_mut().unwrap();
            http.requests = requests;
            http.interval = Some(time);
            policies.push(policy);
        }
    }
    let valid = policies.iter().filter_map(|policy| {
        translate::rate_limit::legacy::translate(policy)
            .ok()
            .flatten()
    });
    valid
        .map(|limit| wire::any(&rate_limit::config(&limit)))
        .collect()
}

fn faults() -> Vec<Any> {
    let mut policies = Vec::new();
    let mut add = |policy: Policy<kinds::FaultInjection>| policies.push(policy);
    for fraction in FRACTIONS {
        let percentage = Some(fraction);
        for http_status in [0, 199, 200, 599, 600, U32_MAX] {
            let abort = Abort {
                percentage,
                http_status: Some(http_status),
            };
            add(injection(Conf {
                abort: Some(abort),
                ..Conf::default()
            }));
        }
        for limit in [
            "0 kbps",
            "1 kbps",
            "18446744073709551615kbps",
            "1",
            "x 1 gbps",
        ] {
            let bandwidth = ResponseBandwidth {
                percentage,
                limit: Some(limit.to_owned()),
            };
            add(injection(Conf {
                response_bandwidth: Some(bandwidth),
                ..Conf::default()
            }));
        }
        for time in DURATIONS {
            let delay = Delay {
                percentage,
                value: Some(time),
            };
            add(injection(Conf {
                delay: Some(delay),
                ..Conf::default()
            }));
        }
    }
    let valid = policies.iter().filter_map(|policy| {
        translate::fault_injection::legacy::translate(policy)
            .ok()
            .flatten()
    });
    valid
        .map(|faults| wire::any(&fault_injection::config(&faults)))
        .collect()
}

fn injection(conf: Conf) -> Policy<kinds::FaultInjection> {
    with_spec(kuma::FaultInjection {
        conf: Some(conf),
        ..kuma::FaultInjection::default()
    })
}

/// Builds a route to an arbitrary cluster.
fn route(fill: impl FnOnce(&mut RouteAction)) -> Route {
    let mut action = RouteAction {
        cluster_specifier: Some(ClusterSpecifier::Cluster("cluster-0".to_owned())),
        ..RouteAction::default()
    };
    fill(&mut action);
    Route {
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::Prefix("/".to_owned())),
            ..RouteMatch::default()
        }),
        action: Some(Action::Route(action)),
        ..Route::default()
    }
}

/// Returns a route configuration with one route per policy and boundary value.
pub(super) fn all() -> RouteConfiguration {
    let mut routes = Vec::new();
    for policy in timeouts() {
        routes.push(route(|action| {
            let times = Timeouts::for_gateway(&[&policy], Protocol::Grpc);
            action.timeout = Some(wire::duration(times.request.value));
            action.idle_timeout = Some(wire::duration(times.stream_idle.value));
        }));
    }
    for policy in retries() {
        for protocol in [Protocol::Http, Protocol::Http2, Protocol::Grpc] {
            routes.push(route(|action| {
                action.retry_policy =
                    translate::retry::legacy::for_route(&[&policy], protocol, true)
                        .as_ref()
                        .map(retry::policy);
            }));
        }
    }
    for (filter, configs) in [
        (rate_limit::FILTER, limits()),
        (fault_injection::FILTER, faults()),
    ] {
        assert!(!configs.is_empty());
        for config in configs {
            let mut route = route(|_| {});
            route
                .typed_per_filter_config
                .insert(filter.to_owned(), config);
            routes.push(route);
        }
    }
    RouteConfiguration {
        name: "routes".to_owned(),
        virtual_hosts: vec![VirtualHost {
            name: "all".to_owned(),
            domains: vec!["*".to_owned()],
            routes,
            ..VirtualHost::default()
        }],
        ..RouteConfiguration::default()
    }
}
