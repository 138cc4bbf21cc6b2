//! Tests for the table in policies §4.12 and for unset timeouts.

use torii_index::Protocol;
use torii_ir::{Duration, Sourced};
use torii_resource::kinds::Timeout;
use torii_resource::policy::Policy;

use super::Timeouts;
use crate::testing::resource;

const ZERO: Duration = Duration::ZERO;
const PROTOCOLS: [Protocol; 5] = [
    Protocol::Http,
    Protocol::Http2,
    Protocol::Grpc,
    Protocol::Kafka,
    Protocol::Tcp,
];

/// One property of each timeout.
#[derive(Debug, PartialEq)]
struct Each<T> {
    connect: T,
    tcp_idle: T,
    request: T,
    idle: T,
    stream_idle: T,
    max_stream: T,
}

fn each<T>(timeouts: Timeouts, property: fn(Sourced<Duration>) -> T) -> Each<T> {
    Each {
        connect: property(timeouts.upstream.connect),
        tcp_idle: property(timeouts.tcp_idle),
        request: property(timeouts.request),
        idle: property(timeouts.upstream.idle),
        stream_idle: property(timeouts.stream_idle),
        max_stream: property(timeouts.upstream.max_stream),
    }
}

fn seconds(seconds: i64) -> Duration {
    Duration::new(seconds, 0).unwrap()
}

/// Resolves a gateway's timeouts for these policy confs, ordered from most to least specific. The
/// policies are named `p0`, `p1` and so on.
fn resolve(confs: &[&str], protocol: Protocol) -> Timeouts {
    let policy = |(n, conf)| {
        let text = format!("{{type: Timeout, name: p{n}, conf: {conf}}}");
        Policy::<Timeout>::decode(&resource(&text)).unwrap()
    };
    let policies: Vec<_> = confs.iter().enumerate().map(policy).collect();
    Timeouts::for_gateway(&policies.iter().collect::<Vec<_>>(), protocol)
}

fn gateway_timeouts(confs: &[&str], protocol: Protocol) -> Each<Duration> {
    each(resolve(confs, protocol), |timeout| timeout.value)
}

/// Returns `POLICY FIELD` for each timeout that has a source.
fn sources(confs: &[&str], protocol: Protocol) -> Each<Option<String>> {
    each(resolve(confs, protocol), |timeout| {
        let source = timeout.source?;
        assert_eq!(source.resource.kind, "Timeout");
        Some(format!("{} {}", source.resource.name, source.field))
    })
}

#[test]
fn gateway_uses_defaults_and_sidecar_has_no_limits_without_policy() {
    for protocol in PROTOCOLS {
        let defaults = Each {
            connect: seconds(2),
            tcp_idle: seconds(3_600),
            request: seconds(15),
            idle: seconds(3_600),
            stream_idle: seconds(1_800),
            max_stream: ZERO,
        };
        assert_eq!(gateway_timeouts(&[], protocol), defaults);
        assert_eq!(gateway_timeouts(&["{}"], protocol), defaults);
        let sidecar = Each {
            connect: seconds(2),
            tcp_idle: ZERO,
            request: ZERO,
            idle: ZERO,
            stream_idle: ZERO,
            max_stream: ZERO,
        };
        assert_eq!(
            each(Timeouts::for_sidecar(&[], protocol), |timeout| timeout
                .value),
            sidecar
        );
    }
}

/// Regression test: a 50 s response was cut off after 5 s by a built-in timeout that no policy had
/// set.
#[test]
fn unset_timeouts_are_inherited_from_less_specific_policies() {
    let timeouts = gateway_timeouts(
        &[
            "{http: {requestTimeout: 60s}}",
            "{connectTimeout: 1s, http: {requestTimeout: 7s, streamIdleTimeout: 8s}}",
            "{connectTimeout: 9s, tcp: {idleTimeout: 10s}}",
        ],
        Protocol::Http,
    );
    let expected = Each {
        connect: seconds(1),
        tcp_idle: seconds(10),
        request: seconds(60),
        idle: seconds(3_600),
        stream_idle: seconds(8),
        max_stream: ZERO,
    };
    assert_eq!(timeouts, expected);
}

#[test]
fn zero_disables_timeout_and_overrides_less_specific_policies() {
    let general = "{tcp: {idleTimeout: 1s}, http: {requestTimeout: 1s, idleTimeout: 1s, streamIdleTimeout: 1s, maxStreamDuration: 1s}}";
    let none = "{connectTimeout: 0s, tcp: {idleTimeout: 0s}, http: {requestTimeout: 0s, idleTimeout: 0s, \
                streamIdleTimeout: 0s, maxStreamDuration: 0s}}";
    let expected = Each {
        connect: seconds(2),
        tcp_idle: ZERO,
        request: ZERO,
        idle: ZERO,
        stream_idle: ZERO,
        max_stream: ZERO,
    };
    assert_eq!(gateway_timeouts(&[none, general], Protocol::Http), expected);
}

#[test]
fn grpc_section_applies_only_to_grpc_and_overrides_less_specific_policies() {
    let confs = [
        "{grpc: {streamIdleTimeout: 40s, maxStreamDuration: 50s}}",
        "{http: {streamIdleTimeout: 30s, maxStreamDuration: 60s}}",
    ];
    for protocol in PROTOCOLS {
        let timeouts = gateway_timeouts(&confs, protocol);
        let expected = if protocol == Protocol::Grpc {
            (seconds(40), seconds(50))
        } else {
            (seconds(30), seconds(60))
        };
        assert_eq!((timeouts.stream_idle, timeouts.max_stream), expected);
    }
    let both = "{http: {streamIdleTimeout: 30s, maxStreamDuration: 0s}, grpc: {streamIdleTimeout: 40s, maxStreamDuration: 50s}}";
    let timeouts = gateway_timeouts(&[both], Protocol::Grpc);
    assert_eq!(
        (timeouts.stream_idle, timeouts.max_stream),
        (seconds(30), seconds(50))
    );
}

#[test]
fn grpc_section_replaces_request_timeout_for_grpc() {
    let general = "{http: {requestTimeout: 15s}}";
    for (conf, grpc, others) in [
        (
            "{grpc: {streamIdleTimeout: 24h, maxStreamDuration: 24h}}",
            86_400,
            15,
        ),
        ("{grpc: {streamIdleTimeout: 24h}}", 0, 15),
        ("{grpc: {maxStreamDuration: 0s}}", 0, 15),
        ("{grpc: {}}", 15, 15),
        (
            "{http: {requestTimeout: 5s}, grpc: {maxStreamDuration: 1h}}",
            3_600,
            5,
        ),
        (
            "{http: {requestTimeout: 5s}, grpc: {streamIdleTimeout: 5m, maxStreamDuration: 0s}}",
            5,
            5,
        ),
    ] {
        for protocol in PROTOCOLS {
            let expected = if protocol == Protocol::Grpc {
                grpc
            } else {
                others
            };
            let timeouts = gateway_timeouts(&[conf, general], protocol);
            assert_eq!(timeouts.request, seconds(expected), "{conf} {protocol:?}");
        }
    }
}

#[test]
fn invalid_timeout_is_treated_as_unset() {
    let invalid = "{connectTimeout: -1s, tcp: {idleTimeout: -1s}, http: {requestTimeout: -1s, idleTimeout: -1s, \
                   streamIdleTimeout: -1s, maxStreamDuration: -1s}, grpc: {maxStreamDuration: -1s}}";
    assert_eq!(
        gateway_timeouts(&[invalid], Protocol::Grpc),
        gateway_timeouts(&[], Protocol::Grpc)
    );
}

#[test]
fn source_names_policy_and_field_that_set_each_timeout() {
    let confs = [
        "{connectTimeout: 0s, http: {requestTimeout: 0s, idleTimeout: -1s}, grpc: {streamIdleTimeout: 1s, maxStreamDuration: 2s}}",
        "{connectTimeout: 3s, http: {requestTimeout: 4s, idleTimeout: 5s, streamIdleTimeout: 6s, maxStreamDuration: 7s}}",
        "{connectTimeout: 8s, tcp: {idleTimeout: 9s}}",
    ];
    let source = |text: &str| Some(text.to_owned());
    let http = Each {
        connect: source("p1 conf.connectTimeout"),
        tcp_idle: source("p2 conf.tcp.idleTimeout"),
        request: source("p0 conf.http.requestTimeout"),
        idle: source("p1 conf.http.idleTimeout"),
        stream_idle: source("p1 conf.http.streamIdleTimeout"),
        max_stream: source("p1 conf.http.maxStreamDuration"),
    };
    assert_eq!(sources(&confs, Protocol::Http), http);
    let grpc = Each {
        request: source("p0 conf.grpc.maxStreamDuration"),
        stream_idle: source("p0 conf.grpc.streamIdleTimeout"),
        max_stream: source("p0 conf.grpc.maxStreamDuration"),
        ..http
    };
    assert_eq!(sources(&confs, Protocol::Grpc), grpc);
}

#[test]
fn default_timeouts_have_no_source() {
    let expected = Each {
        connect: None,
        tcp_idle: None,
        request: None,
        idle: None,
        stream_idle: None,
        max_stream: None,
    };
    assert_eq!(sources(&[], Protocol::Grpc), expected);
    assert_eq!(sources(&["{http: {}}"], Protocol::Grpc), expected);
}
