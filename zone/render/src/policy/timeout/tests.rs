//! Tests for the table in policies §4.12 and for unset timeouts.

use torii_mesh::Protocol;
use torii_proto::envoy::google::protobuf::Duration;
use torii_proto::kuma::mesh::v1alpha1::Timeout;
use torii_resource::kinds;

use super::Timeouts;
use crate::policy::duration::ZERO;
use crate::policy::tests;

const PROTOCOLS: [Protocol; 5] = [
    Protocol::Http,
    Protocol::Http2,
    Protocol::Grpc,
    Protocol::Kafka,
    Protocol::Tcp,
];

fn seconds(seconds: i64) -> Duration {
    Duration { seconds, nanos: 0 }
}

/// Returns a gateway's timeouts for these policy confs, ordered from most to least specific.
fn gateway_timeouts(confs: &[&str], protocol: Protocol) -> Timeouts {
    let specs: Vec<Timeout> = confs
        .iter()
        .map(|conf| tests::spec::<kinds::Timeout>(conf))
        .collect();
    Timeouts::for_gateway(&specs.iter().collect::<Vec<_>>(), protocol)
}

#[test]
fn gateway_uses_defaults_and_sidecar_has_no_limits_without_policy() {
    for protocol in PROTOCOLS {
        let defaults = Timeouts {
            connect: seconds(2),
            tcp_idle: seconds(3_600),
            request: seconds(15),
            idle: seconds(3_600),
            stream_idle: seconds(1_800),
            max_stream: ZERO,
        };
        assert_eq!(gateway_timeouts(&[], protocol), defaults);
        assert_eq!(gateway_timeouts(&["{}"], protocol), defaults);
        let sidecar = Timeouts {
            connect: seconds(2),
            tcp_idle: ZERO,
            request: ZERO,
            idle: ZERO,
            stream_idle: ZERO,
            max_stream: ZERO,
        };
        assert_eq!(Timeouts::for_sidecar(&[], protocol), sidecar);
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
    let expected = Timeouts {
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
    let expected = Timeouts {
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
fn invalid_timeout_is_treated_as_unset() {
    let invalid = "{connectTimeout: -1s, tcp: {idleTimeout: -1s}, http: {requestTimeout: -1s, idleTimeout: -1s, \
                   streamIdleTimeout: -1s, maxStreamDuration: -1s}, grpc: {maxStreamDuration: -1s}}";
    assert_eq!(
        gateway_timeouts(&[invalid], Protocol::Grpc),
        gateway_timeouts(&[], Protocol::Grpc)
    );
}
