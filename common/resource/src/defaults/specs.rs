//! The specs of the default policies, now and in Kuma 2.4.

use prost::Message as _;
use prost_types::Duration;

use torii_proto::kuma::mesh::v1alpha1::circuit_breaker::conf::Thresholds;
use torii_proto::kuma::mesh::v1alpha1::retry::conf::{BackOff, Grpc, Http as RetryHttp, Tcp};
use torii_proto::kuma::mesh::v1alpha1::timeout::conf::{Http as TimeoutHttp, Tcp as TimeoutTcp};
use torii_proto::kuma::mesh::v1alpha1::traffic_route::LoadBalancer;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::load_balancer::{LbType, RoundRobin};
use torii_proto::kuma::mesh::v1alpha1::{self as kuma, Selector};

use crate::kind::Kind;
use crate::meta::ResourceKey;
use crate::tags::{ANY, SERVICE, Tags};

/// Timeouts used when no policy sets any. A lost handshake packet is retransmitted after one
/// second, so two seconds are enough to connect and limit the delay caused by an unreachable host.
pub const DEFAULT_TIMEOUTS: kuma::timeout::Conf = kuma::timeout::Conf {
    connect_timeout: seconds(2),
    tcp: Some(TimeoutTcp {
        idle_timeout: seconds(3_600),
    }),
    http: Some(TimeoutHttp {
        request_timeout: seconds(15),
        idle_timeout: seconds(3_600),
        stream_idle_timeout: seconds(1_800),
        max_stream_duration: None,
    }),
    grpc: None,
};

/// Circuit breaker thresholds used when no policy sets any. They match a gateway's connection
/// limit, so that a thousand open WebSockets do not block other clients. The retry limit is high
/// because one in two requests may be a retry while an endpoint is down.
pub const DEFAULT_THRESHOLDS: Thresholds = Thresholds {
    max_connections: Some(50_000),
    max_pending_requests: Some(50_000),
    max_retries: Some(1_024),
    max_requests: Some(50_000),
};

/// Name prefixes of the default policies.
pub(super) const CIRCUIT_BREAKER_PREFIX: &str = "circuit-breaker-all";
pub(super) const RETRY_PREFIX: &str = "retry-all";
pub(super) const TIMEOUT_PREFIX: &str = "timeout-all";

/// Returns the effective spec of a stored policy.
///
/// A default policy that still has exactly the values created by Kuma 2.4 (and by early Torii
/// versions) was not chosen by a user, so the current defaults replace it. To keep the legacy
/// values, use a policy with another name or change any field.
pub(crate) fn upgrade_legacy_default<K: Kind>(key: &ResourceKey, spec: K::Spec) -> K::Spec {
    let encodings = match K::DESCRIPTOR.name {
        "CircuitBreaker" if has_default_name(CIRCUIT_BREAKER_PREFIX, key) => {
            [LEGACY_THRESHOLDS, DEFAULT_THRESHOLDS]
                .map(|limits| circuit_breaker(limits).encode_to_vec())
        }
        "Retry" if has_default_name(RETRY_PREFIX, key) => {
            [seconds(16), None].map(|per_try| retry(per_try).encode_to_vec())
        }
        "Timeout" if has_default_name(TIMEOUT_PREFIX, key) => {
            [LEGACY_TIMEOUTS, DEFAULT_TIMEOUTS].map(|timeouts| timeout(timeouts).encode_to_vec())
        }
        _ => return spec,
    };
    let [legacy, current] = encodings;
    if spec.encode_to_vec() == legacy {
        K::Spec::decode(&*current).unwrap_or(spec)
    } else {
        spec
    }
}

const LEGACY_TIMEOUTS: kuma::timeout::Conf = kuma::timeout::Conf {
    connect_timeout: seconds(5),
    ..DEFAULT_TIMEOUTS
};

const LEGACY_THRESHOLDS: Thresholds = Thresholds {
    max_connections: Some(1_024),
    max_pending_requests: Some(1_024),
    max_retries: Some(3),
    max_requests: Some(1_024),
};

/// Returns whether the name is `<prefix>-<mesh>`.
pub(super) fn has_default_name(prefix: &str, key: &ResourceKey) -> bool {
    let rest = key.name.strip_prefix(prefix);
    rest.and_then(|rest| rest.strip_prefix('-')) == Some(&key.mesh)
}

fn any_service() -> Tags {
    Tags::from([(SERVICE.to_owned(), ANY.to_owned())])
}

fn select_all() -> Vec<Selector> {
    vec![Selector {
        r#match: any_service(),
    }]
}

pub(super) const fn seconds(seconds: i64) -> Option<Duration> {
    Some(Duration { seconds, nanos: 0 })
}

const fn milliseconds(milliseconds: i32) -> Option<Duration> {
    Some(Duration {
        seconds: 0,
        nanos: milliseconds * 1_000_000,
    })
}

pub(super) fn traffic_permission() -> kuma::TrafficPermission {
    kuma::TrafficPermission {
        sources: select_all(),
        destinations: select_all(),
    }
}

pub(super) fn traffic_route() -> kuma::TrafficRoute {
    kuma::TrafficRoute {
        sources: select_all(),
        destinations: select_all(),
        conf: Some(kuma::traffic_route::Conf {
            destination: any_service(),
            load_balancer: Some(LoadBalancer {
                lb_type: Some(LbType::RoundRobin(RoundRobin {})),
            }),
            ..kuma::traffic_route::Conf::default()
        }),
    }
}

pub(super) fn timeout(timeouts: kuma::timeout::Conf) -> kuma::Timeout {
    kuma::Timeout {
        sources: select_all(),
        destinations: select_all(),
        conf: Some(timeouts),
    }
}

pub(super) fn circuit_breaker(limits: Thresholds) -> kuma::CircuitBreaker {
    kuma::CircuitBreaker {
        sources: select_all(),
        destinations: select_all(),
        conf: Some(kuma::circuit_breaker::Conf {
            thresholds: Some(limits),
            ..kuma::circuit_breaker::Conf::default()
        }),
    }
}

/// The default sets no per-try timeout, because one that is shorter than the request timeout makes
/// slow requests run several times.
pub(super) fn retry(per_try_timeout: Option<Duration>) -> kuma::Retry {
    let back_off = BackOff {
        base_interval: milliseconds(25),
        max_interval: milliseconds(250),
    };
    kuma::Retry {
        sources: select_all(),
        destinations: select_all(),
        conf: Some(kuma::retry::Conf {
            http: Some(RetryHttp {
                num_retries: Some(5),
                per_try_timeout,
                back_off: Some(back_off),
                ..RetryHttp::default()
            }),
            tcp: Some(Tcp {
                max_connect_attempts: 5,
            }),
            grpc: Some(Grpc {
                num_retries: Some(5),
                per_try_timeout,
                back_off: Some(back_off),
                ..Grpc::default()
            }),
        }),
    }
}
